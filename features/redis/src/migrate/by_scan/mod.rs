//! Copies keys where the source refuses replication: names by `SCAN`, values by `DUMP`, and changes by keyspace events.
//!
//! A feed subscribes to the events of its master ([`events`]) and then scans it. Both put keys into a [`queue`]. Copiers
//! ([`copy`]) read the value and the expiry of each key and replace it on the target. A position of such a feed is a number of
//! its queue. A `PING` on the subscribed connection tells that all earlier writes are in the queue, because a server answers it
//! after the events of those writes.
//!
//! Some changes send no event ([`silent_changes`]). Commands that empty or exchange databases are counted by the server; when the
//! count changes, all keys are read again. `XACK`, `XCLAIM` and `XREADGROUP` change what is pending, so streams with groups are
//! read again whenever a position is asked for. Keys that the comparison finds different are copied again before they count as
//! different.
//!
//! Guarantees: copying a value twice is the same as once, so a kill does no harm. If events may have been missed, or a server of
//! the target may have lost writes, all keys are read again, and keys that are not on the source are removed from the target.
//! Nothing is written to the source. Expiries are not deferred: a renewal sends an event, and the key is copied again.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use tokio::sync::{Notify, mpsc, oneshot};

use super::error::MigrateError;
use super::progress::Progress;

mod big_value;
mod copy;
mod events;
mod feed;
mod queue;
mod silent_changes;

pub(super) use feed::ScanFeed;
use queue::{Key, Queue};

/// Those who ask for a position, at once.
const ASKS_MAX: usize = 64;

/// Why a feed cannot go on as it is.
#[derive(Debug)]
enum Interrupted {
    /// All has to be read again.
    ReadAgain(String),
    Failed(MigrateError),
}

impl From<MigrateError> for Interrupted {
    fn from(error: MigrateError) -> Self {
        match error {
            MigrateError::Server(error) if error.retryable() => Self::ReadAgain(regrow_sys::error::with_causes(&error)),
            MigrateError::Behind => Self::ReadAgain("another server has taken over".to_owned()),
            error => Self::Failed(error),
        }
    }
}

impl From<regrow_redis_client::connection::Error> for Interrupted {
    fn from(error: regrow_redis_client::connection::Error) -> Self {
        MigrateError::from(error).into()
    }
}

/// Somebody wants to know a feed's position.
#[derive(Debug)]
struct Ask {
    /// Also for writes that tell no event.
    thorough: bool,
    reply: oneshot::Sender<u64>,
}

/// The changed keys of a feed, for all that deal with them.
#[derive(Debug)]
pub(super) struct ChangedKeys {
    queue: Mutex<Queue>,
    /// Keys were put in, or copied.
    turned: Notify,
    asks: mpsc::Sender<Ask>,
    asked: tokio::sync::Mutex<mpsc::Receiver<Ask>>,
    /// Streams that have groups, with a fingerprint of what was copied last.
    streams: Mutex<HashMap<Key, u64>>,
}

impl ChangedKeys {
    /// With as many parts as there are copiers.
    pub(super) fn new(copiers: usize) -> Self {
        let (asks, asked) = mpsc::channel(ASKS_MAX);
        Self {
            queue: Mutex::new(Queue::new(copiers)),
            turned: Notify::new(),
            asks,
            asked: tokio::sync::Mutex::new(asked),
            streams: Mutex::default(),
        }
    }

    /// The position that has all that the source has done before this was called. `thorough`: also what tells no event. Waits while there
    /// is no link to the source.
    pub(super) async fn position(&self, thorough: bool, progress: &Progress) -> Result<u64, MigrateError> {
        loop {
            let (reply, answer) = oneshot::channel();
            let asked = async {
                self.asks.send(Ask { thorough, reply }).await.ok()?;
                answer.await.ok()
            };
            tokio::select! {
                // A link that broke takes those who wait along.
                position = asked => if let Some(position) = position { return Ok(position) },
                () = progress.stopped() => return Err(MigrateError::Stopped),
            }
            tokio::task::yield_now().await;
        }
    }

    /// Has keys copied again.
    pub(super) fn touch(&self, keys: impl IntoIterator<Item = (u32, Bytes)>) {
        let mut queue = self.queue();
        keys.into_iter().for_each(|key| queue.put(key));
        drop(queue);
        self.turned.notify_waiters();
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn streams(&self) -> MutexGuard<'_, HashMap<Key, u64>> {
        self.streams.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until something holds of the queue.
    async fn until<T>(&self, look: impl Fn(&mut Queue) -> Option<T>) -> T {
        loop {
            let turned = self.turned.notified();
            if let Some(found) = look(&mut self.queue()) {
                return found;
            }
            turned.await;
        }
    }

    /// Shows how far it is.
    fn show(&self, feed: usize, progress: &Progress) {
        let (last, reached) = {
            let queue = self.queue();
            (queue.last(), queue.reached())
        };
        progress.feed(feed, |feed| {
            (feed.spooled, feed.applied) = (feed.spooled.max(last), feed.applied.max(reached));
        });
        self.turned.notify_waiters();
    }
}
