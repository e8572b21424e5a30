//! One feed from its snapshot to its live writes, through all interruptions.
//!
//! Stages: the snapshot is saved on disk; it is loaded into the target while live writes are queued on disk; then live writes are
//! applied as they come. A broken link is attached again at its position. If the source no longer has that position, it sends a
//! new snapshot, and keys that are not in it are removed from the target. The same happens if the target has lost writes that it
//! had confirmed.

use regrow_backoff::Backoff;
use regrow_sys::clock::now_ms;
use regrow_sys::file::if_exists;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use regrow_redis_client::address::Address;
use regrow_redis_client::resp::Command;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use crate::replication::{Begin, Entry, Feed, Position, ReplicationError, attach};
use crate::slot_set::SlotSet;

use super::all_keys::sweep;
use super::client::Request;
use super::deferred_expiry::absolute;
use super::deployment::Deployment;
use super::disk_queue::{DiskQueue, DiskQueueWriter, Frame, QueuedWrite};
use super::error::MigrateError;
use super::journal::{FeedJournal, FeedStage};
use super::live::{Applier, checkpoint_name, checkpoint_value, partitions_of};
use super::load::{Loaded, load};
use super::options::Shared;

use super::progress::{Progress, Stage};
use super::snapshot::take;
use super::watermark::Watermarks;

/// Writes and bytes in one frame of the disk queue, at most, unless one write alone has more.
const FRAME_WRITES: usize = 1000;
const FRAME_BYTES: usize = 256 << 10;
/// How often the disk queue is made safe from a power cut.
const SYNC_EVERY: Duration = Duration::from_secs(1);
/// Pauses between attempts to attach.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// Snapshots that may break off, one after the other, without one coming further than those before.
const BROKEN_MAX: u32 = 5;

/// Snapshots that broke off. A link that breaks now and then lets some come further than others; a source that cannot write its snapshot
/// breaks off at the same place each time, and would do so for ever.
#[derive(Debug, Default)]
struct Broken {
    times: u32,
    bytes: u64,
}

impl Broken {
    /// One more, after so many bytes. Whether it is of no use to try again.
    fn in_vain(&mut self, bytes: u64) -> bool {
        if bytes > self.bytes {
            *self = Self { times: 0, bytes };
        }
        self.times += 1;
        self.times >= BROKEN_MAX
    }

    /// Before the next try: the longer, the more were in vain, half a minute in all, within the patience there is.
    fn pause(&self, patience: Duration) -> Duration {
        Backoff::new(Duration::from_secs(1), patience / BROKEN_MAX).after(self.times + 1)
    }
}

/// A feed.
#[derive(Debug)]
pub(super) struct ReplicationFeed {
    /// State shared by all parts of the migration.
    pub shared: Shared,
    /// Its number.
    pub index: usize,
    /// The slots whose keys come by it.
    pub slots: SlotSet,
    /// Where it remembers.
    pub folder: PathBuf,
    /// A link that is where the journal says, if there is one already.
    pub first: Option<Feed>,
}

