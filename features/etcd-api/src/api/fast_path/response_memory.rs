//! Bounds the memory of responses that wait for their client to read them.
//!
//! A response is complete before it is sent, and a slow client may leave it waiting. So a call reserves memory for its
//! response before it begins, and waits while earlier responses of its connection take up too much. Responses about
//! single keys have a limit of their own, so that they do not wait behind responses about many keys.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use bytes::Bytes;
use regrow_store::{
    limits::REQUEST_BYTES_MAX,
    proto::etcdserverpb::{self as pb, request_op::Request as Op},
};
use tokio::sync::{Mutex, Notify};
use tonic::Status;

use crate::api::limits::{CONNECTION_RESPONSE_BYTES_MAX, RESPONSE_BYTES_MAX};

/// Bytes reserved for a response about many keys, whose size is not known yet. A connection makes four of them at once.
const MANY_BYTES: usize = CONNECTION_RESPONSE_BYTES_MAX / 4;

/// Smaller responses are not counted.
const SMALL_BYTES: usize = 4 * 1024;

/// The responses of one connection.
#[derive(Default)]
pub(crate) struct ResponseMemory {
    single_keys: Arc<Budget>,
    many_keys: Arc<Budget>,
}

/// Bytes that responses may take up. Calls that wait for some are served in their order.
#[derive(Default)]
struct Budget {
    /// Bytes reserved for responses, or taken up by them.
    used: AtomicUsize,
    queue: Mutex<()>,
    freed: Notify,
}

/// Memory reserved for one response, until this is dropped.
pub(super) struct Reservation {
    budget: Arc<Budget>,
    /// Bytes used by the responses of all connections.
    all: Arc<AtomicUsize>,
    bytes: usize,
}

impl ResponseMemory {
    /// Waits until there is memory for a response of up to `bytes`. `None`: it needs none. `all`: bytes used by all
    /// connections.
    ///
    /// Errors: the other connections use all memory, and no response of this one could free any.
    pub(super) async fn reserve(&self, bytes: usize, all: &Arc<AtomicUsize>) -> Result<Option<Reservation>, Status> {
        if bytes == 0 {
            return Ok(None);
        }
        let is_single = bytes <= REQUEST_BYTES_MAX;
        let budget = if is_single { &self.single_keys } else { &self.many_keys };
        let bytes = bytes.min(MANY_BYTES);
        let _turn = budget.queue.lock().await;
        loop {
            let here = budget.used.load(Ordering::Acquire);
            let fits_all = all.load(Ordering::Acquire) + bytes <= RESPONSE_BYTES_MAX;
            if here == 0 && !fits_all && !is_single {
                return Err(Status::resource_exhausted("etcdserver: too many requests"));
            }
            if here == 0 || (fits_all && here + bytes <= CONNECTION_RESPONSE_BYTES_MAX) {
                let mut reserved = Reservation { budget: budget.clone(), all: all.clone(), bytes: 0 };
                reserved.set(bytes);
                return Ok(Some(reserved));
            }
            budget.freed.notified().await;
        }
    }
}

impl Reservation {
    fn set(&mut self, bytes: usize) {
        // The new bytes are added before the old ones are subtracted, so that neither sum is ever too low.
        self.budget.used.fetch_add(bytes, Ordering::AcqRel);
        self.all.fetch_add(bytes, Ordering::AcqRel);
        self.budget.used.fetch_sub(self.bytes, Ordering::AcqRel);
        self.all.fetch_sub(self.bytes, Ordering::AcqRel);
        self.bytes = bytes;
        self.budget.freed.notify_one();
    }

    /// The response, which keeps its memory reserved until its last byte has been sent.
    pub(super) fn hold(mut self, response: Bytes) -> Bytes {
        if response.len() <= SMALL_BYTES {
            return response;
        }
        self.set(response.len());
        Bytes::from_owner(Held(response, self))
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.set(0);
    }
}

