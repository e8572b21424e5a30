//! One feed by scan, over all breaks.

use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use regrow_redis_client::info::Info;
use regrow_redis_client::resp::Command;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use crate::slot::Slot;
use crate::slot_set::SlotSet;

use super::super::audit::keys_of;
use super::super::client::{Answer, ReliableClient, Request};
use super::super::error::MigrateError;
use super::super::journal::FeedJournal;
use super::super::load::{in_db, value};
use super::super::options::Shared;
use super::super::progress::Stage;
use super::super::replication_feed::Shard;
use super::super::scan::{Scan, polite_batch};
use super::copy::Copier;
use super::events::Events;
use super::silent_changes::SilentChanges;
use super::{Ask, ChangedKeys, Interrupted};

/// Keys that the scan may be ahead of the copiers.
const AHEAD_MAX: usize = 10_000;
/// Positions asked for at once.
const PINGS_MAX: usize = 64;
/// Pause before all is read again.
const PAUSE: Duration = Duration::from_millis(500);

/// A feed.
#[derive(Debug)]
pub(in super::super) struct ScanFeed {
    /// State shared by all parts of the migration.
    pub shared: Shared,
    /// Its number.
    pub index: usize,
    /// The slots whose keys come by it.
    pub slots: SlotSet,
    /// Where it remembers.
    pub folder: PathBuf,
}

impl ScanFeed {
    /// Runs until an error, or until told to stop.
    pub(in super::super) async fn run(self) -> Result<(), MigrateError> {
        let progress = self.shared.progress.clone();
        tokio::select! {
            failed = self.feed() => Err(failed),
            () = progress.stopped() => Ok(()),
        }
    }

    async fn feed(self) -> MigrateError {
        let progress = &self.shared.progress;
        let Some(changes) = self.shared.scans.get(self.index) else { return MigrateError::Stopped };
        let mut asked = changes.asked.lock().await;
        loop {
            let why = match self.attempt(changes, &mut asked).await {
                Err(Interrupted::ReadAgain(why)) => why,
                Err(Interrupted::Failed(error)) => return error,
                Ok(never) => match never {},
            };
            progress.feed(self.index, |feed| (feed.stage, feed.linked) = (Stage::Loading, false));
            progress.change(|status| status.new_snapshots += 1);
            progress.waiting(Some(format!("reading all again, because {why}")));
            sleep(PAUSE).await;
        }
    }

    /// Reads all, and then what changes.
    async fn attempt(&self, changes: &ChangedKeys, asked: &mut mpsc::Receiver<Ask>) -> Result<Infallible, Interrupted> {
        let (shared, progress) = (&self.shared, &self.shared.progress);
        progress.feed(self.index, |feed| {
            (feed.stage, feed.linked) = (Stage::Loading, false);
            (feed.loaded_keys, feed.snapshot_keys) = (0, 0);
        });
        let mut journal = FeedJournal::open(&self.folder)?;
        let source = Shard { deployment: shared.source.clone(), slots: self.slots.clone() };
        let dialer = source.deployment.dialer().clone();
        let open = |address| {
            let dialer = dialer.clone();
            async move {
                let events = Events::open(&dialer, &address).await?;
                Ok((events, dialer.connect(&address).await?))
            }
        };
        let (events, mut link) = source.reach(progress, shared.options.patience, open).await?;
        let total = self.count(&link.text(&Command::new("INFO").arg("keyspace")).await?);
        let mut watch = SilentChanges::new(shared, self.index, link).await?;
        let sweep = std::mem::replace(&mut journal.dirty, true);
        journal.save(&self.folder)?;

        changes.queue().clear();
        changes.streams().clear();
        progress.feed(self.index, |feed| (feed.linked, feed.snapshot_keys) = (true, total));
        let (pings, pinged) = mpsc::channel(PINGS_MAX);
        let mut tasks = JoinSet::new();
        tasks.spawn(events.run(shared.clone(), self.index, pinged));
        // By another name than the attempt before, whose connections are ended then: what they left in a server's hands would be older.
        let who = Arc::new(shared.to_target(&format!("scan{}", self.index)));
        for part in 0..shared.options.loaders.max(1) {
            tasks.spawn(Copier::new(shared, self.index, part, &who).run());
        }
        let ended = tokio::select! {
            Some(ended) = tasks.join_next() => ended.unwrap_or_else(|error| {
                Err(MigrateError::refused(format!("a task ended early: {error}"), "run it again").into())
            }),
            ended = watch.run(asked, pings) => ended,
            ended = self.read_all(changes, sweep) => ended,
        };
        // None of them may touch the queue of the next attempt.
        tasks.shutdown().await;
        ended
    }

