//! Notifications. The leader runs one task for each target, so a target that does not respond delays no other.

pub mod api;
pub mod chat;
/// `regrow notify`.
pub mod cli;
mod client;
pub mod decide;
mod silences;
mod status;
mod tasks;

use client::{Attempt, Credentials, Pacer};
use decide::{Delivery, MessageId, Readings, SendError};
use regrow_agent::task::TaskSet;
use regrow_agent::{Agent, Feature, Task, Ticker, json_key};
use regrow_model::desired::Cluster;
use regrow_model::spec::{NotifyTarget, Topic};
use regrow_store::{DeleteRangeRequest, Error};
use regrow_text::Secret;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The prefix of the targets' ledgers.
const LEDGERS: &str = "/regrow/notify/";

/// Sends the notifications of an agent.
pub struct Notifier {
    agent: Agent,
    pacer: Pacer,
}

/// Starts notifications and chat.
pub fn start(setup: &regrow_agent::Setup) -> Feature {
    // Both keep to the same limits of Slack.
    let (agent, pacer) = (&setup.agent, Pacer::default());
    let notifier = Arc::new(Notifier { agent: agent.clone(), pacer: pacer.clone() });
    let chat = Arc::new(crate::chat::ChatApi::new(agent, setup.guard.audit().clone(), pacer));
    let tasks = vec![
        Task::with_spec("notify", |it| &it.notify, notifier.clone(), Notifier::lead)
            .on_leader()
            .except_in_drills()
            .every(Duration::from_millis(500)),
        Task::with_spec("chat", |it| &it.chat, chat.clone(), crate::chat::lead).on_leader().except_in_drills(),
    ];
    Feature { tasks, apis: vec![api::api(notifier), chat::api::api(chat)], ..Feature::default() }
}

impl Notifier {
    async fn lead(self: Arc<Self>, cluster: Arc<Cluster>, ticker: Ticker) {
        let (mut tasks, readings) = (TaskSet::new(), watch::Sender::new(Readings::default()));
        let is_wanted = |topic| cluster.notify.values().any(|target| target.wants(topic));
        if is_wanted(Topic::JobFailed) {
            tasks.spawn(tasks::readings::poll_runs(self.agent.queue().clone(), readings.clone()));
        }
        if is_wanted(Topic::DiskFull) {
            tasks.spawn(tasks::readings::poll_own_disk(self.clone(), readings.clone()));
            tasks.spawn(tasks::readings::poll_other_disks(self.agent.clone(), readings.clone()));
        }
        for name in cluster.notify.keys().cloned() {
            let (notifier, cluster, readings) = (self.clone(), cluster.clone(), readings.subscribe());
            tasks.spawn(tasks::target::TargetTask { notifier, cluster, name, readings }.run(ticker.clone()));
        }
        if let Err(error) = self.forget_removed(&cluster).await {
            tracing::debug!("cannot delete the ledgers of removed notification targets: {error}");
        }
        tasks.join_all().await;
    }

    async fn forget_removed(&self, cluster: &Cluster) -> Result<(), Error> {
        for name in json_key::list(&*self.agent.store, LEDGERS).await? {
            if !name.parse().is_ok_and(|name| cluster.notify.contains_key(&name)) {
                self.agent.store.delete_range(DeleteRangeRequest::key(format!("{LEDGERS}{name}"))).await?;
            }
        }
        Ok(())
    }

    /// The secret is read each time, so a new token needs no restart.
    async fn send(
        &self,
        root: &str,
        target: &NotifyTarget,
        delivery: &Delivery,
        attempt: Attempt,
    ) -> Result<MessageId, SendError> {
        let destination = target.destination().ok_or_else(|| SendError::Refused("it has no destination".to_owned()))?;
        let secret = match destination.secret() {
            Some(secret) => {
                self.agent.secrets.one(destination.key(), secret, root).await.map_err(SendError::Refused)?
            }
            None => Secret::new(""),
        };
        let credentials = Credentials { secret, ca: target.ca.as_ref().map(|ca| Path::new(root).join(ca)) };
        let send = client::send(destination, &credentials, delivery, attempt);
        self.pacer.run(&destination.address(), send).await
    }
}
