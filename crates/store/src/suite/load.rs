//! Load on a store while it moves or fails, and the proof that nothing acknowledged was lost.

use crate::{
    Compare, CompareOp, CompareTarget, Op, PutRequest, RangeRequest, Remote, Revision, Store, TxnRequest, WatchItem,
    WatchRequest,
};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{interval, sleep, timeout};

/// How long something may take that happens by itself.
const LONG: Duration = Duration::from_secs(60);

/// Writers, each of one key whose value counts up, and one that counts by comparing; each says what was acknowledged.
pub struct Load {
    stop: Arc<AtomicBool>,
    acknowledged: Arc<Vec<AtomicI64>>,
    counted: Arc<AtomicI64>,
    doubtful: Arc<AtomicI64>,
    tasks: JoinSet<()>,
}

impl Load {
    /// `pause`: between two writes of one writer.
    pub fn start(store: &Remote, writers: usize, pause: Duration) -> Load {
        let stop = Arc::new(AtomicBool::new(false));
        let acknowledged: Arc<Vec<AtomicI64>> = Arc::new((0..writers).map(|_| AtomicI64::new(0)).collect());
        let (counted, doubtful) = (Arc::new(AtomicI64::new(0)), Arc::new(AtomicI64::new(0)));
        let mut tasks = JoinSet::new();
        for writer in 0..writers {
            let (store, stop, acknowledged) = (store.clone(), stop.clone(), acknowledged.clone());
            tasks.spawn(async move {
                let (mut value, mut beat) = (1, interval(pause));
                while !stop.load(Ordering::Relaxed) {
                    beat.tick().await;
                    let put = PutRequest::new(format!("load/{writer}"), value.to_string());
                    match store.put(put).await {
                        Ok(_) => {
                            acknowledged[writer].store(value, Ordering::Relaxed);
                            value += 1;
                        }
                        Err(error) => assert!(error.is_retryable(), "{error}"),
                    }
                }
            });
        }
        let (store, stopped, count, doubt) = (store.clone(), stop.clone(), counted.clone(), doubtful.clone());
        tasks.spawn(async move {
            let mut beat = interval(pause);
            while !stopped.load(Ordering::Relaxed) {
                beat.tick().await;
                match increment(&store).await {
                    Ok(true) => drop(count.fetch_add(1, Ordering::Relaxed)),
                    Ok(false) => {}
                    Err(error) => {
                        assert!(error.is_retryable(), "{error}");
                        doubt.fetch_add(1, Ordering::Relaxed);
                    }
                }
            }
        });
        Load { stop, acknowledged, counted, doubtful, tasks }
    }

    fn done(&self) -> i64 {
        self.acknowledged.iter().map(|value| value.load(Ordering::Relaxed)).sum()
    }

    /// Waits until so many more writes were acknowledged, some by every writer.
    pub async fn more(&self, writes: i64) {
        let before: Vec<i64> = self.acknowledged.iter().map(|value| value.load(Ordering::Relaxed)).collect();
        let total: i64 = before.iter().sum();
        let rose = |(value, before): (&AtomicI64, &i64)| value.load(Ordering::Relaxed) > *before;
        while self.done() < total + writes || !self.acknowledged.iter().zip(&before).all(rose) {
            let done = self.done();
            let goes_on = async {
                while self.done() == done {
                    sleep(Duration::from_millis(5)).await
                }
            };
            timeout(LONG, goes_on).await.expect("writes go on");
        }
    }

    /// Stops, and checks that every acknowledged write is in the store.
    pub async fn end(&mut self, store: &dyn Store) {
        self.stop.store(true, Ordering::Relaxed);
        while let Some(ended) = self.tasks.join_next().await {
            ended.expect("no writer panics");
        }
        for (writer, acknowledged) in self.acknowledged.iter().enumerate() {
            let last = acknowledged.load(Ordering::Relaxed);
            let found = number(store, &format!("load/{writer}")).await;
            assert!(found == last || found == last + 1, "writer {writer}: {last} was acknowledged, {found} is there");
        }
        let (count, doubt) = (self.counted.load(Ordering::Relaxed), self.doubtful.load(Ordering::Relaxed));
        let found = number(store, "count").await;
        assert!((count..=count + doubt).contains(&found), "{count} increments and {doubt} doubtful, {found} is there");
    }
}

async fn number(store: &dyn Store, key: &str) -> i64 {
    let found = store.range(RangeRequest::key(key.to_owned())).await.expect("a range");
    found.kvs.first().map_or(0, |kv| std::str::from_utf8(&kv.value).expect("text").parse().expect("a number"))
}

/// Adds one, if nobody else did meanwhile.
async fn increment(store: &Remote) -> crate::Result<bool> {
    let found = store.range(RangeRequest::key("count")).await?.kvs.into_iter().next();
    let (value, revision) = found.map_or((0, Revision(0)), |kv| {
        (std::str::from_utf8(&kv.value).expect("text").parse::<i64>().expect("a number"), kv.mod_revision)
    });
    let compare = vec![Compare::new("count", CompareOp::Equal, CompareTarget::ModRevision(revision))];
    let success = vec![Op::Put(PutRequest::new("count", (value + 1).to_string()))];
    Ok(store.txn(TxnRequest { compare, success, failure: Vec::new() }).await?.succeeded)
}

/// Watches the writers' keys, and checks that none of their values is left out or repeated, and that revisions rise.
pub struct Watcher {
    seen: Arc<Mutex<BTreeMap<String, i64>>>,
    task: JoinHandle<()>,
}

impl Watcher {
    /// It starts at the first revision.
    pub async fn start(store: &dyn Store) -> Watcher {
        let mut watch = store.watch(WatchRequest::prefix("load/").from(Revision(1))).await.expect("a watch");
        let seen: Arc<Mutex<BTreeMap<String, i64>>> = Arc::default();
        let told = seen.clone();
        let task = tokio::spawn(async move {
            let mut last = Revision(0);
            while let Some(item) = watch.next().await {
                let WatchItem::Events { events, .. } = item.expect("it goes on") else { continue };
                for event in events {
                    assert!(event.kv.mod_revision >= last, "{} after {last}", event.kv.mod_revision);
                    last = event.kv.mod_revision;
                    let key = String::from_utf8(event.kv.key.to_vec()).expect("text");
                    let value: i64 = std::str::from_utf8(&event.kv.value).expect("text").parse().expect("a number");
                    let before = told.lock().expect("whole").insert(key.clone(), value).unwrap_or(0);
                    // A put that was answered with an error and was done is done again.
                    assert!(value == before + 1 || value == before, "{key} goes from {before} to {value}");
                }
            }
        });
        Watcher { seen, task }
    }

    /// Waits until it has seen what is there.
    pub async fn catches_up(self, store: &dyn Store) {
        let all = async {
            for kv in store.range(RangeRequest::prefix("load/")).await.expect("a range").kvs {
                let key = String::from_utf8(kv.key.to_vec()).expect("text");
                let there = number(store, &key).await;
                while self.seen.lock().expect("whole").get(&key).copied().unwrap_or(0) < there {
                    assert!(!self.task.is_finished(), "the watch ended");
                    sleep(Duration::from_millis(5)).await;
                }
            }
        };
        timeout(LONG, all).await.expect("the watch sees everything");
        self.task.abort();
    }
}
