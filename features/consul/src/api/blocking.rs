//! Blocking queries: a request with `index` waits until its answer is newer than that, or `wait` is over.

use super::call::Call;
use super::error::{Error, Result};
use crate::registrations::fields::duration;
use axum::body::Bytes;
use regrow_model::Revision;
use regrow_scheduler::registry::Catalog;
use regrow_store::{KeyRange, Op, OpResponse, RangeRequest, Store, TxnRequest, WatchItem, WatchRequest};
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// Consul's default and limit of `wait`.
const WAIT: Duration = Duration::from_secs(300);
const WAIT_MAX: Duration = Duration::from_secs(600);

/// An index beyond the store's revision is from another store. Its client gets the current one after this pause, which
/// keeps a client that never lowers its index from spinning.
const FOREIGN_INDEX_PAUSE: Duration = Duration::from_secs(1);

/// Woken queries that are ready to run at a time.
pub(super) const WAKING_MAX: usize = 16;

/// Bytes of rendered answers that are kept.
const CACHE_BYTES_MAX: usize = 16 << 20;

impl Call {
    /// The index that the client has; `None`: it does not want to wait.
    pub(super) fn known_index(&self) -> Result<Option<u64>> {
        Ok(self.get("index").map(|_| self.number("index")).transpose()?.flatten().filter(|index| *index > 0))
    }

    /// Waits for `change` as long as the client wants, and its credentials last. `None`: the time is over.
    pub(super) async fn wait<T>(&self, change: impl Future<Output = T>) -> Result<Option<T>> {
        let wait = self.get("wait").map(|text| duration(text).ok_or_else(|| Error::bad("`wait` must be a duration")));
        let wait = wait.transpose()?.filter(|wait| !wait.is_zero()).unwrap_or(WAIT).min(WAIT_MAX);
        let changed = async {
            tokio::select! {
                changed = tokio::time::timeout(wait, change) => Ok(changed.ok()),
                why = self.context.caller().ended() => Err(why),
            }
        };
        let changed = match &self.share {
            Some(share) => share.released(changed).await?,
            None => changed.await?,
        };
        // Thousands wake at once. They go on a few at a time, so that the agent's heartbeat does not queue behind them.
        let _turn = self.consul.waking.acquire().await;
        tokio::task::yield_now().await;
        Ok(changed)
    }

    /// The catalog to answer from, and the index of the answer. `changed`: when the part that is asked for changed.
    pub(super) async fn block(&self, changed: impl Fn(&Catalog) -> Revision) -> Result<(u64, Arc<Catalog>)> {
        self.block_unless(changed, |_, _| false).await
    }

    /// The same for an answer that shows only some of that part. `is_same`: whether two catalogs give the same answer.
    pub(super) async fn block_unless(
        &self,
        changed: impl Fn(&Catalog) -> Revision,
        is_same: impl Fn(&Catalog, &Catalog) -> bool,
    ) -> Result<(u64, Arc<Catalog>)> {
        let index = |catalog: &Catalog| changed(catalog).0.unsigned_abs();
        let registry = &self.consul.registry;
        // Another agent may have given the same state a higher index.
        let mut floor = self.known_index()?;
        if let Some(known) = floor {
            let change = async {
                let is_ahead = known > self.catalog().index.0.unsigned_abs();
                if is_ahead && registry.catch_up().await.is_ok_and(|store| known > store.0.unsigned_abs()) {
                    floor = None;
                    return tokio::time::sleep(FOREIGN_INDEX_PAUSE).await;
                }
                let mut catalogs = registry.catalogs();
                let mut seen = catalogs.borrow_and_update().clone();
                let mut is_new = index(&seen) > known;
                while !is_new && catalogs.changed().await.is_ok() {
                    let next = catalogs.borrow_and_update().clone();
                    is_new = index(&next) > index(&seen).max(known) && !is_same(&seen, &next);
                    seen = next;
                }
            };
            self.wait(change).await?;
        }
        if self.has("consistent") {
            registry.catch_up().await?;
        }
        let catalog = self.catalog();
        Ok((index(&catalog).max(floor.unwrap_or(0)), catalog))
    }