struct Held(Bytes, #[expect(dead_code, reason = "held as long as the response")] Reservation);

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

/// Most bytes of the response to a range.
pub(super) fn of_range(request: &pb::RangeRequest) -> usize {
    if request.count_only { 0 } else { of_keys(&request.range_end) }
}

/// Most bytes of the response to a put.
pub(super) fn of_put(request: &pb::PutRequest) -> usize {
    if request.prev_kv { REQUEST_BYTES_MAX } else { 0 }
}

/// Most bytes of the response to a deletion.
pub(super) fn of_delete(request: &pb::DeleteRangeRequest) -> usize {
    if request.prev_kv { of_keys(&request.range_end) } else { 0 }
}

/// Most bytes of the response to a transaction. The decoder bounds the depth of the recursion.
pub(super) fn of_txn(request: &pb::TxnRequest) -> usize {
    let of_op = |op: &pb::RequestOp| match &op.request {
        Some(Op::RequestRange(range)) => of_range(range),
        Some(Op::RequestPut(put)) => of_put(put),
        Some(Op::RequestDeleteRange(delete)) => of_delete(delete),
        Some(Op::RequestTxn(txn)) => of_txn(txn),
        None => 0,
    };
    let of_branch =
        |ops: &[pb::RequestOp]| ops.iter().map(of_op).fold(0, |sum: usize, bytes| sum.saturating_add(bytes));
    of_branch(&request.success).max(of_branch(&request.failure))
}

fn of_keys(range_end: &[u8]) -> usize {
    if range_end.is_empty() { REQUEST_BYTES_MAX } else { MANY_BYTES }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    fn reserve(
        memory: &ResponseMemory,
        bytes: usize,
        all: &Arc<AtomicUsize>,
    ) -> Option<Result<Option<Reservation>, tonic::Code>> {
        let reserved = memory.reserve(bytes, all).now_or_never()?;
        Some(reserved.map_err(|status| status.code()))
    }

    /// Calls begin while there is memory; the next one waits until the last byte of a response has been sent.
    #[test]
    fn calls_wait_for_memory() {
        let (memory, all) = (ResponseMemory::default(), Arc::default());
        let mut reserved: Vec<Reservation> = Vec::new();
        while let Some(Ok(Some(one))) = reserve(&memory, usize::MAX, &all) {
            reserved.push(one);
        }
        assert_eq!((reserved.len(), all.load(Ordering::Relaxed)), (4, CONNECTION_RESPONSE_BYTES_MAX));
        assert!(reserve(&memory, 1, &all).is_some(), "a single key need not wait");
        let mut answer = reserved.pop().expect("four").hold(Bytes::from(vec![1; MANY_BYTES + 1]));
        reserved.clear();
        assert_eq!(all.load(Ordering::Relaxed), MANY_BYTES + 1);
        let rest = answer.split_off(MANY_BYTES);
        drop(answer);
        assert_eq!(all.load(Ordering::Relaxed), MANY_BYTES + 1, "one byte keeps all");
        drop(rest);
        assert_eq!(all.load(Ordering::Relaxed), 0);
        let small = reserve(&memory, usize::MAX, &all).expect("memory").expect("memory").expect("memory");
        drop(small.hold(Bytes::from_static(b"small")));
        assert_eq!(all.load(Ordering::Relaxed), 0);
    }

    /// Calls that wait go on in their order when there is memory again.
    #[tokio::test]
    async fn waiting_calls_go_on() {
        let (memory, all) = (ResponseMemory::default(), Arc::default());
        let large = memory.reserve(MANY_BYTES, &all).await.expect("memory").expect("memory");
        let large = large.hold(Bytes::from(vec![1; CONNECTION_RESPONSE_BYTES_MAX]));
        let waiting = async {
            let (one, other) = tokio::join!(memory.reserve(MANY_BYTES, &all), memory.reserve(MANY_BYTES, &all));
            (one.is_ok(), other.is_ok())
        };
        let freeing = async { drop(large) };
        assert_eq!(tokio::join!(waiting, freeing).0, (true, true));
    }

    /// When other connections use all memory, calls about many keys are refused and calls about a single key are not.
    #[test]
    fn other_connections_use_all_memory() {
        let all = Arc::new(AtomicUsize::new(RESPONSE_BYTES_MAX));
        let memory = ResponseMemory::default();
        assert!(matches!(reserve(&memory, usize::MAX, &all), Some(Err(tonic::Code::ResourceExhausted))));
        assert!(matches!(reserve(&memory, 1, &all), Some(Ok(Some(_)))));
        assert!(matches!(reserve(&memory, 0, &all), Some(Ok(None))));
    }
}
