//! A worker's connection to the control nodes. [`crate::workers`] is the other side.
//!
//! **Flow.** [`Uplink::run`] keeps one session open, with any control node. Records arrive through it, and transactions and
//! heartbeats leave. Each session begins with a snapshot, so a change of the control node needs no history.
//!
//! **Guarantees.** A reply comes after all changes that it depends on. Without a session, calls fail within seconds, and
//! the worker looks after itself like any node without the store.

mod forward;
mod recipient;
mod relay;
mod session;
mod store;
mod tokens;
pub(crate) mod wire;

pub(crate) use forward::with_forwarding;
pub(crate) use recipient::LoopRecipient;
pub(crate) use relay::relay_etcd;
pub use wire::{CallError, Hello};

use regrow_api::BoxFuture;
use regrow_backoff::Backoff;
use regrow_client::credentials::Access;
use regrow_control::reconcile::CommitError;
use regrow_control::workers::{Departure, Lookup};
use regrow_model::{InstanceId, Name, Revision};
use regrow_node::clock::now;
use regrow_plan::{StoreChange, Transaction};
use regrow_sys::lock;
use regrow_sys::random::random_bytes;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, timeout};
use wire::{Call, Reply};

/// The longest pauses between two rounds over all control nodes. Each is a random part of this, so that workers spread out.
const RECONNECT: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(5));
/// A session that has lasted so long ends the backoff.
const STABLE: Duration = Duration::from_secs(10);
/// How long a call waits for a session: enough for a change of the control node.
const SESSION_WAIT: Duration = Duration::from_secs(2);

const LOST: &str = "the connection to the control node was lost";

/// The connection of one worker. Cheap to clone.
#[derive(Clone)]
pub struct Uplink(Arc<Shared>);

/// Where a worker finds its control nodes.
pub struct ControlNodes {
    /// The URLs of their HTTP APIs.
    pub urls: Vec<String>,
    /// A file with further URLs, one a line, which the agent keeps up to date.
    pub file: Option<PathBuf>,
    /// The worker's credentials.
    pub access: Access,
}

/// An event of the connection.
pub enum UplinkEvent {
    /// A session with this control node has begun.
    Connected(Name),
    /// All records of the worker.
    Snapshot(Vec<StoreChange>, Revision),
    /// Their changes.
    Changes(Vec<StoreChange>, Revision),
    /// The lease was renewed, no earlier than this, and for so long.
    Renewed(Instant, Duration),
    /// The cluster's `ca.crl`.
    Revocations(String),
    /// No control node has taken the worker in one round.
    CutOff(CallError),
}

/// Takes the events of an uplink, in order.
pub trait Recipient: Send {
    /// The next message is read when this has finished.
    fn take(&mut self, event: UplinkEvent) -> BoxFuture<'_, ()>;
}

struct Shared {
    control_nodes: ControlNodes,
    hello: Mutex<Hello>,
    /// The lookups of the hello whose records have arrived.
    followed: Mutex<BTreeSet<Lookup>>,
    session: watch::Sender<Option<Arc<OpenSession>>>,
}

struct OpenSession {
    /// The URLs of the control node's APIs.
    http: String,
    etcd: Option<String>,
    calls: mpsc::Sender<(Call, ReplySender)>,
}

type ReplySender = oneshot::Sender<Result<Reply, CallError>>;

impl Uplink {
    /// It connects in [`Uplink::run`].
    pub fn new(control_nodes: ControlNodes, hello: Hello) -> Uplink {
        Uplink(Arc::new(Shared {
            control_nodes,
            hello: Mutex::new(hello),
            followed: Mutex::default(),
            session: watch::Sender::default(),
        }))
    }

