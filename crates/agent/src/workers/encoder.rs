//! Turns the outbox of a session into the lines of its response.

use super::outboxes::Outgoing;
use super::resealed::reseal;
use crate::Agent;
use crate::uplink::wire::{CallError, KeyChange, ToWorker, line};
use bytes::Bytes;
use regrow_control::reconcile::StoreChange;
use regrow_encryption::Key;
use regrow_sys::lock;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;

/// A worker for which a secret could not be opened is sent to another control node after this time.
const WITHOUT_SECRET_MAX: Duration = Duration::from_secs(15);

/// The first key of each commit that has no reply yet, by the id of its call.
pub(super) type OpenCommits = Arc<Mutex<BTreeMap<u64, String>>>;

/// Encodes the messages for one worker, with their secrets sealed for its key.
pub(super) struct Encoder {
    agent: Agent,
    outbox: mpsc::Receiver<Outgoing>,
    key: Key,
    commits: OpenCommits,
    unopened: Option<(Instant, String)>,
}

impl Encoder {
    pub(super) fn new(agent: Agent, outbox: mpsc::Receiver<Outgoing>, key: Key, commits: OpenCommits) -> Encoder {
        Encoder { agent, outbox, key, commits, unopened: None }
    }

    /// The next lines. Changes that show an open commit are followed by its reply at once, so both go in one packet. If the
    /// store's answer is lost, they go with the next heartbeat.
    pub(super) async fn lines(&mut self) -> Option<Bytes> {
        let first = self.next().await?;
        let second = if self.shows_open_commit(&first) { self.next().await } else { None };
        Some(second.map_or_else(|| line(&first), |second| [line(&first), line(&second)].concat().into()))
    }

    fn shows_open_commit(&self, message: &ToWorker) -> bool {
        let ToWorker::Changes(changes, _) = message else { return false };
        lock(&self.commits).values().any(|key| changes.iter().any(|change| change.key() == key))
    }

    async fn next(&mut self) -> Option<ToWorker> {
        if let Some((_, why)) = self.unopened.take_if(|(since, _)| since.elapsed() > WITHOUT_SECRET_MAX) {
            self.outbox.close();
            return Some(ToWorker::Closed(CallError::Unavailable(why)));
        }
        Some(match self.outbox.recv().await? {
            Outgoing::Snapshot(records, revision) => ToWorker::Snapshot(self.encode(records).await, revision),
            Outgoing::Changes(changes, revision) => ToWorker::Changes(self.encode(changes).await, revision),
            Outgoing::Message(message) => message,
        })
    }

    async fn encode(&mut self, mut changes: Vec<StoreChange>) -> Vec<KeyChange> {
        if let Some(why) = reseal(&self.agent, &self.key, &mut changes).await {
            self.unopened.get_or_insert((Instant::now(), why));
        }
        changes.into_iter().map(KeyChange::of_feed).collect()
    }
}
