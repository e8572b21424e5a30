//! Watches, many on one stream.
//!
//! A stream is not a task: the code that sends its responses polls it. Then it reads requests of the client and updates
//! of its watches, and makes the next responses when the earlier ones have been sent. While the client does not read,
//! it makes none, and the store keeps bounded queues for the watches.
//!
//! Events count as [unread](regrow_api::access::unread) until they have been sent. If the caller has too many unread bytes,
//! a watch drops its events and reads them again when there is room, so that waiting watches hold none.

mod progress;
mod split;
mod watcher;

use std::{
    collections::{BTreeMap, VecDeque},
    future::pending,
    sync::Arc,
};

use futures_util::stream::{BoxStream, SelectAll, Stream, StreamExt, unfold};
use regrow_store::{
    Error, Revision, WatchItem, WatchRequest,
    proto::etcdserverpb::{self as pb, watch_request::RequestUnion},
};
use tokio::sync::{OwnedSemaphorePermit, TryAcquireError};
use tonic::{Request, Response, Status, Streaming, async_trait};

use super::{EtcdApi, cancel_reason, limits::STREAM_WATCHES_MAX, refusal};
use progress::Progress;
use split::split;
use watcher::{Update, WatchControl, updates};

pub(super) type WatchResult = Result<pb::WatchResponse, Status>;

/// The id in an answer that is about no watch: one that could not be created, or progress of all.
const NO_WATCH: i64 = -1;

#[async_trait]
impl pb::watch_server::Watch for EtcdApi {
    type WatchStream = BoxStream<'static, WatchResult>;

    async fn watch(
        &self,
        request: Request<Streaming<pb::WatchRequest>>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        Ok(Response::new(answers(self.clone(), request.into_inner())))
    }
}

/// The responses on one stream. Its watches end when this is dropped.
pub(super) fn answers<R>(api: EtcdApi, requests: R) -> BoxStream<'static, WatchResult>
where
    R: Stream<Item = Result<pb::WatchRequest, Status>> + Send + Unpin + 'static,
{
    let state = Some((Session::new(api), requests));
    let answers = unfold(state, async |state| {
        let (mut session, mut requests) = state?;
        let answer = session.next(&mut requests).await;
        let goes_on = answer.is_ok();
        Some((answer, goes_on.then_some((session, requests))))
    });
    answers.boxed()
}

/// One stream of a client.
struct Session {
    api: EtcdApi,
    /// The client may send further requests.
    asks: bool,
    watches: BTreeMap<i64, Running>,
    /// The updates of the watches.
    telling: SelectAll<BoxStream<'static, Update>>,
    /// Responses to send before any further request or update is read.
    ready: VecDeque<pb::WatchResponse>,
    /// Counts the events among them as unread.
    unread: Option<OwnedSemaphorePermit>,
    next: i64,
    progress: Progress,
    /// The number of the latest watch. Clients may reuse an id; a number is never reused.
    mark: u64,
}

/// A running watch. It ends when this is dropped.
struct Running {
    mark: u64,
    request: WatchRequest,
    control: Arc<WatchControl>,
    /// One revision may be split into several messages.
    fragment: bool,
    /// The client wants progress notifications from time to time.
    notify: bool,
    _room: OwnedSemaphorePermit,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.control.end();
    }
}

impl Session {
    fn new(api: EtcdApi) -> Self {
        Self {
            api,
            asks: true,
            watches: BTreeMap::new(),
            telling: SelectAll::new(),
            ready: VecDeque::new(),
            unread: None,
            next: 0,
            progress: Progress::default(),
            mark: 0,
        }
    }

