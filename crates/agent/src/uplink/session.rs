//! One session of a worker with one control node.

use super::wire::{
    CALLS_MAX, Call, CallError, HEARTBEAT, KeyChange, LineReader, SILENCE_MAX, ToControl, ToWorker, UPLINK, line,
};
use super::{OpenSession, Recipient, ReplySender, Shared, UplinkEvent};
use crate::claim::RENEWAL;
use crate::store_contact::LEASE;
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure};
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
/// The lease is renewed when so much of it is left, whatever its length.
const RENEW_BEFORE: Duration = LEASE.saturating_sub(RENEWAL);
/// The control node is left so long before the lease ends: an election of etcd would be over, and it is enough to find another.
const LEAVE_BEFORE: Duration = Duration::from_millis(3_500);

struct Session<'a> {
    shared: &'a Shared,
    lines: mpsc::Sender<Bytes>,
    waiting: Mutex<BTreeMap<u64, WaitingCall>>,
    lease: Mutex<LeaseTimes>,
}

struct WaitingCall {
    reply: ReplySender,
    is_last: bool,
    _place: OwnedSemaphorePermit,
}

struct LeaseTimes {
    length: Duration,
    /// When the last renewal that succeeded was sent.
    renewed: Instant,
    /// When the renewal was sent that has no answer yet. The hello counts as one.
    asked: Option<Instant>,
    error: Option<String>,
    may_ping_one_way: bool,
}

impl LeaseTimes {
    /// The next heartbeat, when so much of the lease is `left`. Never are two in a row without an answer.
    ///
    /// The one before a renewal is one-way. So the longer silence that this needs takes no time from the search for another
    /// control node.
    fn heartbeat(&self, left: Duration, was_one_way: bool) -> ToControl {
        match left.checked_sub(RENEW_BEFORE + HEARTBEAT / 2) {
            None if self.asked.is_none() => ToControl::Renew,
            Some(until_due) if self.may_ping_one_way && !was_one_way && until_due.as_secs() % 2 == 0 => {
                ToControl::OneWayPing
            }
            None | Some(_) => ToControl::Ping,
        }
    }

    fn silence_max(&self) -> Duration {
        if self.may_ping_one_way { SILENCE_MAX + HEARTBEAT } else { SILENCE_MAX }
    }
}

/// Returns `Ok` when the worker has departed.
pub(super) async fn run(shared: &Shared, url: &str, recipient: &mut impl Recipient) -> Result<(), CallError> {
    let (begun, hello) = (Instant::now(), line(&*lock(&shared.hello)));
    let client = Client::find(Some(url), Path::new(""), &shared.control_nodes.access).map_err(refusal)?;
    let (lines, mut unsent) = mpsc::channel(2 * CALLS_MAX);
    let body = stream::iter([hello]).chain(stream::poll_fn(move |context| unsent.poll_recv(context)));
    let late = |_| CallError::unavailable(format!("no answer in {} s", SILENCE_MAX.as_secs()));
    let response = timeout(SILENCE_MAX, client.converse(UPLINK, body.map(Ok))).await.map_err(late)?.map_err(refusal)?;
    let lease = Mutex::new(LeaseTimes {
        length: LEASE,
        renewed: begun,
        asked: Some(begun),
        error: None,
        may_ping_one_way: false,
    });
    let (session, (calls, called)) = (Session { shared, lines, waiting: Mutex::default(), lease }, mpsc::channel(1));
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
                    lock(&self.lease).may_ping_one_way = wants_one_way_pings;
                    lock(&self.lease).length = lease_seconds.map_or(LEASE, |it| Duration::from_secs(it.into()));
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
                    let mut lease = lock(&self.lease);
                    (lease.asked, lease.error) = (None, Some(why));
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
        let mut lease = lock(&self.lease);
        *lease = LeaseTimes { renewed: lease.asked.unwrap_or(lease.renewed), asked: None, error: None, ..*lease };
        UplinkEvent::Renewed(lease.renewed, lease.length)
    }

    async fn send_heartbeats(&self) -> CallError {
        let mut was_one_way = false;
        loop {
            // All workers beat at the same moment: a burst costs a control node and etcd far less than single wake-ups.
            sleep(HEARTBEAT - Duration::from_millis(now().0 % HEARTBEAT.as_millis() as u64)).await;
            let mut lease = lock(&self.lease);
            let left = lease.length.saturating_sub(lease.renewed.elapsed());
            if left < LEAVE_BEFORE {
                let why = lease.error.as_deref().unwrap_or("the store does not answer");
                return CallError::unavailable(format!("it cannot renew this worker's lease: {why}"));
            }
            let heartbeat = lease.heartbeat(left, was_one_way);
            was_one_way = matches!(heartbeat, ToControl::OneWayPing);
            // A full queue means that the connection is stuck, which the reader notices.
            if self.lines.try_send(line(&heartbeat)).is_ok() && matches!(heartbeat, ToControl::Renew) {
                lease.asked = Some(Instant::now());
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
    let why = failure.message.lines().next().unwrap_or_default().to_owned();
    match failure.code {
        Code::NotFound => CallError::unavailable("it is a worker, or a release without workers"),
        Code::Refused | Code::Usage => CallError::Denied(why),
        Code::Unreachable | Code::TimedOut | Code::Failed | Code::StaysDown => CallError::Unavailable(why),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first letters of the heartbeats at which so many milliseconds are left, if no renewal is answered.
    fn heartbeats(may_ping_one_way: bool, left: impl IntoIterator<Item = u64>) -> String {
        let mut lease =
            LeaseTimes { length: LEASE, renewed: Instant::now(), asked: None, error: None, may_ping_one_way };
        let mut letters = String::new();
        for left in left.into_iter().map(Duration::from_millis) {
            letters.push(line(&lease.heartbeat(left, letters.ends_with('o')))[1].into());
            lease.asked = letters.contains('r').then(Instant::now);
        }
        letters
    }

    #[test]
    fn every_other_heartbeat_is_one_way_until_the_renewal() {
        let left = (4..20).rev().map(|seconds| seconds * 1_000);
        assert_eq!(heartbeats(true, left.clone()), "popopopopoporppp");
        assert_eq!(heartbeats(false, left), "pppppppppppprppp");
    }

    #[test]
    fn a_late_timer_causes_no_two_one_way_pings_in_a_row() {
        assert_eq!(heartbeats(true, [11_170, 10_160, 9_170, 8_160]), "opop");
    }

    #[test]
    fn an_earlier_release_asks_for_no_one_way_pings() {
        let welcome = serde_json::from_str(r#"{"welcome": {"control": "c1", "etcd": null, "lease_seconds": 20}}"#);
        assert!(matches!(welcome, Ok(ToWorker::Welcome { wants_one_way_pings: false, .. })));
    }
}
