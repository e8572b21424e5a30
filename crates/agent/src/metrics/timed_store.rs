//! A store that measures how long this agent waits for it.

use regrow_control::metrics::{MetricKind, Page};
use regrow_store::{
    BoxFuture, CompactRequest, CompactResponse, DeleteRangeRequest, DeleteRangeResponse, Error, HashRequest,
    HashResponse, LeaseGrantRequest, LeaseGrantResponse, LeaseId, LeaseKeepAliveResponse, LeaseRevokeResponse,
    LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, LeasesResponse, PutRequest, PutResponse, RangeRequest,
    RangeResponse, Result, Snapshot, Status, Store, TxnRequest, TxnResponse, Watch, WatchRequest,
};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Upper bounds of the buckets, in milliseconds: from a store in this process to an election of etcd.
const BOUNDS_MS: [u64; 7] = [1, 5, 20, 100, 500, 2_000, 10_000];

/// Sorts of requests.
#[derive(Clone, Copy, Debug)]
enum Sort {
    Read,
    Write,
    Lease,
}

impl Sort {
    const ALL: [Sort; 3] = [Sort::Read, Sort::Write, Sort::Lease];

    fn as_str(self) -> &'static str {
        match self {
            Sort::Read => "read",
            Sort::Write => "write",
            Sort::Lease => "lease",
        }
    }
}

/// Requests of one sort.
#[derive(Debug, Default)]
struct Times {
    /// By the first bound that is not below their time.
    buckets: [AtomicU64; BOUNDS_MS.len()],
    longer: AtomicU64,
    total_us: AtomicU64,
    failed: AtomicU64,
}

impl Times {
    fn add(&self, time: Duration) {
        let bound = BOUNDS_MS.iter().position(|bound| time <= Duration::from_millis(*bound));
        bound.map_or(&self.longer, |bound| &self.buckets[bound]).fetch_add(1, Ordering::Relaxed);
        self.total_us.fetch_add(u64::try_from(time.as_micros()).unwrap_or(u64::MAX), Ordering::Relaxed);
    }
}

/// A store with the times of its requests.
pub(crate) struct TimedStore {
    store: Arc<dyn Store>,
    times: [Times; Sort::ALL.len()],
}

/// Measures a request until it is answered or given up.
struct Timer<'a>(&'a Times, Instant);

impl Drop for Timer<'_> {
    fn drop(&mut self) {
        self.0.add(self.1.elapsed());
    }
}

impl TimedStore {
    pub(crate) fn new(store: Arc<dyn Store>) -> TimedStore {
        TimedStore { store, times: Default::default() }
    }

    fn timed<'a, T: Send + 'a>(&'a self, sort: Sort, answer: BoxFuture<'a, Result<T>>) -> BoxFuture<'a, Result<T>> {
        let times = &self.times[sort as usize];
        Box::pin(async move {
            let _timer = Timer(times, Instant::now());
            let answer = answer.await;
            if answer.as_ref().is_err_and(is_failure) {
                times.failed.fetch_add(1, Ordering::Relaxed);
            }
            answer
        })
    }

    /// Writes what was measured.
    pub(super) fn write(&self, page: &mut Page) {
        let help = "Time that this agent waited for responses of the store, by sort of request.";
        let mut metric = page.metric("regrow_store_request_duration_seconds", MetricKind::Histogram, help);
        for sort in Sort::ALL {
            let times = &self.times[sort as usize];
            let read = |count: &AtomicU64| count.load(Ordering::Relaxed);
            let buckets: Vec<(f64, u64)> =
                BOUNDS_MS.iter().zip(&times.buckets).map(|(bound, count)| (*bound as f64 / 1e3, read(count))).collect();
            let count = buckets.iter().map(|(_, count)| count).sum::<u64>() + read(&times.longer);
            metric.histogram(&[("request", sort.as_str())], &buckets, count, read(&times.total_us) as f64 / 1e6);
        }
        let help = "Requests of this agent that the store did not carry out, by sort of request.";
        let mut metric = page.metric("regrow_store_request_failures_total", MetricKind::Counter, help);
        for sort in Sort::ALL {
            let failed = self.times[sort as usize].failed.load(Ordering::Relaxed);
            metric.add(&[("request", sort.as_str())], failed as f64);
        }
    }
}

/// Whether it is the store's fault: a lease that is not there, for example, is an answer.
fn is_failure(error: &Error) -> bool {
    error.is_retryable() || matches!(error, Error::Disk { .. } | Error::Corrupt { .. } | Error::Closed)
}

impl Store for TimedStore {
    fn range(&self, request: RangeRequest) -> BoxFuture<'_, Result<RangeResponse>> {
        self.timed(Sort::Read, self.store.range(request))
    }

    fn put(&self, request: PutRequest) -> BoxFuture<'_, Result<PutResponse>> {
        self.timed(Sort::Write, self.store.put(request))
    }

    fn delete_range(&self, request: DeleteRangeRequest) -> BoxFuture<'_, Result<DeleteRangeResponse>> {
        self.timed(Sort::Write, self.store.delete_range(request))
    }

    fn txn(&self, request: TxnRequest) -> BoxFuture<'_, Result<TxnResponse>> {
        self.timed(Sort::Write, self.store.txn(request))
    }

    fn compact(&self, request: CompactRequest) -> BoxFuture<'_, Result<CompactResponse>> {
        self.store.compact(request)
    }

    fn lease_grant(&self, request: LeaseGrantRequest) -> BoxFuture<'_, Result<LeaseGrantResponse>> {
        self.timed(Sort::Lease, self.store.lease_grant(request))
    }

    fn lease_revoke(&self, id: LeaseId) -> BoxFuture<'_, Result<LeaseRevokeResponse>> {
        self.timed(Sort::Lease, self.store.lease_revoke(id))
    }

    fn lease_keep_alive(&self, id: LeaseId) -> BoxFuture<'_, Result<LeaseKeepAliveResponse>> {
        self.timed(Sort::Lease, self.store.lease_keep_alive(id))
    }

    fn lease_time_to_live(&self, request: LeaseTimeToLiveRequest) -> BoxFuture<'_, Result<LeaseTimeToLiveResponse>> {
        self.timed(Sort::Lease, self.store.lease_time_to_live(request))
    }

    fn leases(&self) -> BoxFuture<'_, Result<LeasesResponse>> {
        self.timed(Sort::Lease, self.store.leases())
    }

    // A watch lasts, and the others are not of every day.
    fn watch(&self, request: WatchRequest) -> BoxFuture<'_, Result<Watch>> {
        self.store.watch(request)
    }

    fn status(&self) -> BoxFuture<'_, Result<Status>> {
        self.store.status()
    }

    fn hash(&self, request: HashRequest) -> BoxFuture<'_, Result<HashResponse>> {
        self.store.hash(request)
    }

    fn snapshot(&self) -> BoxFuture<'_, Result<Snapshot>> {
        self.store.snapshot()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A time is in the first bucket that holds it, and those beyond the last are counted too.
    #[test]
    fn buckets() {
        let times = Times::default();
        for ms in [0, 1, 2, 5, 10_000, 10_001] {
            times.add(Duration::from_millis(ms));
        }
        let counts = times.buckets.each_ref().map(|count| count.load(Ordering::Relaxed));
        assert_eq!((counts, times.longer.into_inner()), ([2, 2, 0, 0, 0, 0, 1], 1));
        assert_eq!(times.total_us.into_inner(), 20_009_000);
    }
}