    /// The next response. A client that has closed its side of the stream still gets updates, as in etcd.
    async fn next(
        &mut self,
        requests: &mut (impl Stream<Item = Result<pb::WatchRequest, Status>> + Unpin),
    ) -> WatchResult {
        loop {
            if let Some(answer) = self.ready.pop_front() {
                return Ok(answer);
            }
            self.unread = None;
            tokio::select! {
                request = requests.next(), if self.asks => match request {
                    Some(request) => self.request(request?).await,
                    None => self.asks = false,
                },
                Some(told) = self.telling.next() => self.told(told).await?,
                else => pending().await,
            }
        }
    }

    async fn request(&mut self, request: pb::WatchRequest) {
        match request.request_union {
            Some(RequestUnion::CreateRequest(request)) => self.create(request).await,
            Some(RequestUnion::CancelRequest(request)) => self.cancel(request.watch_id).await,
            Some(RequestUnion::ProgressRequest(_)) => self.ask().await,
            // As in etcd, which ignores unknown requests of newer clients.
            None => {}
        }
    }

    async fn create(&mut self, request: pb::WatchCreateRequest) {
        if let Some(reason) = self.refuses(&request) {
            return self.refuse(reason).await;
        }
        let room = match self.api.room.clone().try_acquire_owned() {
            Ok(room) if self.watches.len() < STREAM_WATCHES_MAX => room,
            _ => return self.refuse("etcdserver: too many requests").await,
        };
        let (wanted, fragment, notify) = (request.watch_id, request.fragment, request.progress_notify);
        let request: WatchRequest = request.into();
        let watch = match self.api.store.watch(request.clone()).await {
            Ok(watch) => watch,
            // As in etcd, so that clients learn from which revision on they can watch: created, and then cancelled.
            Err(error @ Error::Compacted { compacted, .. }) => {
                let id = if wanted == 0 { self.free() } else { wanted };
                self.ready.push_back(pb::WatchResponse { created: true, ..self.answer(id, compacted) });
                return self.end(id, error).await;
            }
            Err(error) => return self.refuse(&cancel_reason(error)).await,
        };
        let id = if wanted == 0 { self.free() } else { wanted };
        self.ready.push_back(pb::WatchResponse { created: true, ..self.answer(id, watch.revision()) });
        self.mark += 1;
        let control = Arc::new(WatchControl::default());
        self.telling.push(updates((id, self.mark), watch, control.clone()));
        self.watches.insert(id, Running { mark: self.mark, request, control, fragment, notify, _room: room });
    }