    /// Keeps a session open, until the worker has departed.
    pub async fn run(self, mut recipient: impl Recipient) {
        let (mut rounds, mut last) = (0, None);
        loop {
            let (mut failures, mut is_denied, mut was_connected) = (Vec::new(), true, false);
            for url in self.0.control_nodes.shuffled(last.as_ref()) {
                let begun = Instant::now();
                let Err(error) = session::run(&self.0, &url, &mut recipient).await else { return };
                was_connected = self.0.session.send_replace(None).is_some();
                if was_connected {
                    tracing::warn!("lost the control node at {url}: {error}");
                    (rounds, last) = (if begun.elapsed() < STABLE { rounds } else { 0 }, Some(url));
                    break;
                }
                is_denied &= matches!(error, CallError::Denied(_));
                let why = error.to_string();
                failures.push(if why.contains(&url) { why } else { format!("{url}: {why}") });
            }
            if !was_connected {
                failures.sort();
                let why = format!("no control node takes this worker: {}", failures.join("; "));
                recipient
                    .take(UplinkEvent::CutOff(if is_denied {
                        CallError::Denied(why)
                    } else {
                        CallError::Unavailable(why)
                    }))
                    .await;
            }
            rounds += 1;
            sleep(RECONNECT.after(rounds) * u32::from(random_bytes::<1>()[0]) / u32::from(u8::MAX)).await;
        }
    }

    /// Commits a transaction whole, or not at all.
    pub async fn commit(&self, transaction: &Transaction) -> Result<Revision, CommitError> {
        self.call_for_revision(Call::commit(transaction)).await.map_err(|error| match error {
            CallError::Conflict => CommitError::Conflict,
            CallError::Denied(why) | CallError::Unavailable(why) => CommitError::Unavailable(why),
        })
    }

    /// Adds a name to the feed. `published`: waits until the records that the recipient has got are in use.
    pub(crate) async fn follow(&self, lookup: Lookup, published: impl Future) -> Result<(), CallError> {
        self.call(Call::Follow(lookup.clone())).await?;
        published.await;
        let mut followed = lock(&self.0.followed);
        followed.extend(lock(&self.0.hello).interests.lookups.contains(&lookup).then_some(lookup));
        Ok(())
    }

    /// Whether the records of a name have arrived, and their changes do.
    pub(crate) fn follows(&self, lookup: &Lookup) -> bool {
        lock(&self.0.followed).contains(lookup)
    }

    /// Tells the cluster that the agent ends. Without an answer, its lease ends by itself.
    pub(crate) async fn depart(&self, departure: Departure) {
        let _ = timeout(SESSION_WAIT, self.call(Call::Depart(departure))).await;
    }

    /// How many milliseconds this clock is at least ahead of the control node's, or behind it.
    pub(crate) async fn clock_ahead_ms(&self) -> Option<i64> {
        let asked = now();
        let Ok(Reply::Time(theirs)) = self.call(Call::Time).await else { return None };
        theirs.max(asked).min(now()).0.checked_signed_diff(theirs.0)
    }

    /// Sets the instances whose data is here, for the next session.
    pub(crate) fn set_data(&self, instances: BTreeSet<InstanceId>) {
        lock(&self.0.hello).interests.data = instances;
    }

    async fn call_for_revision(&self, call: Call) -> Result<Revision, CallError> {
        match self.call(call).await? {
            Reply::Done(revision) => Ok(revision),
            Reply::Time(_) | Reply::Keys(..) | Reply::Token(_) => Err(wrong_reply()),
        }
    }

    async fn call(&self, call: Call) -> Result<Reply, CallError> {
        let (sender, reply) = oneshot::channel();
        // If the session has ended, the reply says so.
        let _ = self.session().await?.calls.send((call, sender)).await;
        reply.await.unwrap_or_else(|_| Err(CallError::unavailable(LOST)))
    }

    async fn session(&self) -> Result<Arc<OpenSession>, CallError> {
        let mut sessions = self.0.session.subscribe();
        let open = timeout(SESSION_WAIT, sessions.wait_for(Option::is_some)).await;
        open.ok()
            .and_then(|open| open.ok()?.clone())
            .ok_or_else(|| CallError::unavailable("this worker reaches no control node"))
    }
}

impl ControlNodes {
    /// All in a random order, and at the end the one that has just failed.
    fn shuffled(&self, failed: Option<&String>) -> Vec<String> {
        let learned = self.file.as_ref().and_then(|file| regrow_text::read(file).ok()).unwrap_or_default();
        let all = self.urls.iter().map(|url| url.trim_end_matches('/')).chain(learned.lines());
        let mut all: Vec<String> = BTreeSet::from_iter(all).into_iter().map(str::to_owned).collect();
        all.sort_by_cached_key(|url| (Some(url) == failed, random_bytes::<2>()));
        all
    }
}

fn wrong_reply() -> CallError {
    CallError::unavailable("the reply of the control node does not fit the call")
}
