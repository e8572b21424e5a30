//! One session of a worker with one control node.

use super::wire::{CALLS_MAX, Call, CallError, KeyChange, LineReader, ToControl, ToWorker, UPLINK, line};
use super::{OpenSession, Recipient, ReplySender, Shared, UplinkEvent};
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure};
use regrow_control::workers::{HEARTBEAT, HeartbeatAction, LeaseKeeper, SILENCE_MAX};
use regrow_model::Revision;
use regrow_node::clock::now;
use regrow_sys::lock;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, sleep, timeout};

/// A snapshot is one line.
const LINE_BYTES_MAX: usize = 512 << 20;

struct Session<'a> {
    shared: &'a Shared,
    lines: mpsc::Sender<Bytes>,
    waiting: Mutex<BTreeMap<u64, WaitingCall>>,
    lease: Mutex<LeaseKeeper<Instant>>,
    /// Why the last renewal has failed.
    renewal_error: Mutex<Option<String>>,
}

struct WaitingCall {
    reply: ReplySender,
    is_last: bool,
    _place: OwnedSemaphorePermit,
}

/// Returns `Ok` when the worker has departed.
pub(super) async fn run(shared: &Shared, url: &str, recipient: &mut impl Recipient) -> Result<(), CallError> {
    let (begun, hello) = (Instant::now(), line(&*lock(&shared.hello)));
    let client = Client::find(Some(url), Path::new(""), &shared.control_nodes.access).map_err(refusal)?;
    let (lines, mut unsent) = mpsc::channel(2 * CALLS_MAX);
    let body = stream::iter([hello]).chain(stream::poll_fn(move |context| unsent.poll_recv(context)));
    let late = |_| CallError::unavailable(format!("no answer in {} s", SILENCE_MAX.as_secs()));
    let response = timeout(SILENCE_MAX, client.converse(UPLINK, body.map(Ok))).await.map_err(late)?.map_err(refusal)?;
    let lease = Mutex::new(LeaseKeeper::new(begun));
    let session = Session { shared, lines, waiting: Mutex::default(), lease, renewal_error: Mutex::default() };
    let (calls, called) = mpsc::channel(1);
    tokio::select! {
        // An agent that was held up reads the answers that wait before it judges the control node.
        biased;
        end = session.receive(LineReader::new(response, LINE_BYTES_MAX), url, calls, recipient) => end,
        error = session.send_heartbeats() => Err(error),
        never = session.send_calls(called) => match never {},
    }
}

impl Session<'_> {
    async fn receive(
        &self,
        mut reader: LineReader,
        url: &str,
        calls: mpsc::Sender<(Call, ReplySender)>,
        recipient: &mut impl Recipient,
    ) -> Result<(), CallError> {
        let (mut delivered, mut etcd) = (Revision::ZERO, None);
        loop {
            let silence_max = lock(&self.lease).silence_max();
            match reader.next(silence_max).await? {
                ToWorker::Pong => {}
                ToWorker::Welcome { control, etcd: url, lease_seconds, wants_one_way_pings } => {
                    let length = Duration::from_secs(lease_seconds.into());
                    lock(&self.lease).welcome(length, wants_one_way_pings);
                    (etcd, lock(&self.shared.hello).is_first) = (url, false);
                    recipient.take(UplinkEvent::Connected(control)).await;
                    recipient.take(self.renewed()).await;
                }
                ToWorker::Snapshot(records, revision) => {
                    delivered = revision;
                    recipient.take(UplinkEvent::Snapshot(KeyChange::decode_all(records)?, revision)).await;
                    let open = OpenSession { http: url.to_owned(), etcd: etcd.clone(), calls: calls.clone() };
                    self.shared.session.send_replace(Some(Arc::new(open)));
                }
                ToWorker::Changes(changes, revision) => {
                    delivered = revision;
                    recipient.take(UplinkEvent::Changes(KeyChange::decode_all(changes)?, revision)).await;
                }
                ToWorker::Renewed(Ok(())) => recipient.take(self.renewed()).await,
                ToWorker::Renewed(Err(why)) => {
                    lock(&self.lease).not_renewed();
                    *lock(&self.renewal_error) = Some(why);
                }
                ToWorker::Revocations(list) => recipient.take(UplinkEvent::Revocations(list)).await,
                ToWorker::Reply(id, result, revision) => {
                    if revision > delivered {
                        delivered = revision;
                        recipient.take(UplinkEvent::Changes(Vec::new(), revision)).await;
                    }
                    let Some(call) = lock(&self.waiting).remove(&id) else { continue };
                    let _ = call.reply.send(result);
                    if call.is_last {
                        return Ok(());
                    }
                }
                ToWorker::Closed(error) => return Err(error),
            }
        }
    }

    fn renewed(&self) -> UplinkEvent {
        *lock(&self.renewal_error) = None;
        let (begun, length) = lock(&self.lease).renewed();
        UplinkEvent::Renewed(begun, length)
    }

    async fn send_heartbeats(&self) -> CallError {
        loop {
            // All workers beat at the same moment: a burst costs a control node and etcd far less than single wake-ups.
            sleep(HEARTBEAT - Duration::from_millis(now().0 % HEARTBEAT.as_millis() as u64)).await;
            let mut lease = lock(&self.lease);
            let heartbeat = match lease.beat(Instant::now()) {
                HeartbeatAction::Ping => ToControl::Ping,
                HeartbeatAction::OneWayPing => ToControl::OneWayPing,
                HeartbeatAction::Renew => ToControl::Renew,
                HeartbeatAction::Leave => {
                    let error = lock(&self.renewal_error);
                    let why = error.as_deref().unwrap_or("the store does not answer");
                    return CallError::unavailable(format!("it cannot renew this worker's lease: {why}"));
                }
            };
            // A full queue means that the connection is stuck, which the reader notices.
            if self.lines.try_send(line(&heartbeat)).is_err() && matches!(heartbeat, ToControl::Renew) {
                lease.not_renewed();
            }
        }
    }

    async fn send_calls(&self, mut called: mpsc::Receiver<(Call, ReplySender)>) -> Infallible {
        let (places, mut id) = (Arc::new(Semaphore::new(CALLS_MAX)), 0);
        while let (Ok(_place), Some((call, reply))) = (places.clone().acquire_owned().await, called.recv().await) {
            if let Call::Follow(lookup) = &call {
                // In the order in which the control node adds them, so that both drop the same old ones.
                let dropped = lock(&self.shared.hello).interests.follow(lookup.clone());
                dropped.inspect(|old| _ = lock(&self.shared.followed).remove(old));
            }
            id += 1;
            lock(&self.waiting).insert(id, WaitingCall { reply, is_last: matches!(call, Call::Depart(_)), _place });
            let _ = self.lines.send(line(&ToControl::Call(id, call))).await;
        }
        std::future::pending().await
    }
}

fn refusal(failure: Failure) -> CallError {
    let why = failure.summary().to_owned();
    match failure.code {
        Code::NotFound => CallError::unavailable("it is a worker"),
        Code::Refused | Code::Usage => CallError::Denied(why),
        Code::Unreachable | Code::TimedOut | Code::Failed | Code::StaysDown => CallError::Unavailable(why),
    }
}
