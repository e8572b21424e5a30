//! Power is lost while clients write and watchers watch, again and again on one disk: writes not yet synced are dropped
//! or torn, by sector. Nothing acknowledged is lost, nothing a watcher was told is lost, and a watcher that goes on
//! behind what it was told last sees no gap and no event twice.
//!
//! Two sizes: 60 disks in `make test`, and with `REGROW_FULL=1` 1,500; the power is lost four times on each.
//! `REGROW_STORE_SEED` is the first disk's seed.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use regrow_store::{
    AutoCompaction, DeleteRangeRequest, Engine, Error, Event, EventKind, KeyRange, LeaseGrantRequest, LeaseId, Op,
    Options, PutRequest, Revision, Store, TxnRequest, WatchItem, WatchRequest,
    disk::{
        Disk, DiskFile,
        sim::{Fault, Random, SimDisk},
    },
};
use tokio::{sync::watch, task::JoinSet};

/// Times that the power is lost on one disk.
const LOSSES: u64 = 4;
const WRITERS: u64 = 4;
/// Writes of one writer between two losses, if the power lasts so long.
const WRITES: usize = 40;

/// What happened to one key at one revision; no value: it was deleted.
type Told = (i64, Bytes, Option<Bytes>);

fn told(event: &Event) -> Told {
    let value = (event.kind == EventKind::Put).then(|| event.kv.value.clone());
    (event.kv.mod_revision.0, event.kv.key.clone(), value)
}

/// A disk whose syncs do nothing, as those of a drive with a lying cache.
struct Lying(SimDisk);

struct LyingFile(Arc<dyn DiskFile>);

impl Disk for Lying {
    fn lock(&self) -> std::io::Result<Result<Box<dyn std::any::Any + Send + Sync>, Option<u32>>> {
        self.0.lock()
    }

    fn list(&self) -> std::io::Result<Vec<String>> {
        self.0.list()
    }

    fn open(&self, name: &str) -> std::io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(LyingFile(self.0.open(name)?)))
    }

    fn create(&self, name: &str) -> std::io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(LyingFile(self.0.create(name)?)))
    }

    fn rename(&self, from: &str, to: &str) -> std::io::Result<()> {
        self.0.rename(from, to)
    }

    fn remove(&self, name: &str) -> std::io::Result<()> {
        self.0.remove(name)
    }

    fn sync_folder(&self) -> std::io::Result<()> {
        self.0.sync_folder()
    }
}

