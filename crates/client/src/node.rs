//! Gives a node an order, and waits for its result.

use crate::connection::Client;
use crate::exit::{Code, Failure, say};
use regrow_api::wire::{Applied, NodeOrder};
use regrow_control::status::{NodeStatus, Status};
use regrow_model::{InstanceId, Name, Revision};
use regrow_text::counted;
use std::collections::BTreeSet;
use std::time::Duration;

/// Sends an order for a node; returns the revision that has it.
pub async fn order(client: &Client, name: &Name, verb: &str, why: Option<String>) -> Result<Revision, Failure> {
    let applied: Applied = client.post(&format!("/api/nodes/{name}/{verb}"), &NodeOrder { why }).await?;
    Ok(applied.revision.unwrap_or_default())
}

/// Waits until a node that is to be empty is. Prints what still runs there when that changes.
/// `since`: the revision of the order.
pub async fn until_empty(client: &Client, name: &Name, since: Revision, wait: Duration) -> Result<(), Failure> {
    let mut progress = Progress::default();
    let empty = async {
        loop {
            let status: Status = client.get("/api/status").await?;
            let node = status.nodes.iter().find(|node| node.name == *name);
            // An older status does not have the order yet.
            if status.revision >= since && node.is_none_or(|node| node.leaving.is_empty()) {
                return Ok(());
            }
            progress.show(&status, node);
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };
    let ended = tokio::time::timeout(wait, empty).await;
    ended.unwrap_or_else(|_| Err(progress.late(name, wait)))
}

/// Waits until a node that is to stop has gone. `here`: it is the node of the agent that is asked.
pub async fn until_gone(client: &Client, name: &Name, here: bool, wait: Duration) -> Result<(), Failure> {
    let mut progress = Progress::default();
    let gone = async {
        loop {
            match client.get::<Status>("/api/status").await {
                Err(failure) if here && failure.code == Code::Unreachable => return Ok(()),
                Err(failure) => return Err(failure),
                Ok(status) => match status.nodes.iter().find(|node| node.name == *name) {
                    None => return Ok(()),
                    node => progress.show(&status, node),
                },
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };
    let ended = tokio::time::timeout(wait, gone).await;
    ended.unwrap_or_else(|_| Err(progress.late(name, wait)))
}

/// What was last printed of a node that becomes empty.
#[derive(Default)]
pub struct Progress {
    leaving: Vec<InstanceId>,
    /// Why they wait.
    reasons: BTreeSet<String>,
}

impl Progress {
    fn show(&mut self, status: &Status, node: Option<&NodeStatus>) {
        let leaving = node.map(|node| node.leaving.clone()).unwrap_or_default();
        if leaving.len() != self.leaving.len() && !self.leaving.is_empty() && !leaving.is_empty() {
            say(format!("{} left", counted(leaving.len(), "instance")));
        }
        let concerns = |object: &str| {
            leaving.iter().any(|id| object == format!("instance/{id}") || object == format!("group/{}", id.group))
        };
        let held = status.waiting.iter().filter(|waiting| concerns(&waiting.object));
        self.reasons = held.map(|waiting| format!("{}: {}: {}", waiting.object, waiting.what, waiting.why)).collect();
        self.leaving = leaving;
    }

    fn late(&self, name: &Name, wait: Duration) -> Failure {
        let leaving: Vec<String> = self.leaving.iter().map(ToString::to_string).collect();
        let mut text = format!(
            "node {name} still runs {} after {}: {}",
            counted(leaving.len(), "instance"),
            humantime::format_duration(wait),
            leaving.join(", ")
        );
        for reason in &self.reasons {
            text.push_str(&format!("\n  {reason}"));
        }
        text.push_str(&format!("\n  the instances keep moving; `regrow node ready {name}` ends that"));
        Failure::new(Code::TimedOut, text)
    }
}
