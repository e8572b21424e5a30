//! The loop's end of the sessions: it puts the updates of their feeds into their outboxes.

use super::send_queue::{QueuedMessage, SendQueue};
use regrow_control::workers::{Feeds, Interests, Lookup, Update};
use regrow_model::{Name, Revision, View};
use std::collections::BTreeMap;
use tokio::sync::oneshot;

/// A session's request to the loop.
pub(crate) enum FeedRequest {
    Open(Outbox, Interests),
    Follow(Lookup),
    /// The session of this revision has ended.
    Close(Revision),
}

/// The way to one worker.
pub(crate) struct Outbox {
    pub(super) session: Revision,
    pub(super) messages: SendQueue,
    /// Ends the session, with a reason.
    pub(super) end: oneshot::Sender<&'static str>,
}

/// The feeds of all workers that are connected here.
#[derive(Default)]
pub(crate) struct Outboxes {
    pub(crate) feeds: Feeds,
    outboxes: BTreeMap<Name, Outbox>,
}

impl Outboxes {
    pub(crate) fn take_in(&mut self, worker: Name, request: FeedRequest) {
        let current = self.outboxes.get(&worker).map(|outbox| outbox.session);
        match request {
            FeedRequest::Open(outbox, interests) if current < Some(outbox.session) => {
                self.end(&worker, "the worker has connected again");
                self.feeds.open(&worker, outbox.session, interests);
                self.outboxes.insert(worker, outbox);
            }
            FeedRequest::Follow(lookup) => self.feeds.follow(&worker, lookup),
            FeedRequest::Close(session) if current == Some(session) => self.end(&worker, "the connection was closed"),
            FeedRequest::Open(..) | FeedRequest::Close(_) => {}
        }
    }

    /// Sends what has changed since the last call.
    pub(crate) fn flush(&mut self, view: &View) {
        for (worker, update) in self.feeds.flush(view) {
            let message = match update {
                Update::Snapshot(records) => QueuedMessage::Snapshot(records, view.revision),
                Update::Changes(changes) => QueuedMessage::Changes(changes, view.revision),
                Update::Ended => {
                    self.end(&worker, "the cluster no longer counts this worker as connected");
                    continue;
                }
            };
            if self.outboxes.get(&worker).is_some_and(|outbox| outbox.messages.push(message).is_err()) {
                self.end(&worker, "this worker reads its changes too slowly");
            }
        }
    }

    /// Ends all sessions. Their workers get new snapshots.
    pub(crate) fn end_all(&mut self, why: &'static str) {
        std::mem::take(self).outboxes.into_values().for_each(|outbox| _ = outbox.end.send(why));
    }

    fn end(&mut self, worker: &Name, why: &'static str) {
        self.feeds.close(worker);
        if let Some(outbox) = self.outboxes.remove(worker) {
            let _ = outbox.end.send(why);
        }
    }
}
