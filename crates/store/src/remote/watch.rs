//! A watch that outlives its connections.

use std::time::Duration;

use futures_util::stream::poll_fn;
use tokio::{
    sync::mpsc,
    time::{Instant, sleep, timeout},
};
use tonic::{Request, Status, Streaming, metadata::MetadataValue};

use super::{Remote, endpoints::may_be_elsewhere};
use crate::{
    BoxFuture, Error, Event, EventKind, KeyValue, RangeRequest, Result, Revision, Store, Watch, WatchItem,
    WatchRequest, WatchSource,
    proto::{
        self, RequestInfo,
        etcdserverpb::{
            self as pb, WatchCreateRequest, WatchProgressRequest, watch_client::WatchClient,
            watch_request::RequestUnion,
        },
    },
};

/// How long a server may take to confirm a watch.
const CREATE_TIMEOUT: Duration = Duration::from_secs(10);

/// How often in a row a stream may fail, all endpoints together and per endpoint, before the watch ends with
/// `Unavailable`: with the pauses, about a minute. Whoever reads it resumes it at the same revision.
const FAILURES_MAX: u32 = 60;

/// The longest pause between two attempts; it begins at a tenth and grows by that.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// A stream that stood so long has not failed in a row.
const STEADY: Duration = Duration::from_secs(10);

/// Requests that wait to be sent on one stream: its creation, and one for progress.
const REQUESTS_MAX: usize = 2;

/// Begins a watch, behind a linearizable read: a member that lags behind must not tell old events as new ones.
pub(super) async fn watch(remote: &Remote, request: WatchRequest) -> Result<Watch> {
    let key = if request.key.is_empty() { "\0".into() } else { request.key.clone() };
    let now = remote.now_by(key.clone()).await?;
    let next = if request.start_revision.0 <= 0 { now.next() } else { request.start_revision };
    let request = WatchRequest { key, ..request };
    let (remote, live, seen) = (remote.clone(), None, None);
    let mut source = RemoteWatch { remote, request, next, seen, live, asked: false, failures: 0, lost: false };
    source.connect().await?;
    Ok(Watch::new(now, Box::new(source)))
}

/// The oldest revision that can be read. The interface tells it only to a watch that begins before.
pub(super) async fn oldest(remote: &Remote) -> Result<Revision> {
    // Only where something was compacted does the watch say anything: else it would be waited for in vain.
    let first = RangeRequest { revision: Revision(1), ..RangeRequest::key("\0") };
    match remote.read(first).await {
        Err(Error::Compacted { .. }) => {}
        answer => return answer.map(|_| Revision(1)),
    }
    let request = WatchRequest::key("\0").from(Revision(1));
    let mut watch = watch(remote, request).await?;
    match timeout(CREATE_TIMEOUT, watch.next()).await {
        Ok(Some(Err(Error::Compacted { compacted, .. }))) => Ok(compacted),
        Ok(Some(Err(error))) => Err(error),
        // Nothing below 1 can be compacted, and 1 is what every store begins with.
        Ok(_) | Err(_) => Ok(Revision(1)),
    }
}

struct RemoteWatch {
    remote: Remote,
    request: WatchRequest,
    /// The first revision that has not been delivered.
    next: Revision,
    /// The last put that was delivered: the store must know of it when it is there again.
    seen: Option<KeyValue>,
    live: Option<Live>,
    /// Progress was asked for and not told yet.
    asked: bool,
    failures: u32,
    /// There was a stream before, and the store may be another one since.
    lost: bool,
}

/// A stream to one endpoint with one watch on it.
struct Live {
    at: usize,
    since: Instant,
    requests: mpsc::Sender<pb::WatchRequest>,
    answers: Streaming<pb::WatchResponse>,
}

impl RemoteWatch {
    async fn item(&mut self) -> Result<WatchItem> {
        loop {
            self.connect().await?;
            let Some(live) = &mut self.live else { continue };
            // A member that has lost its power says nothing. A keep-alive notices that long before the connection's ping.
            let message = tokio::select! {
                biased;
                message = live.answers.message() => message,
                () = self.remote.0.replaced(live.at) => Err(Status::unavailable("another endpoint answers instead")),
            };
            let failed = match message {
                Ok(Some(answer)) => match self.take(answer)? {
                    Some(item) => return Ok(item),
                    None => continue,
                },
                Ok(None) => Status::unavailable("the stream ended"),
                Err(status) => status,
            };
            self.fail(&failed)?;
        }
    }

    /// Sees to it that there is a stream. May be dropped and called again.
    async fn connect(&mut self) -> Result<()> {
        while self.live.is_none() {
            if self.failures > 0 {
                sleep((PAUSE_MAX / 10 * self.failures).min(PAUSE_MAX)).await;
            }
            match self.open().await {
                Ok(live) => {
                    if self.lost {
                        match self.has_gone_back().await {
                            Ok(None) => self.lost = false,
                            Ok(Some(current)) => {
                                return Err(Error::Compacted { requested: self.next, compacted: current });
                            }
                            Err(error) => {
                                let status = Status::unavailable(error.to_string());
                                self.count(live.at, &status)?;
                                continue;
                            }
                        }
                    }
                    self.live = Some(live);
                    if self.asked {
                        self.ask();
                    }
                }
                Err((at, status)) => {
                    self.count(at, &status)?;
                }
            }
        }
        Ok(())
    }

