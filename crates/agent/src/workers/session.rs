//! The session of one worker: `PUT /api/uplink`.

use super::Workers;
use super::encoder::Encoder;
use super::outboxes::{FeedRequest, Outbox};
use super::send_queue::SendQueue;
use crate::inbox::Message;
use crate::store_contact::LEASE_SECONDS;
use crate::task::{TaskSet, spawn};
use crate::uplink::wire::{CALLS_MAX, Call, CallError, Hello, LineReader, ToControl, ToWorker};
use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use futures_util::{FutureExt, TryStreamExt, stream};
use regrow_api::access::{Outcome, Peer, RequestContext, Target};
use regrow_api::mount::usage;
use regrow_api::wire::Refusal;
use regrow_encryption::Key;
use regrow_model::{Name, Revision};
use regrow_node::clock::now;
use regrow_store::LeaseId;
use regrow_sys::lock;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

/// Longest message of a worker.
const LINE_BYTES_MAX: usize = 2 << 20;
/// The connection of a silent worker is closed after this time.
const IDLE_MAX: Duration = Duration::from_secs(15);
/// Renewals of long leases wait for a multiple of this time. Those of one heartbeat then share a stream to etcd.
const RENEWAL_PERIOD_MS: u64 = 250;

/// A worker that is recorded.
pub(super) struct Session {
    pub(super) workers: Arc<Workers>,
    pub(super) worker: Name,
    pub(super) lease: LeaseId,
    has_long_lease: bool,
    /// That of its record, which identifies it.
    pub(super) revision: Revision,
    pub(super) context: RequestContext,
    outbox: SendQueue,
}

pub(super) async fn open(
    State(workers): State<Arc<Workers>>,
    Extension(context): Extension<RequestContext>,
    Extension(peer): Extension<Peer>,
    body: Body,
) -> Result<Body, Refusal> {
    let mut reader = LineReader::new(body.into_data_stream().map_err(std::io::Error::other), LINE_BYTES_MAX);
    let hello: Hello = reader.next(IDLE_MAX).await.map_err(|error| usage(error.to_string()))?;
    let key = Key::parse(&hello.key).ok_or_else(|| usage("the worker's key cannot be read".to_owned()))?;
    let (sender, outbox) = SendQueue::new();
    let encoder = Encoder::new(workers.agent.clone(), outbox, key);
    spawn(async move {
        let worker = Target::Named(format!("node/{}", hello.node));
        let Err(error) = serve(workers, (&context, peer), hello, reader, &sender).await else { return };
        if let CallError::Denied(why) = &error {
            context.record("connect", worker, Outcome::Refused(why.clone()));
        }
        let _ = sender.send(ToWorker::Closed(error));
    });
    Ok(Body::from_stream(stream::unfold(encoder, async |mut it| {
        Some((Ok::<_, Infallible>(it.next_line().await?), it))
    })))
}

async fn serve(
    workers: Arc<Workers>,
    (context, peer): (&RequestContext, Peer),
    hello: Hello,
    mut reader: LineReader,
    outbox: &SendQueue,
) -> Result<(), CallError> {
    let (lease, revision) = tokio::select! {
        registered = workers.register(&hello, peer.certificate.as_deref()) => registered?,
        Err(error) = answer_pings(&mut reader, outbox) => return Err(error),
    };
    let has_long_lease = lease.seconds > LEASE_SECONDS;
    let lease_seconds = lease.seconds.try_into().unwrap_or(u16::MAX);
    let lease = lease.id;
    let (control, etcd) = (workers.agent.node.clone(), workers.etcd.clone());
    outbox.send(ToWorker::Welcome { control, etcd, lease_seconds, wants_one_way_pings: has_long_lease })?;
    let (context, (end, ended)) = (context.clone(), oneshot::channel());
    let session = Arc::new(Session {
        workers,
        worker: hello.node,
        lease,
        has_long_lease,
        revision,
        context,
        outbox: outbox.clone(),
    });
    session
        .ask_loop(FeedRequest::Open(Outbox { session: revision, messages: outbox.clone(), end }, hello.interests))
        .await;
    let result = session.clone().converse(reader, ended).await;
    session.ask_loop(FeedRequest::Close(revision)).await;
    result
}