impl ReplicationFeed {
    /// Runs until an error, or until told to stop.
    pub(super) async fn run(mut self) -> Result<(), MigrateError> {
        let mut journal = FeedJournal::open(&self.folder)?;
        let (disk_queue, mut last) = DiskQueue::open(&self.folder, self.shared.options.spool_bytes_max)
            .map_err(MigrateError::disk(&self.folder))?;
        let mut feed = self.first.take().filter(|_| journal.stage == FeedStage::Live);
        let mut broken = Broken::default();
        loop {
            if journal.stage == FeedStage::Taking {
                let taken = match feed.take() {
                    Some(feed) => feed,
                    None => self.attach(None).await?.1,
                };
                feed = match self.take(taken, &disk_queue, &mut journal).await {
                    Ok(feed) => Some(feed),
                    Err(MigrateError::Replication(error)) if error.retryable() => {
                        let come =
                            self.shared.progress.status().feeds.get(self.index).map_or(0, |feed| feed.snapshot_bytes);
                        if broken.in_vain(come) {
                            return Err(MigrateError::refused(
                                format!(
                                    "the source has broken off its snapshot {BROKEN_MAX} times, each time after {come} bytes or less: {}",
                                    regrow_sys::error::with_causes(&error)
                                ),
                                "the source's log says why; when that is put right, run the same command again",
                            ));
                        }
                        self.shared.progress.waiting(Some(regrow_sys::error::with_causes(&error)));
                        self.pause(broken.pause(self.shared.options.patience)).await?;
                        continue;
                    }
                    Err(error) => return Err(error),
                };
                (last, broken) = (None, Broken::default());
                self.shared.progress.waiting(None);
            }
            let from = last.clone().or_else(|| journal.snapshot.clone());
            let following = Follower {
                shared: self.shared.clone(),
                index: self.index,
                source: Shard { deployment: self.shared.source.clone(), slots: self.slots.clone() },
                disk_queue: Arc::clone(&disk_queue),
                folder: self.folder.clone(),
            };
            let (spooled, applied) = (from.as_ref().map_or(0, |from| from.offset), journal.base);
            self.shared.progress.feed(self.index, |feed| (feed.spooled, feed.applied) = (spooled, applied));
            let mut following = Task(tokio::spawn(following.run(feed.take(), from)));
            let again = tokio::select! {
                ended = &mut following.0 => match ended {
                    Ok(Ok(fresh)) => fresh,
                    Ok(Err(error)) => return Err(error),
                    Err(error) => return Err(MigrateError::refused(format!("a task ended early: {error}"), "run it again")),
                },
                done = self.apply(&disk_queue, &mut journal) => match done {
                    Err(MigrateError::TargetLost) => None,
                    Err(error) => return Err(error),
                    Ok(()) => return Ok(()),
                },
            };
            drop(following);
            self.shared.progress.feed(self.index, |feed| feed.stage = Stage::Taking);
            journal.stage = FeedStage::Taking;
            journal.dirty = true;
            journal.save(&self.folder)?;
            self.shared.progress.change(|status| status.new_snapshots += 1);
            feed = again;
        }
    }

    async fn pause(&self, pause: Duration) -> Result<(), MigrateError> {
        tokio::select! {
            () = sleep(pause) => Ok(()),
            () = self.shared.progress.stopped() => Err(MigrateError::Stopped),
        }
    }

    async fn attach(&self, from: Option<&Position>) -> Result<(Begin, Feed), MigrateError> {
        let source = Shard { deployment: self.shared.source.clone(), slots: self.slots.clone() };
        source.attach(from, &self.shared.progress, self.shared.options.patience).await
    }

    fn snapshot(&self) -> PathBuf {
        self.folder.join("snapshot.rdb")
    }

    /// Removes the snapshot, a copy of all data.
    fn forget_snapshot(&self) -> Result<(), MigrateError> {
        let path = self.snapshot();
        if_exists(std::fs::remove_file(&path)).map(drop).map_err(MigrateError::disk(path))
    }

    /// Takes a snapshot, and forgets what was before it.
    async fn take(
        &self,
        mut feed: Feed,
        disk_queue: &DiskQueue,
        journal: &mut FeedJournal,
    ) -> Result<Feed, MigrateError> {
        self.shared.progress.feed(self.index, |feed| {
            (feed.stage, feed.linked) = (Stage::Taking, true);
            (feed.loaded_keys, feed.snapshot_keys, feed.snapshot_bytes) = (0, 0, 0);
        });
        let position = feed.position();
        let options = &self.shared.options;
        let taken = take(&mut feed, &self.snapshot(), &self.shared.progress, self.index).await;
        let taken = taken.and_then(|summary| match summary.refusal(options, self.shared.target.support()) {
            Some(refusal) => Err(refusal),
            None => Ok(summary),
        });
        let summary = match taken {
            Ok(summary) => summary,
            Err(error) => {
                // Nothing goes on from a part of it, or from one that cannot be migrated.
                self.forget_snapshot()?;
                return Err(error);
            }
        };
        disk_queue.clear().map_err(MigrateError::disk(&self.folder))?;
        *journal = FeedJournal {
            stage: FeedStage::Loading,
            generation: journal.generation + 1,
            base: position.offset,
            snapshot: Some(position),
            keys: summary.total(),
            loaded: 0,
            loaded_keys: 0,
            dirty: journal.dirty,
            signed: journal.signed,
            ..FeedJournal::default()
        };
        journal.save(&self.folder)?;
        Ok(feed)
    }

    /// Brings the snapshot to the target, then live writes.
    async fn apply(&self, disk_queue: &Arc<DiskQueue>, journal: &mut FeedJournal) -> Result<(), MigrateError> {
        if journal.stage == FeedStage::Loading {
            self.load(journal).await?;
        }
        // From here on it is of no use: what cannot go on needs a new one.
        self.forget_snapshot()?;
        let (applied, keys) = (journal.base, journal.keys);
        self.shared.progress.feed(self.index, |feed| {
            (feed.stage, feed.applied, feed.snapshot_keys, feed.loaded_keys) = (Stage::Live, applied, keys, keys);
        });
        let shared = &self.shared;
        Applier::new(shared, self.index, self.slots.clone(), self.folder.clone(), Arc::clone(disk_queue), journal)
            .await?
            .run(journal)
            .await
    }

