//! The messages that wait for one worker. The loop and the session both add to them.
//!
//! Changes that show a commit of the worker wait for its reply. So its connection wakes once, and both go in one packet. If
//! the store's answer is lost, they go with the next message, which is at the latest the answer to a heartbeat.

use crate::uplink::wire::{CallError, ToWorker};
use regrow_model::Revision;
use regrow_plan::StoreChange;
use regrow_sys::lock;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use tokio::sync::mpsc;

/// Messages that wait for one worker.
const MESSAGES_MAX: usize = 4_096;

/// A message that waits to be sent to a worker.
pub(super) enum QueuedMessage {
    Snapshot(Vec<StoreChange>, Revision),
    Changes(Vec<StoreChange>, Revision),
    Message(ToWorker),
}

/// The sending end. Messages arrive in the order in which they were pushed.
#[derive(Clone)]
pub(super) struct SendQueue(Arc<Mutex<SendQueueState>>);

struct SendQueueState {
    sender: mpsc::Sender<QueuedMessage>,
    /// The first key of each commit that has no reply yet, by the id of its call.
    commits: BTreeMap<u64, String>,
    held: Option<QueuedMessage>,
}

impl SendQueue {
    pub(super) fn new() -> (SendQueue, mpsc::Receiver<QueuedMessage>) {
        let (sender, receiver) = mpsc::channel(MESSAGES_MAX);
        (SendQueue(Arc::new(Mutex::new(SendQueueState { sender, commits: BTreeMap::new(), held: None }))), receiver)
    }

    /// Notes that the call `id` writes this key.
    pub(super) fn expect_reply(&self, id: u64, key: String) {
        lock(&self.0).commits.insert(id, key);
    }

    pub(super) fn send(&self, message: ToWorker) -> Result<(), CallError> {
        self.push(QueuedMessage::Message(message))
    }

    /// Fails if the queue is full, or its connection closed.
    pub(super) fn push(&self, message: QueuedMessage) -> Result<(), CallError> {
        let SendQueueState { sender, commits, held } = &mut *lock(&self.0);
        if let QueuedMessage::Message(ToWorker::Reply(id, ..)) = &message {
            commits.remove(id);
        }
        let is_awaited = |change: &StoreChange| commits.values().any(|key| change.key == *key);
        if held.is_none() && matches!(&message, QueuedMessage::Changes(changes, _) if changes.iter().any(is_awaited)) {
            *held = Some(message);
            return Ok(());
        }
        // Both or neither: no later message may arrive without an earlier one.
        let places = sender.try_reserve_many(1 + usize::from(held.is_some()));
        let places = places.map_err(|_| CallError::unavailable("the worker does not read"))?;
        places.zip(held.take().into_iter().chain([message])).for_each(|(place, message)| place.send(message));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(key: &str, revision: i64) -> QueuedMessage {
        let revision = Revision(revision);
        QueuedMessage::Changes(vec![StoreChange { key: key.to_owned(), value: None, revision }], revision)
    }

    /// The revisions of the changes that have arrived, and 0 for each other message.
    fn arrived(receiver: &mut mpsc::Receiver<QueuedMessage>) -> Vec<i64> {
        let revision = |message| if let QueuedMessage::Changes(_, revision) = message { revision.0 } else { 0 };
        std::iter::from_fn(|| receiver.try_recv().ok()).map(revision).collect()
    }

    #[test]
    fn only_the_change_of_an_open_commit_waits() {
        let (queue, mut receiver) = SendQueue::new();
        queue.expect_reply(7, "own".to_owned());
        queue.push(change("other", 1)).and(queue.push(change("own", 2))).unwrap();
        assert_eq!(arrived(&mut receiver), [1]);
        queue.send(ToWorker::Reply(7, Err(CallError::Conflict), Revision(2))).unwrap();
        queue.push(change("own", 3)).unwrap();
        assert_eq!(arrived(&mut receiver), [2, 0, 3]);
    }

    #[test]
    fn without_a_reply_it_goes_before_the_next_message() {
        let (queue, mut receiver) = SendQueue::new();
        queue.expect_reply(7, "own".to_owned());
        for (next, expected) in [(QueuedMessage::Message(ToWorker::Pong), [1, 0]), (change("own", 2), [1, 2])] {
            queue.push(change("own", 1)).and(queue.push(next)).unwrap();
            assert_eq!(arrived(&mut receiver), expected);
        }
    }

    #[test]
    fn a_full_queue_lets_nothing_overtake_it() {
        let (queue, mut receiver) = SendQueue::new();
        (1..MESSAGES_MAX).for_each(|_| queue.send(ToWorker::Pong).unwrap());
        queue.expect_reply(7, "own".to_owned());
        queue.push(change("own", 1)).unwrap();
        assert!(queue.send(ToWorker::Pong).is_err());
        assert_eq!(arrived(&mut receiver).len(), MESSAGES_MAX - 1);
        queue.send(ToWorker::Pong).unwrap();
        assert_eq!(arrived(&mut receiver), [1, 0]);
    }
}