async fn answer_pings(reader: &mut LineReader, outbox: &SendQueue) -> Result<Infallible, CallError> {
    while let ToControl::Ping = reader.next(IDLE_MAX).await? {
        outbox.send(ToWorker::Pong)?;
    }
    Err(CallError::Denied("a worker must wait for its welcome".to_owned()))
}

impl Session {
    async fn converse(
        self: Arc<Self>,
        mut reader: LineReader,
        mut ended: oneshot::Receiver<&'static str>,
    ) -> Result<(), CallError> {
        let (mut calls, mut revocations) = (TaskSet::<ToWorker>::new(), self.workers.revocations.subscribe());
        revocations.mark_changed();
        lock(&self.workers.deadlines).open(&self.worker, self.revision, Instant::now());
        loop {
            let message = tokio::select! {
                // After the end of the feed, no reply may say that the worker has a newer revision.
                biased;
                why = &mut ended => return Err(CallError::unavailable(why.unwrap_or("its agent is ending"))),
                Some(answer) = calls.join_next() => {
                    self.outbox.send(answer.map_err(CallError::unavailable)?)?;
                    continue;
                }
                Ok(()) = revocations.changed() => {
                    let list = revocations.borrow_and_update().clone();
                    list.map_or(Ok(()), |list| self.outbox.send(ToWorker::Revocations(list)))?;
                    continue;
                }
                message = reader.next(IDLE_MAX) => message,
            };
            match &message {
                Ok(_) => lock(&self.workers.deadlines).heard(&self.worker, self.revision, Instant::now()),
                Err(_) => lock(&self.workers.deadlines).closed(&self.worker, self.revision, Instant::now()),
            }
            match message? {
                ToControl::Ping => self.outbox.send(ToWorker::Pong)?,
                ToControl::OneWayPing => {}
                _ if calls.len() > CALLS_MAX => return Err(CallError::Denied("it has too many open calls".to_owned())),
                ToControl::Renew => drop(calls.spawn(self.clone().renew())),
                // This ends the feed, and still gets its reply.
                ToControl::Call(id, call @ Call::Depart(_)) => {
                    return self.outbox.send(self.clone().reply(id, call).await);
                }
                ToControl::Call(id, call) => {
                    if let Call::Follow(lookup) = &call {
                        self.ask_loop(FeedRequest::Follow(lookup.clone())).await;
                    }
                    if let Call::Commit { changes, .. } = &call
                        && let Some((key, _)) = changes.first()
                    {
                        self.outbox.expect_reply(id, key.clone());
                    }
                    let reply = self.clone().reply(id, call).boxed();
                    // One call at a time runs on the loop's threads, so that a flood cannot take both.
                    match calls.is_empty() {
                        true => calls.spawn_on(reply, &self.workers.runtime),
                        false => calls.spawn(reply),
                    };
                }
            }
        }
    }

    async fn renew(self: Arc<Self>) -> ToWorker {
        if self.has_long_lease {
            sleep(Duration::from_millis(RENEWAL_PERIOD_MS - now().0 % RENEWAL_PERIOD_MS)).await;
        }
        let renewed = self.workers.agent.store.lease_keep_alive(self.lease).await;
        ToWorker::Renewed(renewed.map(drop).map_err(|error| error.to_string()))
    }

    async fn ask_loop(&self, request: FeedRequest) {
        // A loop that has ended drops the request, and with it the outbox.
        let _ = self.workers.agent.inbox.send(Message::Feed(self.worker.clone(), Box::new(request))).await;
    }
}