    async fn load(&self, journal: &mut FeedJournal) -> Result<(), MigrateError> {
        let (path, generation) = (self.snapshot(), journal.generation);
        let mut watermarks = Watermarks::new(&self.shared, self.index, journal.signed);
        loop {
            let from = Loaded { bytes: journal.loaded, keys: journal.loaded_keys };
            self.shared.progress.feed(self.index, |feed| {
                (feed.stage, feed.snapshot_keys, feed.loaded_keys) = (Stage::Loading, journal.keys, from.keys);
            });
            let mut remember = |loaded: Loaded, signed| {
                (journal.loaded, journal.loaded_keys, journal.signed) = (loaded.bytes, loaded.keys, signed);
                journal.save(&self.folder)
            };
            load(&self.shared, self.index, path.clone(), generation, from, &mut watermarks, &mut remember).await?;
            if journal.dirty {
                self.shared.progress.feed(self.index, |feed| feed.stage = Stage::Sweeping);
                sweep(&self.shared, &mut watermarks.client, &self.slots, Some(&path), None).await?;
            }
            let name = checkpoint_name(self.index);
            let checkpoint = |partition| {
                let key = self.shared.partitions.key(partition, &name);
                let set = Command::new("SET").arg(key).arg(checkpoint_value(generation, journal.base));
                Request::plain(partition, vec![set])
            };
            watermarks
                .client
                .execute(partitions_of(&self.shared, &self.slots).into_iter().map(checkpoint).collect())
                .await?;
            if watermarks.last(SYNC_EVERY).await? {
                break;
            }
        }
        journal.signed = watermarks.number();
        (journal.stage, journal.dirty) = (FeedStage::Live, false);
        journal.save(&self.folder)
    }
}

/// A task that ends when nobody waits for it any more.
#[derive(Debug)]
pub(super) struct Task<T>(pub JoinHandle<T>);

impl<T> Drop for Task<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Where a feed comes from: whoever is the master of these slots.
#[derive(Debug, Clone)]
pub(super) struct Shard {
    /// The source.
    pub deployment: Deployment,
    /// The slots.
    pub slots: SlotSet,
}

impl Shard {
    async fn address(&self) -> Result<Address, MigrateError> {
        let shards = self.deployment.shards().await?;
        if !self.deployment.cluster() {
            return match shards.into_iter().next() {
                Some(shard) => Ok(shard.address),
                None => Err(MigrateError::refused("the source has no master", "look at it")),
            };
        }
        match shards.into_iter().find(|shard| shard.slots == self.slots) {
            Some(shard) => Ok(shard.address),
            None => Err(MigrateError::refused(
                "slots of the source have been moved since the migration began",
                "leave the source's slots where they are, and begin anew with an empty state folder and target",
            )),
        }
    }

    /// Attaches, with patience.
    async fn attach(
        &self,
        from: Option<&Position>,
        progress: &Progress,
        patience: Duration,
    ) -> Result<(Begin, Feed), MigrateError> {
        let dialer = self.deployment.dialer();
        let try_it = |address| async move { Ok(attach(dialer, &address, from).await?) };
        self.reach(progress, patience, try_it).await
    }

    /// Makes a link to the master, with patience.
    pub(super) async fn reach<T, F: Future<Output = Result<T, MigrateError>>>(
        &self,
        progress: &Progress,
        patience: Duration,
        try_it: impl Fn(Address) -> F,
    ) -> Result<T, MigrateError> {
        let (since, mut pause) = (Instant::now(), PAUSE_MIN);
        loop {
            let tried = async { try_it(self.address().await?).await };
            let error = match tried.await {
                Ok(link) => {
                    progress.waiting(None);
                    return Ok(link);
                }
                Err(error) => error,
            };
            let passes = match &error {
                MigrateError::Server(error) => error.retryable(),
                MigrateError::Replication(error) => error.retryable(),
                // While a fail-over is under way a part of the slots is nobody's.
                MigrateError::Refused { .. } => since.elapsed() < Duration::from_secs(60),
                _ => false,
            };
            let why = regrow_sys::error::with_causes(&error);
            if !passes {
                return Err(error);
            }
            if since.elapsed() >= patience {
                return Err(MigrateError::Patience { after: patience, why });
            }
            progress.waiting(Some(format!("the source: {why}")));
            tokio::select! {
                () = sleep(pause) => {}
                () = progress.stopped() => return Err(MigrateError::Stopped),
            }
            pause = Backoff::new(PAUSE_MIN, PAUSE_MAX).following(pause);
        }
    }
}