impl DiskFile for LyingFile {
    fn len(&self) -> std::io::Result<u64> {
        self.0.len()
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> std::io::Result<()> {
        self.0.read_at(buffer, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> std::io::Result<()> {
        self.0.write_at(bytes, offset)
    }

    fn sync(&self) -> std::io::Result<()> {
        Ok(())
    }
}

fn open(disk: &SimDisk, lying: bool) -> Result<Engine, Error> {
    let options = Options {
        segment_bytes: 8 * 1024,
        inline_bytes_max: 64,
        compaction: AutoCompaction::Revisions(300),
        ..Options::default()
    };
    let disk: Arc<dyn Disk> = if lying { Arc::new(Lying(disk.clone())) } else { Arc::new(disk.clone()) };
    Engine::open_on(disk, options)
}

/// Writes until it has done enough or the power is gone; what was acknowledged, by revision.
async fn write(engine: Engine, seed: u64) -> Vec<(i64, Vec<(Bytes, Option<Bytes>)>)> {
    let mut random = Random::new(seed);
    let mut done = Vec::new();
    let mut lease = LeaseId::NONE;
    while done.len() < WRITES {
        let key = Bytes::from(format!("{}/{seed}", random.below(3)));
        let other = Bytes::from(format!("{}/{seed}/b", random.below(3)));
        let value = Bytes::from(vec![random.below(256) as u8; random.below(400) as usize]);
        let put = PutRequest { lease, ..PutRequest::new(key.clone(), value.clone()) };
        let written = match random.below(8) {
            0 => {
                let request = LeaseGrantRequest { ttl: 1000, id: LeaseId::NONE };
                let granted = engine.lease_grant(request).await;
                granted.map(|granted| {
                    lease = granted.id;
                    None
                })
            }
            1 => {
                let deleted = engine.delete_range(DeleteRangeRequest::key(key.clone())).await;
                deleted.map(|deleted| (deleted.deleted == 1).then(|| (deleted.revision.0, vec![(key, None)])))
            }
            2..5 => {
                let success = vec![Op::Put(put), Op::Put(PutRequest::new(other.clone(), value.clone()))];
                let swapped = engine.txn(TxnRequest { success, ..TxnRequest::default() }).await;
                swapped.map(|txn| Some((txn.revision.0, vec![(key, Some(value.clone())), (other, Some(value))])))
            }
            _ => engine.put(put).await.map(|put| Some((put.revision.0, vec![(key, Some(value))]))),
        };
        match written {
            Ok(written) => done.extend(written),
            Err(_) => break,
        }
    }
    done
}

/// What one watcher was told, and where it goes on.
#[derive(Debug, Clone)]
struct Watcher {
    all: Vec<Told>,
    next: i64,
}

/// Watches behind what it was told until the writers are done and it has been told everything. `late`: reads nothing
/// before.
async fn follow(
    engine: Engine,
    range: (&'static str, &'static str),
    mut watcher: Watcher,
    late: bool,
    mut over: watch::Receiver<bool>,
) -> Result<Watcher, String> {
    let request = WatchRequest { key: range.0.into(), range_end: range.1.into(), ..WatchRequest::default() };
    let mut watch = engine.watch(request.from(Revision(watcher.next))).await.map_err(|error| error.to_string())?;
    if late {
        let _ = over.wait_for(|over| *over).await;
    }
    loop {
        if *over.borrow() {
            watch.request_progress();
        }
        let item = tokio::select! {
            item = watch.next() => item,
            Ok(()) = over.changed() => continue,
        };
        match item {
            Some(Ok(WatchItem::Events { events, .. })) => watcher.all.extend(events.iter().map(told)),
            Some(Ok(WatchItem::Progress { revision })) => {
                watcher.next = revision.0 + 1;
                return Ok(watcher);
            }
            Some(Err(error)) => return Err(error.to_string()),
            None => return Err("the watch ended".to_owned()),
        }
    }
}

/// One disk from empty to the end.
async fn lose(seed: u64, lying: bool) -> Result<(), String> {
    let mut random = Random::new(seed);
    let mut disk = SimDisk::default();
    // All keys, all keys late, some keys, one key late.
    let ranges = [("\0", "\0"), ("\0", "\0"), ("1/", "10"), ("1/5", "")];
    let mut watchers = vec![Watcher { all: Vec::new(), next: 2 }; ranges.len()];
    let mut acknowledged = BTreeMap::new();
    for round in 0..=LOSSES {
        if round < LOSSES {
            disk.fail_after(random.below(220), Fault::PowerLoss);
        }
        // The power may go while the store opens; only then may it not open.
        let engine = match open(&disk, lying) {
            Ok(engine) => engine,
            Err(Error::Disk { .. }) if round < LOSSES => {
                disk = disk.after_crash(&mut random);
                continue;
            }
            Err(error) => return Err(format!("round {round}: {error}")),
        };
        let (over, receiver) = watch::channel(false);
        let following: Vec<_> = ranges
            .iter()
            .zip(std::mem::take(&mut watchers))
            .enumerate()
            .map(|(n, (range, one))| tokio::spawn(follow(engine.clone(), *range, one, n % 2 == 1, receiver.clone())))
            .collect();
        let mut writers = JoinSet::new();
        for writer in 0..WRITERS {
            writers.spawn(write(engine.clone(), seed * 100 + round * WRITERS + writer));
        }
        while let Some(done) = writers.join_next().await {
            acknowledged.extend(done.expect("no panic"));
        }
        over.send_replace(true);
        for watcher in following {
            watchers.push(watcher.await.expect("no panic").map_err(|error| format!("round {round}: {error}"))?);
        }
        engine.close();
        disk = disk.after_crash(&mut random);
        // Whoever was told something asks again behind it, so it must still be there, as it was told.
        let engine = open(&disk, lying).map_err(|error| format!("round {round}: {error}"))?;
        still_there(&engine, &watchers[0].all, &acknowledged)
            .await
            .map_err(|error| format!("round {round}: {error}"))?;
    }
    let everything = &watchers[0].all;
    for (range, watcher) in ranges.iter().zip(&watchers) {
        let range = KeyRange::new(range.0, range.1);
        let expect: Vec<&Told> = everything.iter().filter(|(_, key, _)| range.contains(key)).collect();
        if watcher.all.iter().ne(expect) {
            return Err(format!("watchers of {range:?} were told different things"));
        }
    }
    let mut told: BTreeMap<i64, Vec<(Bytes, Option<Bytes>)>> = BTreeMap::new();
    for (revision, key, value) in everything {
        told.entry(*revision).or_default().push((key.clone(), value.clone()));
    }
    let gap = told.keys().zip(2..).find(|(revision, expect)| *revision != expect);
    if let Some((revision, expect)) = gap {
        return Err(format!("revision {revision} follows {}", expect - 1));
    }
    match acknowledged.iter().find(|(revision, writes)| told.get(revision) != Some(writes)) {
        Some((revision, _)) => Err(format!("acknowledged revision {revision} was not told as it was written")),
        None => Ok(()),
    }
}

/// Checks that the store's history is what a watcher of everything was told, as far as it is kept, and that everything
/// acknowledged is in it.
async fn still_there(
    engine: &Engine,
    all: &[Told],
    acknowledged: &BTreeMap<i64, Vec<(Bytes, Option<Bytes>)>>,
) -> Result<(), String> {
    let status = engine.status().await.expect("status");
    let last = acknowledged.keys().chain(all.last().map(|(revision, ..)| revision)).max().copied().unwrap_or(1);
    if status.revision.0 < last {
        return Err(format!("revision {last} is lost, the store is at {}", status.revision));
    }
    let from = status.compact_revision.0.max(2);
    let (_over, over) = watch::channel(true);
    let kept = Watcher { all: Vec::new(), next: from };
    let found = follow(engine.clone(), ("\0", "\0"), kept, false, over).await?.all;
    let expect = all.iter().filter(|(revision, ..)| *revision >= from);
    match expect.zip(&found).find(|(expect, found)| expect != found) {
        Some((expect, found)) => Err(format!("told {expect:?}, which is now {found:?}")),
        None => Ok(()),
    }
}

fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().expect("a runtime")
}

/// See the top of the file.
#[test]
fn watchers_outlive_a_loss_of_power() {
    let disks = regrow_testing::size(60, 1500);
    let first: u64 = std::env::var("REGROW_STORE_SEED").ok().and_then(|seed| seed.parse().ok()).unwrap_or(0);
    let runtime = runtime();
    for seed in first..first + disks {
        runtime.block_on(lose(seed, false)).unwrap_or_else(|error| panic!("REGROW_STORE_SEED={seed}: {error}"));
    }
}

/// On a disk that does not sync the same is not true, and it shows: the test above can fail.
#[test]
fn a_disk_that_lies_is_found_out() {
    let runtime = runtime();
    let found = (0..10).filter(|seed| runtime.block_on(lose(*seed, true)).is_err()).count();
    assert!(found >= 8, "only {found} of 10");
}
