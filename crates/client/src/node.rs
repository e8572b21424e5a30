//! Gives a node an order, and waits for its result.

use crate::connection::Client;
use crate::exit::{Code, Failure, say};
use crate::wait::{Wait, WaitTimeout};
use regrow_api::wire::{Applied, NodeOrder};
use regrow_control::status::{NodeStatus, Status};
use regrow_model::{InstanceId, Name, Revision};
use regrow_text::counted;
use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::time::Duration;

const POLL: Duration = Duration::from_millis(200);
const STATUS_WAIT_MAX: Duration = Duration::from_secs(2);

/// Sends an order for a node; returns the revision that has it.
pub async fn order(client: &Client, name: &Name, verb: &str, why: Option<String>) -> Result<Revision, Failure> {
    let applied: Applied = client.post(&format!("/api/nodes/{name}/{verb}"), &NodeOrder { why }).await?;
    Ok(applied.revision.unwrap_or_default())
}

/// Waits until a node that is to be empty is. Prints what still runs there when that changes.
/// `since`: the revision of the order.
pub async fn until_empty(client: &Client, name: &Name, since: Revision, wait: Duration) -> Result<(), Failure> {
    let mut progress = Progress::default();
    let mut waiting = Wait::up_to(wait);
    loop {
        let status: Status = waiting.request(async || client.get("/api/status").await).await?;
        let node = status.nodes.iter().find(|node| node.name == *name);
        // An older status does not have the order yet.
        if status.revision >= since && node.is_none_or(NodeStatus::has_reached_goal) {
            return Ok(());
        }
        progress.show(&status, node);
        waiting.pause(&progress.reason(name)).await.map_err(|WaitTimeout| progress.late(name, wait))?;
    }
}

/// Warns if visitors still come to a node that was just drained. `since`: the revision of the order.
pub async fn say_visitors(client: &Client, name: &Name, since: Revision) {
    let current = async {
        loop {
            match client.get::<Status>("/api/status").await {
                Ok(status) if status.revision < since => tokio::time::sleep(POLL).await,
                result => return result.ok(),
            }
        }
    };
    // The order is saved, so the command has succeeded also without a status.
    let status = tokio::time::timeout(STATUS_WAIT_MAX, current).await.ok().flatten();
    let node = status.iter().flat_map(|status| &status.nodes).find(|node| node.name == *name);
    if let Some(why) = node.and_then(|node| node.visitors.as_ref()) {
        say(format!(
            "Node {name} still gets visitors: {why}. Keep it running until `regrow node ls` shows `drained`, or add --wait."
        ));
    }
}

/// Waits until a node that is to stop has gone. `here`: it is the node of the agent that is asked.
pub async fn until_gone(client: &Client, name: &Name, here: bool, wait: Duration) -> Result<(), Failure> {
    let mut progress = Progress::default();
    let mut waiting = Wait::up_to(wait);
    loop {
        let status: Status = match waiting.request_once(client.get("/api/status")).await {
            Err(failure) if here && failure.code == Code::Unreachable => return Ok(()),
            status => status?,
        };
        let Some(node) = status.nodes.iter().find(|node| node.name == *name) else { return Ok(()) };
        progress.show(&status, Some(node));
        waiting.pause(&progress.reason(name)).await.map_err(|WaitTimeout| progress.late(name, wait))?;
    }
}

/// What was last printed of a node that becomes empty.
#[derive(Default)]
pub struct Progress {
    leaving: Vec<InstanceId>,
    /// Why they wait.
    reasons: BTreeSet<String>,
    /// Why visitors can still come to the node.
    visitors: Option<String>,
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
        let Some(node) = node.filter(|node| node.visitors != self.visitors) else { return };
        if let Some(why) = &node.visitors {
            say(format!("node {} still gets visitors: {why}", node.name));
        }
        self.visitors.clone_from(&node.visitors);
    }

    fn reason(&self, name: &Name) -> String {
        let held = self.reasons.first().map(|reason| format!("; {reason}")).unwrap_or_default();
        format!("Waiting for node {name}{held}")
    }

    fn late(&self, name: &Name, wait: Duration) -> Failure {
        if let Some(why) = self.visitors.as_ref().filter(|_| self.leaving.is_empty()) {
            let text = format!("node {name} still gets visitors after {}: {why}", humantime::format_duration(wait));
            return Failure::new(Code::TimedOut, text);
        }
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
        Failure::new(Code::TimedOut, text)
            .with_hint(format!("the instances keep moving; `regrow node ready {name}` ends that"))
    }
}

/// Reads tags that are written as `NAME=VALUE`.
pub fn parse_tags(texts: &[String]) -> Result<BTreeMap<String, String>, Failure> {
    let parse = |tag: &String| match tag.split_once('=').filter(|(name, _)| !name.is_empty()) {
        Some((name, value)) => Ok((name.to_owned(), value.to_owned())),
        None => Err(Failure::usage(format!("the tag `{tag}` is not NAME=VALUE"))),
    };
    texts.iter().map(parse).collect()
}