    /// Keys of the databases that are migrated, of what `INFO keyspace` says.
    fn count(&self, text: &str) -> u64 {
        let info = Info::parse(text);
        let databases = self.shared.options.databases.keys();
        databases.filter_map(|db| keys_of(info.text(&format!("db{db}"))?)).sum()
    }

    /// Puts all keys into the queue, and says when they are copied. Ends with an error only.
    async fn read_all(&self, changes: &ChangedKeys, sweep: bool) -> Result<Infallible, Interrupted> {
        let (shared, progress) = (&self.shared, &self.shared.progress);
        let mut source = shared.source_carrier();
        let databases: Vec<u32> = shared.options.databases.keys().copied().collect();
        let at_once = polite_batch(&mut source).await?;
        let mut scan = Scan::of(&source, &databases, Some(&self.slots)).await?.in_steps_of(at_once);
        let (started, mut count) = (Instant::now(), 0);
        while let Some((db, keys)) = scan.next(&mut source).await? {
            changes.until(|queue| (queue.len() < AHEAD_MAX).then_some(())).await;
            count += keys.len() as u64;
            changes.touch(keys.into_iter().map(|key| (db, key)));
            if let Some(rate) = shared.options.rate {
                sleep_until(started + Duration::from_secs_f64(count as f64 / f64::from(rate))).await;
            }
        }
        if sweep {
            self.find_gone(changes, &mut source, at_once).await?;
        }
        let all = changes.queue().last();
        changes.until(|queue| (queue.reached() >= all).then_some(())).await;
        changes.show(self.index, progress);
        progress.waiting(None);
        progress.feed(self.index, |feed| feed.stage = Stage::Live);
        std::future::pending().await
    }

    /// Keys of the target that the source does not have are copied as well, which removes them.
    async fn find_gone(
        &self,
        changes: &ChangedKeys,
        source: &mut ReliableClient,
        at_once: usize,
    ) -> Result<(), Interrupted> {
        let who = Arc::new(self.shared.to_target(&format!("sweep{}", self.index)));
        let mut target = self.shared.client(&who);
        let back: Vec<(u32, u32)> = self.shared.options.databases.iter().map(|(from, to)| (*to, *from)).collect();
        let databases: Vec<u32> = back.iter().map(|(to, _)| *to).collect();
        let mut scan = Scan::of(&target, &databases, None).await?.in_steps_of(at_once);
        while let Some((to, keys)) = scan.next(&mut target).await? {
            changes.until(|queue| (queue.len() < AHEAD_MAX).then_some(())).await;
            let Some(from) = back.iter().find(|(other, _)| *other == to).map(|(_, from)| *from) else { continue };
            let keys: Vec<Bytes> = keys.into_iter().filter(|key| self.slots.contains(Slot::of_key(key))).collect();
            let look = |key: &Bytes| {
                Request::plain(source.partitions().of(key), in_db(from, vec![Command::new("EXISTS").arg(key)]))
            };
            let answers = source.execute(keys.iter().map(look).collect()).await?;
            let gone = |answer: &Answer| value(answer, from).and_then(regrow_redis_client::resp::Value::int) == Some(0);
            let gone = keys.into_iter().zip(&answers).filter(|(_, answer)| gone(answer)).map(|(key, _)| (from, key));
            changes.touch(gone);
        }
        Ok(())
    }
}