    /// Waits for a change of keys. Returns the client's index if there was none.
    pub(super) async fn block_on_keys(&self, ranges: &[RangeRequest]) -> Result<Option<u64>> {
        let Some(known) = self.known_index()? else { return Ok(None) };
        let since = regrow_store::Revision(i64::try_from(known).unwrap_or(i64::MAX));
        let changed = self.wait(keys_changed(&*self.consul.store, ranges, since)).await?.transpose()?;
        Ok(changed.is_none().then_some(known))
    }
}

/// Returns when keys in these ordered ranges have changed after `since`, or may have.
async fn keys_changed(store: &dyn Store, ranges: &[RangeRequest], since: regrow_store::Revision) -> Result<()> {
    let (Some(first), Some(last)) = (ranges.first(), ranges.last()) else { return Ok(()) };
    let (revision, found) = read(store, ranges.iter().map(|it| RangeRequest { keys_only: true, ..it.clone() })).await?;
    if since > revision {
        tokio::time::sleep(FOREIGN_INDEX_PAUSE).await;
        return Ok(());
    }
    for (range, found) in ranges.iter().zip(found) {
        if found.iter().any(|kv| kv.mod_revision > since) {
            return Ok(());
        }
        // A deleted key leaves no trace, except that there are fewer. A single key that exists was not deleted, and its
        // index may be long compacted.
        if found.is_empty() || !range.range_end.is_empty() {
            let before = store.range(RangeRequest { revision: since, count_only: true, ..range.clone() }).await;
            if !before.is_ok_and(|before| usize::try_from(before.count) == Ok(found.len())) {
                return Ok(());
            }
        }
    }
    let all = WatchRequest { range_end: last.range_end.clone(), ..WatchRequest::key(first.key.clone()) };
    let mut watch = store.watch(all.from(revision.next())).await?;
    let ranges: Vec<KeyRange> = ranges.iter().map(RangeRequest::range).collect();
    while let Some(Ok(item)) = watch.next().await {
        if let WatchItem::Events { events, .. } = item
            && events.iter().any(|event| ranges.iter().any(|range| range.contains(&event.kv.key)))
        {
            break;
        }
    }
    Ok(())
}

/// Reads several ranges at one revision.
pub(super) async fn read(
    store: &dyn Store,
    ranges: impl IntoIterator<Item = RangeRequest>,
) -> Result<(regrow_store::Revision, Vec<Vec<regrow_store::KeyValue>>)> {
    let success = ranges.into_iter().map(Op::Range).collect();
    let answer = store.txn(TxnRequest { compare: Vec::new(), success, failure: Vec::new() }).await?;
    let found = answer.responses.into_iter().map(|response| match response {
        OpResponse::Range(range) => range.kvs,
        OpResponse::Put(_) | OpResponse::DeleteRange(_) | OpResponse::Txn(_) => Vec::new(),
    });
    Ok((answer.revision, found.collect()))
}

/// The answers that were rendered from one catalog, so that a thousand watchers of a service cost one rendering.
#[derive(Default)]
pub(super) struct ResponseCache(Mutex<Rendered>);

#[derive(Default)]
struct Rendered {
    catalog: Arc<Catalog>,
    by_question: HashMap<String, Bytes>,
    bytes: usize,
}

impl ResponseCache {
    /// The body for a call to `route`, rendered only if no equal call was answered from this catalog.
    pub(super) fn get(
        &self,
        route: &str,
        call: &Call,
        catalog: &Arc<Catalog>,
        render: impl FnOnce() -> Result<Bytes>,
    ) -> Result<Bytes> {
        if call.is_for_some_services() {
            return render();
        }
        let parameters = call.parameters.iter().filter(|(key, _)| !matches!(key.as_str(), "index" | "wait" | "token"));
        let question = format!("{route} {} {:?} {:?}", call.shows_output, call.subject, Vec::from_iter(parameters));
        let lock = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let known = Some(lock()).filter(|rendered| Arc::ptr_eq(&rendered.catalog, catalog));
        if let Some(body) = known.and_then(|rendered| rendered.by_question.get(&question).cloned()) {
            return Ok(body);
        }
        let body = render()?;
        let mut rendered = lock();
        if !Arc::ptr_eq(&rendered.catalog, catalog) || rendered.bytes > CACHE_BYTES_MAX {
            *rendered = Rendered { catalog: catalog.clone(), ..Rendered::default() };
        }
        rendered.bytes += question.len() + body.len();
        rendered.by_question.insert(question, body.clone());
        Ok(body)
    }
}