    /// Whether the store has another past than the one that was delivered, as one that was restored from a copy has: going
    /// on at the same revision would then leave out all that it has done since the copy. Then where it is now.
    async fn has_gone_back(&self) -> Result<Option<Revision>> {
        let last = Revision(self.next.0 - 1);
        let anything = RangeRequest { count_only: true, revision: last, ..RangeRequest::key(self.request.key.clone()) };
        match self.remote.range(anything).await {
            Ok(_) | Err(Error::Compacted { .. }) => {}
            Err(Error::FutureRevision { current, .. }) => return Ok(Some(current)),
            Err(error) => return Err(error),
        }
        let Some(seen) = &self.seen else { return Ok(None) };
        let request = RangeRequest { revision: seen.mod_revision, ..RangeRequest::key(seen.key.clone()) };
        match self.remote.range(request).await {
            Ok(found) => Ok((found.kvs.first() != Some(seen)).then_some(found.revision)),
            // It cannot be asked any more, and the watch is told by itself where that matters.
            Err(Error::Compacted { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    async fn open(&self) -> std::result::Result<Live, (usize, Status)> {
        let (at, channel) = self.remote.0.current();
        let (requests, mut receiver) = mpsc::channel(REQUESTS_MAX);
        let create = WatchCreateRequest { start_revision: self.next.0, ..self.request.clone().into() };
        // There is room for it: nothing else was sent.
        let _ = requests.try_send(pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) });
        let mut request = Request::new(poll_fn(move |context| receiver.poll_recv(context)));
        // A member cut off from its leader ends the stream rather than to keep silent.
        request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
        let mut client = WatchClient::new(channel).max_decoding_message_size(super::RESPONSE_BYTES_MAX);
        let created = async {
            let mut answers = client.watch(request).await?.into_inner();
            match answers.message().await? {
                Some(answer) if answer.created && !answer.canceled => {
                    if let Err(error) = self.remote.0.same_cluster(answer.header.as_ref()) {
                        return Err(Status::failed_precondition(error.to_string()));
                    }
                    Ok(answers)
                }
                Some(answer) => Err(Status::failed_precondition(answer.cancel_reason)),
                None => Err(Status::unavailable("the stream ended")),
            }
        };
        match timeout(CREATE_TIMEOUT, created).await {
            Ok(Ok(answers)) => Ok(Live { at, since: Instant::now(), requests, answers }),
            Ok(Err(status)) => Err((at, status)),
            Err(_) => Err((at, Status::deadline_exceeded("the watch was not confirmed"))),
        }
    }

    /// The stream failed: what it has not delivered the next one will.
    fn fail(&mut self, status: &Status) -> Result<()> {
        let Some(live) = self.live.take() else { return Ok(()) };
        self.lost = true;
        if live.since.elapsed() >= STEADY {
            self.failures = 0;
        }
        self.count(live.at, status)
    }

    fn count(&mut self, at: usize, status: &Status) -> Result<()> {
        if let Some(refused) = refused(status) {
            return Err(refused);
        }
        self.failures += 1;
        self.remote.0.leave(at, status.message());
        let most = FAILURES_MAX.saturating_mul(u32::try_from(self.remote.0.len()).unwrap_or(u32::MAX));
        if may_be_elsewhere(status) && self.failures < most {
            return Ok(());
        }
        // Whoever asks again gets as many attempts again.
        self.failures = 0;
        Err(Error::Unavailable { reason: format!("watch: {:?}: {}", status.code(), status.message()) })
    }

    fn take(&mut self, answer: pb::WatchResponse) -> Result<Option<WatchItem>> {
        let revision = super::revision(answer.header);
        if answer.canceled {
            self.live = None;
            return Err(match answer.compact_revision {
                0 => refused(&Status::cancelled(&answer.cancel_reason))
                    .unwrap_or_else(|| Error::Unavailable { reason: format!("watch: {}", answer.cancel_reason) }),
                compacted => Error::Compacted { requested: self.next, compacted: Revision(compacted) },
            });
        }
        if !answer.events.is_empty() {
            let events: Vec<Event> = answer.events.into_iter().map(Event::from).collect();
            return Ok(self.deliver(revision, events));
        }
        if answer.watch_id >= 0 {
            // Progress of this very watch comes in order with its events.
            self.next = self.next.max(revision.next());
            return Ok(Some(WatchItem::Progress { revision }));
        }
        Ok(std::mem::take(&mut self.asked).then_some(WatchItem::Progress { revision }))
    }

    fn deliver(&mut self, revision: Revision, events: Vec<Event>) -> Option<WatchItem> {
        let new: Vec<Event> = events.into_iter().filter(|event| event.kv.mod_revision >= self.next).collect();
        self.next = new.last()?.kv.mod_revision.next();
        let put = new.iter().rev().find(|event| event.kind == EventKind::Put);
        self.seen = put.map(|event| event.kv.clone()).or(self.seen.take());
        self.failures = 0;
        Some(WatchItem::Events { revision, events: new })
    }

    fn ask(&mut self) {
        if let Some(live) = &self.live {
            // If there is no room, the same question is waiting already.
            let request = RequestUnion::ProgressRequest(WatchProgressRequest {});
            let _ = live.requests.try_send(pb::WatchRequest { request_union: Some(request) });
        }
    }
}

/// Whether a watch ended because of who asks: no other endpoint will answer better.
fn refused(status: &Status) -> Option<Error> {
    // A watch that is cancelled is told the text of the status, with its code before it.
    let text = status.message().rsplit_once(" desc = ").map_or(status.message(), |(_, text)| text);
    let error = proto::error(&Status::new(status.code(), text), RequestInfo::default());
    matches!(error, Error::Denied { .. } | Error::Anonymous { .. } | Error::Unauthenticated { .. }).then_some(error)
}

impl WatchSource for RemoteWatch {
    fn next(&mut self) -> BoxFuture<'_, Result<WatchItem>> {
        Box::pin(self.item())
    }

    fn request_progress(&mut self) {
        self.asked = true;
        self.ask();
    }
}