    /// Source of the texts: etcd's `mvcc` package.
    fn refuses(&self, request: &pb::WatchCreateRequest) -> Option<&'static str> {
        let first: &[u8] = if request.key.is_empty() { b"\0" } else { &request.key };
        let end = &request.range_end[..];
        if !end.is_empty() && end != b"\0" && first >= end {
            return Some("mvcc: watcher range is empty");
        }
        let taken = request.watch_id != 0 && self.watches.contains_key(&request.watch_id);
        (taken || request.watch_id == NO_WATCH).then_some("mvcc: duplicate watch ID provided on the WatchStream")
    }

    async fn refuse(&mut self, reason: &str) {
        let header = self.api.now().await.unwrap_or_default();
        let (created, canceled, cancel_reason) = (true, true, reason.to_owned());
        let answer =
            pb::WatchResponse { header, watch_id: NO_WATCH, created, canceled, cancel_reason, ..Default::default() };
        self.ready.push_back(answer);
    }

    fn free(&mut self) -> i64 {
        while self.watches.contains_key(&self.next) {
            self.next += 1;
        }
        self.next += 1;
        self.next - 1
    }

    /// Nothing of a watch comes after the answer to its cancellation.
    async fn cancel(&mut self, id: i64) {
        if self.watches.remove(&id).is_none() {
            return;
        }
        let header = self.api.now().await.unwrap_or_default();
        self.ready.push_back(pb::WatchResponse { header, watch_id: id, canceled: true, ..Default::default() });
        self.forget(id);
    }

    /// Asks all watches for their progress. The client gets a response when the last one has answered.
    async fn ask(&mut self) {
        if self.watches.is_empty() {
            let header = self.api.now().await.unwrap_or_default();
            self.ready.push_back(pb::WatchResponse { header, watch_id: NO_WATCH, ..Default::default() });
            return;
        }
        self.progress.begin(self.watches.keys().copied());
        self.watches.values().for_each(|running| running.control.ask());
    }

    async fn told(&mut self, told: Update) -> Result<(), Status> {
        let id = told.id;
        // The update may be from before the watch was cancelled.
        if self.watches.get(&id).is_none_or(|running| running.mark != told.mark) {
            return Ok(());
        }
        let item = self.counted(id, told.item).await;
        let running = &self.watches[&id];
        match item {
            Ok(WatchItem::Events { revision, events }) => {
                let events = events.into_iter().map(Into::into).collect();
                for (events, fragment) in split(events, running.fragment) {
                    let answer = pb::WatchResponse { events, fragment, ..self.answer(id, revision) };
                    self.ready.push_back(answer);
                }
            }
            Ok(WatchItem::Progress { revision }) => match self.progress.tell(id, revision) {
                Some(answered) => self.ready.extend(answered.map(|all| self.answer(NO_WATCH, all))),
                None if running.notify => self.ready.push_back(self.answer(id, revision)),
                None => {}
            },
            // All watches of the stream belong to the same caller. The whole stream ends, because Python's `etcd3`
            // ignores the cancellation of a watch and would wait for ever.
            Err(error @ Error::Unauthenticated { .. }) => return Err(refusal(error)),
            Err(error) => self.end(id, error).await,
        }
        Ok(())
    }

    /// The item, as soon as its events fit among the caller's unread bytes.
    async fn counted(&mut self, id: i64, item: Result<WatchItem, Error>) -> Result<WatchItem, Error> {
        let (Some(share), Ok(WatchItem::Events { events, .. })) = (&self.api.share, &item) else { return item };
        let versions = events.iter().flat_map(|event| std::iter::once(&event.kv).chain(&event.prev_kv));
        let bytes = versions.map(|kv| size_of_val(kv) + kv.key.len() + kv.value.len()).sum();
        let waiting = match share.unread.try_count(bytes) {
            Ok(counted) => {
                self.unread = counted;
                return item;
            }
            Err(TryAcquireError::NoPermits | TryAcquireError::Closed) => share.unread.count(bytes),
        };
        let running = self.watches.get_mut(&id).expect("the watch runs");
        let request = running.request.clone().from(events[0].kv.mod_revision);
        drop(item);
        running.control.end();
        // The stream of the ended watch goes when it is polled. It must not report under the new number.
        self.mark += 1;
        (running.mark, running.control) = (self.mark, Arc::default());
        self.unread = waiting.await;
        let mut watch = self.api.store.watch(request).await?;
        let item = watch.next().await.expect("a watch ends only after an error");
        if self.progress.awaits(id) {
            running.control.ask();
        }
        self.telling.push(updates((id, self.mark), watch, running.control.clone()));
        item
    }

    /// A watch ended by itself.
    async fn end(&mut self, id: i64, error: Error) {
        let compacted = if let Error::Compacted { compacted, .. } = error { compacted } else { Revision(0) };
        let header = self.api.now().await.unwrap_or_default();
        self.ready.push_back(pb::WatchResponse {
            header,
            watch_id: id,
            canceled: true,
            compact_revision: compacted.0,
            cancel_reason: cancel_reason(error),
            ..Default::default()
        });
        self.watches.remove(&id);
        self.forget(id);
    }

    /// Progress no longer waits for a watch that has ended.
    fn forget(&mut self, id: i64) {
        let answered = self.progress.forget(id);
        self.ready.extend(answered.map(|all| self.answer(NO_WATCH, all)));
    }

    fn answer(&self, id: i64, revision: Revision) -> pb::WatchResponse {
        pb::WatchResponse { header: self.api.header(revision), watch_id: id, ..Default::default() }
    }
}
