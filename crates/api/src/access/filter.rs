//! Reads that leave out keys which the reader may not see, and that end with the reader's credentials.

use std::sync::Arc;

use bytes::Bytes;
use regrow_control::access::Visibility;
use regrow_store::{
    BoxFuture, Error, Op, OpResponse, RangeRequest, RangeResponse, Result, Snapshot, SnapshotPart, SnapshotSource,
    SortOrder, SortTarget, Store, TxnRequest, Watch, WatchItem, WatchSource, prefix_end,
};

use super::Caller;

/// A range without the keys that begin with `hidden`. The keys before and after them are read at one revision.
pub(super) async fn range(store: &dyn Store, request: RangeRequest, hidden: &'static str) -> Result<RangeResponse> {
    let before = RangeRequest { range_end: Bytes::from_static(hidden.as_bytes()), ..request.clone() };
    let behind = RangeRequest { key: prefix_end(hidden.as_bytes()), ..request.clone() };
    let mut ops = Vec::new();
    if before.key < before.range_end {
        ops.push(Op::Range(before));
    }
    if behind.range_end == "\0" || behind.key < behind.range_end {
        ops.push(Op::Range(behind));
    }
    let answer = store.txn(TxnRequest { success: ops, ..TxnRequest::default() }).await?;
    let mut whole = RangeResponse { revision: answer.revision, ..RangeResponse::default() };
    for response in answer.responses {
        if let OpResponse::Range(part) = response {
            whole.kvs.extend(part.kvs);
            whole.count += part.count;
            whole.more |= part.more;
        }
    }
    sort(&mut whole, &request);
    if let Ok(limit) = usize::try_from(request.limit)
        && limit > 0
        && whole.kvs.len() > limit
    {
        whole.kvs.truncate(limit);
        whole.more = true;
    }
    Ok(whole)
}

/// Both parts are sorted; their sum has to be sorted too.
fn sort(whole: &mut RangeResponse, request: &RangeRequest) {
    let kvs = &mut whole.kvs;
    match request.sort_target {
        SortTarget::Key => kvs.sort_by(|a, b| a.key.cmp(&b.key)),
        SortTarget::Version => kvs.sort_by_key(|kv| kv.version),
        SortTarget::Create => kvs.sort_by_key(|kv| kv.create_revision),
        SortTarget::Mod => kvs.sort_by_key(|kv| kv.mod_revision),
        SortTarget::Value => kvs.sort_by(|a, b| a.value.cmp(&b.value)),
    }
    if request.sort_order == SortOrder::Descend {
        kvs.reverse();
    }
}

/// A watch without the keys that the reader may not see. It ends with the reader's credentials.
pub(super) fn watch(watch: Watch, reader: Arc<Caller>, sight: Visibility) -> Watch {
    let revision = watch.revision();
    Watch::new(revision, Box::new(Filtered { watch, reader, sight }))
}

/// A snapshot that ends with the reader's credentials.
pub(super) fn snapshot(snapshot: Snapshot, reader: Arc<Caller>) -> Snapshot {
    Snapshot::new(snapshot.revision(), Box::new(Copied { snapshot, reader }))
}

struct Copied {
    snapshot: Snapshot,
    reader: Arc<Caller>,
}

impl SnapshotSource for Copied {
    fn next(&mut self) -> BoxFuture<'_, Result<Option<SnapshotPart>>> {
        Box::pin(async move {
            self.reader.check_valid()?;
            self.snapshot.next().await.transpose()
        })
    }
}

struct Filtered {
    watch: Watch,
    reader: Arc<Caller>,
    sight: Visibility,
}

impl WatchSource for Filtered {
    fn next(&mut self) -> BoxFuture<'_, Result<WatchItem>> {
        Box::pin(async move {
            loop {
                let item = tokio::select! {
                    biased;
                    why = self.reader.ended() => return Err(why.into()),
                    item = self.watch.next() => item.unwrap_or(Err(Error::Closed))?,
                };
                match (item, self.sight.hidden()) {
                    (WatchItem::Events { revision, mut events }, Some(hidden)) => {
                        events.retain(|event| !event.kv.key.starts_with(hidden.as_bytes()));
                        if !events.is_empty() {
                            return Ok(WatchItem::Events { revision, events });
                        }
                    }
                    (item, _) => return Ok(item),
                }
            }
        })
    }

    fn request_progress(&mut self) {
        self.watch.request_progress();
    }
}