/// Takes live writes to the disk queue.
struct Follower {
    shared: Shared,
    index: usize,
    source: Shard,
    disk_queue: Arc<DiskQueue>,
    folder: PathBuf,
}

impl Follower {
    /// Runs until an error, or until the source cannot go on: then the feed it gives instead, which begins with a snapshot.
    async fn run(self, feed: Option<Feed>, from: Option<Position>) -> Result<Option<Feed>, MigrateError> {
        let progress = &self.shared.progress;
        let mut writer =
            DiskQueueWriter::new(Arc::clone(&self.disk_queue)).map_err(MigrateError::disk(&self.folder))?;
        let (mut feed, mut at) = (feed, from);
        loop {
            let mut live = match feed.take() {
                Some(feed) => feed,
                None => {
                    let Some(from) = &at else { return Ok(None) };
                    match self.source.attach(Some(from), progress, self.shared.options.patience).await? {
                        (Begin::Onwards, feed) => feed,
                        (Begin::Full, feed) => return Ok(Some(feed)),
                    }
                }
            };
            progress.feed(self.index, |feed| feed.linked = true);
            let ended = self.follow(&mut live, &mut writer, &mut at).await;
            progress.feed(self.index, |feed| feed.linked = false);
            match ended {
                Err(MigrateError::Replication(error)) if error.retryable() => {
                    progress.waiting(Some(format!("the source: {}", regrow_sys::error::with_causes(&error))));
                }
                Err(error) => return Err(error),
                Ok(()) => return Ok(None),
            }
        }
    }

    async fn follow(
        &self,
        feed: &mut Feed,
        writer: &mut DiskQueueWriter,
        at: &mut Option<Position>,
    ) -> Result<(), MigrateError> {
        let mut sync_at = Instant::now() + SYNC_EVERY;
        loop {
            writer.room().await;
            let (writes, ended) = gather(feed).await;
            // Writes received before the link broke are valid.
            let position = feed.position();
            if at.as_ref() != Some(&position) {
                let offset = position.offset;
                *at = Some(position.clone());
                writer.put(&Frame { position, writes }).map_err(MigrateError::disk(&self.folder))?;
                self.shared.progress.feed(self.index, |feed| feed.spooled = offset);
            }
            if let Some(error) = ended {
                return Err(error.into());
            }
            if Instant::now() >= sync_at {
                let file = writer.handle().map_err(MigrateError::disk(&self.folder))?;
                if let Ok(synced) = tokio::task::spawn_blocking(move || file.sync_data()).await {
                    synced.map_err(MigrateError::disk(&self.folder))?;
                }
                sync_at = Instant::now() + SYNC_EVERY;
            }
        }
    }
}

/// Waits for an entry, and takes what else has come.
async fn gather(feed: &mut Feed) -> (Vec<QueuedWrite>, Option<ReplicationError>) {
    let (mut writes, mut bytes, now) = (Vec::new(), 0, now_ms());
    let mut entry = match feed.next_entry().await {
        Ok(entry) => entry,
        Err(error) => return (writes, Some(error)),
    };
    loop {
        if let Entry::Write { db, words, end } = entry {
            bytes += words.iter().map(bytes::Bytes::len).sum::<usize>();
            writes.push(QueuedWrite { end, db, words: absolute(words, now) });
        }
        if writes.len() >= FRAME_WRITES || bytes >= FRAME_BYTES {
            return (writes, None);
        }
        entry = tokio::select! {
            biased;
            next = feed.next_entry() => match next {
                Ok(entry) => entry,
                Err(error) => return (writes, Some(error)),
            },
            () = std::future::ready(()) => return (writes, None),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Only a row of snapshots of which none comes further is in vain.
    #[test]
    fn snapshots_in_vain() {
        let row = |bytes: &[u64]| {
            let mut broken = Broken::default();
            bytes.iter().map(|bytes| broken.in_vain(*bytes)).collect::<Vec<_>>()
        };
        assert_eq!(row(&[0; 5]), [false, false, false, false, true]);
        assert_eq!(row(&[7, 7, 5, 7, 7]), [false, false, false, false, true]);
        assert!(!row(&[1, 1, 1, 1, 2, 2, 2, 2]).contains(&true));
    }
}
