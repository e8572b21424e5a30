//! The backend of `regrow notify`.

use super::{LEDGERS, Notifier};
use crate::api::TargetStatus;
use crate::client::Attempt;
use crate::decide::{Delivery, Ledger, Notice};
use regrow_agent::json_key::JsonKey;
use regrow_api::AgentError;
use regrow_model::Name;
use regrow_model::spec::Destination;
use regrow_node::clock::now;

impl Notifier {
    /// All targets, by name.
    pub(crate) async fn targets(&self) -> Result<Vec<TargetStatus>, AgentError> {
        let Some(cluster) = self.agent.inspect(|it| it.view().cluster.clone()).await? else { return Ok(Vec::new()) };
        let mut targets = Vec::new();
        for (name, target) in &cluster.notify {
            let stored = JsonKey::read(&self.agent.store, format!("{LEDGERS}{name}")).await;
            let (_, ledger) = stored.map_err(|error| AgentError::Unavailable(error.to_string()))?;
            let ledger = ledger.unwrap_or_else(|| Ledger::new(now()));
            targets.push(TargetStatus {
                name: name.clone(),
                kind: target.destination().map_or("", Destination::key).to_owned(),
                incidents: ledger.open_incidents(&cluster.name),
                last_sent: ledger.last_sent,
                failure: ledger.failure,
            });
        }
        Ok(targets)
    }

    /// Sends a test message. `by`: the caller's name. Errors: `NotFound`; `Refused`, the message was not delivered.
    pub(crate) async fn test(&self, name: Name, by: String) -> Result<Notice, AgentError> {
        let unknown = || AgentError::NotFound(format!("there is no target `{name}`: `regrow notify ls` lists them"));
        let cluster = self.agent.inspect(|it| it.view().cluster.clone()).await?.ok_or_else(unknown)?;
        let target = cluster.notify.get(&name).ok_or_else(unknown)?;
        let delivery = Delivery::test(&cluster.name, &by, now());
        match self.send(&cluster.root, target, &delivery, Attempt::First).await {
            Ok(_) => Ok(delivery.notice),
            Err(error) => Err(AgentError::Refused(format!("cannot notify `{name}`: {error}"))),
        }
    }
}
