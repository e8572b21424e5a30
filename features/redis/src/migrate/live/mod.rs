//! Applies live writes to the target, each exactly once.
//!
//! Writes are taken from the disk queue in windows, and a window is applied in rounds. A round is one transaction for each
//! partition: its writes, and the checkpoint with the position of the last one. All partitions are written at once, and the next
//! round begins only when all have answered, so that the order is kept whatever is refused and sent again. [`schedule`] decides
//! which writes go into one round.
//!
//! After a kill, or when a fail-over of the target has lost writes, the checkpoints are read, and writes before them are skipped.
//! Files of the disk queue are removed only when a replica of the target has confirmed their writes.

use regrow_sys::clock::now_ms;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use regrow_redis_client::resp::{Command, Value};
use tokio::time::{Instant, sleep_until};

use crate::replication::Position;
use crate::slot_set::SlotSet;

use super::client::{Answer, Checkpoint, ReliableClient, Request, Watermark};
use super::deferred_expiry::{of_fields, with_expiry};
use super::disk_queue::{DiskQueue, DiskQueueReader, Frame, QueuedWrite};
use super::error::MigrateError;
use super::expiry_query::ExpiryQuery;
use super::journal::FeedJournal;
use super::options::Shared;

use super::partition::Partition;
use super::watermark::watermark_name;
use super::write_route::{WriteRoute, route};

mod expiry;
mod multi_partition;
mod recopy_keys;
mod schedule;

pub(super) use recopy_keys::{KEPT_MAX, Seen, read_at};
use schedule::{Item, next_batch};

/// Writes in one round, unless a transaction of the source has more.
const ROUND_WRITES: usize = 2000;
/// Bytes in one round, likewise.
const ROUND_BYTES: usize = 8 << 20;
/// Beyond this many times these limits a transaction of the source is cut.
const TRANSACTION_FACTOR: usize = 8;
/// How often it is asked what is confirmed.
const CONFIRM_EVERY: Duration = Duration::from_secs(1);
/// How long a replica may take to confirm.
const CONFIRM_WITHIN: Duration = Duration::from_millis(200);

/// A key to be copied again.
#[derive(Debug, Clone)]
struct Recopy {
    /// Its database on the source.
    from: u32,
    /// The value read from the source (`None`: it has none), its expiry, and the position it was read at.
    value: Option<(Bytes, u64)>,
    at: u64,
    /// The target's value is not as it should be from after this position on.
    since: u64,
}

/// Applies a feed's live writes.
#[derive(Debug)]
pub(super) struct Applier {
    shared: Shared,
    index: usize,
    slots: SlotSet,
    folder: PathBuf,
    client: ReliableClient,
    source: ReliableClient,
    disk_queue: Arc<DiskQueue>,
    reader: DiskQueueReader,
    queue: VecDeque<QueuedWrite>,
    /// The position after what is in the queue.
    read: Position,
    /// Position of the last write applied, by partition.
    checkpoints: Vec<u64>,
    /// Marks that a replica of the target has.
    confirmed: Vec<u64>,
    /// Up to here all is applied.
    applied: u64,
    /// Keys to be copied again, by database of the target and name.
    recopy: BTreeMap<(u32, Bytes), Recopy>,
    /// Keys to be copied again that wait to be read, by database of the source and name.
    pending: BTreeSet<(u32, Bytes)>,
    /// The target's values of these are not as they should be from after this position on.
    pending_since: u64,
    /// Keys copied again, which no replica of the target has confirmed.
    settled: BTreeSet<(u32, Bytes)>,
    /// Writes whose keys are to be copied again when the source has told them, and whether that is told people.
    unasked: Vec<(QueuedWrite, bool)>,
    /// After the first position and up to the second, what is passed over is doubtful.
    doubt: (u64, u64),
    /// Keys whose expiries came as what was left when they were sent, by database of the source.
    relative: BTreeSet<(u32, Bytes)>,
    /// Whether there may be keys to be copied again that the journal does not have.
    unkept: bool,
    /// Up to here writes are applied again after a fail-over of the target.
    again_until: u64,
    /// As of the last confirmation.
    changes: u64,
}

/// Writes that are taken off the queue together.
#[derive(Debug, Default)]
struct Window {
    writes: Vec<QueuedWrite>,
    /// Those that do something.
    items: Vec<Item>,
    /// The one after them, which goes with no other.
    alone: Option<(QueuedWrite, WriteRoute)>,
}

/// Commands of a round for one partition.
#[derive(Debug, Default)]
struct PartitionBatch {
    commands: Vec<Command>,
    /// Which write each command is of; `None` for a choice of database.
    of: Vec<Option<usize>>,
    db: u32,
    end: u64,
}

impl PartitionBatch {
    /// Adds a command of a write.
    fn add(&mut self, number: usize, db: u32, command: Command, end: u64) {
        if self.db != db {
            self.commands.push(Command::new("SELECT").number(db));
            self.of.push(None);
            self.db = db;
        }
        self.commands.push(command);
        self.of.push(Some(number));
        self.end = self.end.max(end);
    }

    /// Commands that stand for one write.
    fn of_one(number: usize, end: u64, commands: Vec<Command>) -> Self {
        Self { of: vec![Some(number); commands.len()], commands, db: 0, end }
    }
}

impl Applier {
    /// Begins where the checkpoints on the target say. [`MigrateError::TargetLost`]: they are not there.
    pub(super) async fn new(
        shared: &Shared,
        index: usize,
        slots: SlotSet,
        folder: PathBuf,
        disk_queue: Arc<DiskQueue>,
        journal: &FeedJournal,
    ) -> Result<Self, MigrateError> {
        let who = Arc::new(shared.to_target(&format!("live{index}")));
        let count = shared.partitions.count();
        let mut applier = Self {
            shared: shared.clone(),
            index,
            slots,
            folder,
            client: shared.client(&who),
            source: shared.source_carrier(),
            reader: DiskQueueReader::new(Arc::clone(&disk_queue)),
            disk_queue,
            queue: VecDeque::new(),
            read: Position { history: String::new(), offset: journal.base, db: 0 },
            checkpoints: vec![0; count],
            confirmed: vec![journal.base; count],
            applied: journal.base,
            recopy: BTreeMap::new(),
            pending: journal.recopy(),
            pending_since: journal.base.saturating_sub(1),
            settled: BTreeSet::new(),
            unasked: Vec::new(),
            doubt: (0, 0),
            relative: BTreeSet::new(),
            unkept: false,
            again_until: 0,
            changes: 0,
        };
        applier.read_marks(journal.generation).await?;
        // Checkpoints tell what a partition has; that it has lost what was given up already, only the watermark tells.
        if applier.client.last_watermark(&watermark_name(index)).await? < journal.signed {
            return Err(MigrateError::TargetLost);
        }
        applier.doubt = applier.find_unanswered(journal)?;
        applier.again_until = applier.doubt.1;
        applier.changes = applier.client.changes();
        Ok(applier)
    }

    fn partitions(&self) -> Vec<Partition> {
        partitions_of(&self.shared, &self.slots)
    }

    async fn read_marks(&mut self, generation: u64) -> Result<(), MigrateError> {
        let partitions = self.partitions();
        let name = checkpoint_name(self.index);
        let looks = partitions
            .iter()
            .map(|partition| {
                Request::plain(*partition, vec![Command::new("GET").arg(self.shared.partitions.key(*partition, &name))])
            })
            .collect();
        for (partition, answer) in partitions.iter().zip(self.client.execute(looks).await?) {
            let Answer::Values(values) = answer else { return Err(MigrateError::TargetLost) };
            let checkpoint = values.first().and_then(Value::text).and_then(|text| {
                let (of, at) = text.split_once('/')?;
                (of.parse() == Ok(generation)).then_some(())?;
                at.parse::<u64>().ok()
            });
            self.checkpoints[usize::from(*partition)] = checkpoint.ok_or(MigrateError::TargetLost)?;
        }
        Ok(())
    }

    /// Applies what comes until an error, or until it is told to stop.
    pub(super) async fn run(&mut self, journal: &mut FeedJournal) -> Result<(), MigrateError> {
        let mut confirm_at = Instant::now() + CONFIRM_EVERY;
        loop {
            if self.shared.progress.stopping() {
                return Err(MigrateError::Stopped);
            }
            if Instant::now() >= confirm_at {
                self.confirm(journal).await?;
                confirm_at = Instant::now() + CONFIRM_EVERY;
            }
            if self.queue.is_empty() {
                let gate = Arc::clone(&self.shared.gate);
                let open = gate.read().await;
                let copied = self.write_recopies(journal).await;
                drop(open);
                match copied {
                    Err(MigrateError::Behind) => self.rewind(journal, true).await?,
                    done => done?,
                }
                self.reached(self.applied);
                let progress = self.shared.progress.clone();
                let frame = tokio::select! {
                    frame = self.reader.next() => Some(frame.map_err(MigrateError::disk(&self.folder))?),
                    () = sleep_until(confirm_at) => None,
                    () = progress.stopped() => None,
                };
                let Some(frame) = frame else { continue };
                self.take(frame);
                // As many as there are, so that rounds are full when there is much to do.
                while self.queue.len() < ROUND_WRITES
                    && let Some(frame) = self.reader.try_next().map_err(MigrateError::disk(&self.folder))?
                {
                    self.take(frame);
                }
            }
            match self.step(journal).await {
                Err(MigrateError::Behind) => self.rewind(journal, true).await?,
                done => done?,
            }
        }
    }

    fn take(&mut self, frame: Frame) {
        if frame.position.offset > self.applied {
            let applied = self.applied;
            self.queue.extend(frame.writes.into_iter().filter(|write| write.end > applied));
        }
        self.read = frame.position;
    }

    fn reached(&mut self, position: u64) {
        self.applied = self.applied.max(position);
        let (applied, bytes) = (self.consistent_position(), self.disk_queue.bytes());
        self.shared.progress.feed(self.index, |feed| {
            feed.applied = applied;
            feed.spool_bytes = bytes;
        });
    }

    /// As many writes as go together, and the one after them that stands alone, if one does.
    async fn step(&mut self, journal: &mut FeedJournal) -> Result<(), MigrateError> {
        let gate = Arc::clone(&self.shared.gate);
        let _gate = gate.read().await;
        let Window { writes, mut items, alone } = self.collect()?;
        self.find_keys().await?;
        self.save_recopies(journal)?;
        while !items.is_empty() {
            let batch = next_batch(&mut items);
            self.batch(batch, &writes, journal.generation).await?;
            self.find_keys().await?;
        }
        if let Some(last) = writes.last() {
            self.reached(last.end);
            let count = writes.len() as u64;
            self.shared.progress.change(|status| status.writes += count);
        }
        if let Some((write, route)) = alone {
            let end = write.end;
            self.apply_alone(write, route, journal).await?;
            self.reached(end);
            self.shared.progress.change(|status| status.writes += 1);
        }
        self.exact_expiries().await?;
        if self.queue.is_empty() {
            self.reached(self.read.offset);
        }
        self.find_keys().await?;
        self.save_recopies(journal)?;
        self.write_recopies(journal).await?;
        self.reached(self.applied);
        Ok(())
    }

    /// Takes writes off the queue.
    fn collect(&mut self) -> Result<Window, MigrateError> {
        let mut window = Window::default();
        let (mut bytes, mut inside) = (0, false);
        // Values read again from the source are of this position: what comes after must wait for them.
        let stop_after = self.recopy.values().map(|recopy| recopy.at).min().unwrap_or(u64::MAX);
        while let Some(write) = self.queue.front() {
            let count = window.writes.len();
            let full = count >= ROUND_WRITES || bytes >= ROUND_BYTES;
            let overfull = count >= ROUND_WRITES * TRANSACTION_FACTOR || bytes >= ROUND_BYTES * TRANSACTION_FACTOR;
            if (full && !inside) || overfull || write.end > stop_after {
                break;
            }
            let route = self.route(write)?;
            let Some(write) = self.queue.pop_front() else { break };
            inside = match route {
                WriteRoute::Begin => true,
                WriteRoute::End => false,
                _ => inside,
            };
            if !matches!(route, WriteRoute::Nothing | WriteRoute::Begin | WriteRoute::End) {
                if self.doubt.0 < write.end && write.end <= self.doubt.1 {
                    self.recopy_if_refusable(&write);
                }
                if self.shared.source.expiry_query() == ExpiryQuery::Relative {
                    self.note_relative(&write);
                }
                match Item::new(count, route, &self.shared.partitions) {
                    Ok(item) => window.items.push(item),
                    Err(WriteRoute::Recopy(keys)) => self.recopy_keys(&write, keys),
                    Err(WriteRoute::RecopyAcross(keys)) => self.recopy_keys_across(&write, keys),
                    Err(route) => {
                        window.alone = Some((write, route));
                        break;
                    }
                }
            }
            bytes += write.words.iter().map(Bytes::len).sum::<usize>();
            window.writes.push(write);
        }
        Ok(window)
    }

    /// Executes writes that go at once: what those of several partitions read comes first, what they take away last.
    async fn batch(&mut self, batch: Vec<Item>, writes: &[QueuedWrite], generation: u64) -> Result<(), MigrateError> {
        let now = now_ms();
        let (mut partitions, mut gathering) = (BTreeMap::new(), Vec::new());
        for item in batch {
            let write = &writes[item.number];
            match item.route {
                WriteRoute::Partition(..) if self.depends_on_stale(write) => {}
                WriteRoute::Partition(partition, words) => {
                    self.put(&mut partitions, partition, words, item.number, write, now)
                }
                WriteRoute::Split(parts) => {
                    self.shared.progress.count_special(
                        false,
                        &write.words[0],
                        parts.iter().map(|(_, words)| words[1].as_ref()),
                    );
                    for (partition, words) in parts {
                        self.put(&mut partitions, partition, words, item.number, write, now);
                    }
                }
                route => gathering.push((item.number, route)),
            }
        }
        let after = self.gather(gathering, writes, &mut partitions, generation).await?;
        self.round(partitions, writes, generation).await?;
        self.round(after, writes, generation).await
    }

    /// Adds a command to what is to be done in its partition, unless that partition is beyond it.
    fn put(
        &self,
        partitions: &mut BTreeMap<Partition, PartitionBatch>,
        partition: Partition,
        mut words: Vec<Bytes>,
        number: usize,
        write: &QueuedWrite,
        now: u64,
    ) {
        if self.checkpoints[usize::from(partition)] >= write.end {
            return;
        }
        let db = self.shared.options.databases.get(&write.db).copied().unwrap_or(0);
        let of_fields = of_fields(&words);
        with_expiry(&mut words, |at| {
            if of_fields { self.shared.field_expiry(at, now) } else { self.shared.expiry(at, now) }
        });
        self.shared.written(write.db, words.get(1));
        // The second of two keys gets its expiry from the first.
        self.shared.near(db, words.iter().skip(1).take(2).cloned());
        partitions.entry(partition).or_default().add(number, db, Command::of("a live write", &words), write.end);
    }

    fn route(&self, write: &QueuedWrite) -> Result<WriteRoute, MigrateError> {
        let options = &self.shared.options;
        let name = write.words.first().map(|name| name.to_ascii_uppercase()).unwrap_or_default();
        if matches!(name.as_slice(), b"MULTI" | b"EXEC" | b"FLUSHALL" | b"FUNCTION" | b"SCRIPT" | b"PUBLISH") {
            return Ok(self.on_one_server(write, route(&write.words, write.db, &self.shared.partitions)));
        }
        let carried = |db: u32| {
            if options.databases.contains_key(&db) || options.left.contains(&db) {
                return Ok(options.databases.contains_key(&db));
            }
            Err(MigrateError::refused(
                format!("the source writes to database {db}, and nothing says where it goes"),
                "run the same command with --db FROM=TO or --leave-db N for it",
            ))
        };
        match self.on_one_server(write, route(&write.words, write.db, &self.shared.partitions)) {
            // From a database that is left behind a key may come to one that is not.
            WriteRoute::RecopyAcross(mut keys) => {
                for (db, _) in &keys {
                    carried(*db)?;
                }
                keys.retain(|(db, _)| options.databases.contains_key(db));
                Ok(if keys.is_empty() { WriteRoute::Nothing } else { WriteRoute::RecopyAcross(keys) })
            }
            route => Ok(if carried(write.db)? { route } else { WriteRoute::Nothing }),
        }
    }

    /// On one server with the same databases, what concerns databases can be done as it is.
    fn on_one_server(&self, write: &QueuedWrite, route: WriteRoute) -> WriteRoute {
        let same = self.shared.options.databases.iter().all(|(from, to)| from == to);
        match route {
            WriteRoute::Flush { db } if !self.shared.partitions.cluster() && self.shared.feeds == 1 => {
                let one =
                    db.is_some() || self.shared.options.databases.len() > 1 || !self.shared.options.left.is_empty();
                if one && db.is_none() {
                    WriteRoute::Flush { db }
                } else {
                    WriteRoute::Partition(0, write.words.clone())
                }
            }
            WriteRoute::Refused(_) | WriteRoute::RecopyAcross(_)
                if !self.shared.partitions.cluster() && same && self.shared.options.left.is_empty() =>
            {
                WriteRoute::Partition(0, write.words.clone())
            }
            route => route,
        }
    }

    fn checkpoint(&self, partition: Partition, generation: u64, end: u64) -> Checkpoint {
        Checkpoint {
            key: self.shared.partitions.key(partition, &checkpoint_name(self.index)),
            value: checkpoint_value(generation, end),
            before: Some(checkpoint_value(generation, self.checkpoints[usize::from(partition)])),
        }
    }

    /// The request for a partition's batch: one transaction that includes its checkpoint.
    fn request(&self, partition: Partition, round: &PartitionBatch, generation: u64) -> Request {
        let mut commands = round.commands.clone();
        if round.db != 0 {
            commands.push(Command::new("SELECT 0"));
        }
        Request { partition, commands, checkpoint: Some(self.checkpoint(partition, generation, round.end)) }
    }

    /// Executes what was collected.
    async fn round(
        &mut self,
        partitions: BTreeMap<Partition, PartitionBatch>,
        writes: &[QueuedWrite],
        generation: u64,
    ) -> Result<(), MigrateError> {
        let mut rounds: Vec<(Partition, PartitionBatch)> = partitions.into_iter().collect();
        let mut recopy: Vec<usize> = Vec::new();
        let mut unheard: Vec<usize> = Vec::new();
        while !rounds.is_empty() {
            let requests =
                rounds.iter().map(|(partition, round)| self.request(*partition, round, generation)).collect();
            let answers = self.client.execute(requests).await?;
            let (mut again, mut behind) = (Vec::new(), false);
            for ((partition, mut round), answer) in rounds.into_iter().zip(answers) {
                match answer {
                    Answer::Behind => behind = true,
                    Answer::Done => {
                        self.checkpoints[usize::from(partition)] = round.end;
                        unheard.extend(round.of.iter().flatten());
                    }
                    Answer::Values(values) => {
                        self.checkpoints[usize::from(partition)] = round.end;
                        let failed = values.iter().zip(&round.of).filter(|(value, _)| matches!(value, Value::Error(_)));
                        recopy.extend(failed.filter_map(|(_, of)| *of));
                    }
                    Answer::Rejected { command, message } => {
                        let Some(Some(write)) = round.of.get(command).copied() else {
                            return Err(self.client.refused(partition, "a mark", message.as_bytes()));
                        };
                        recopy.push(write);
                        round.commands.remove(command);
                        round.of.remove(command);
                        again.push((partition, round));
                    }
                }
            }
            if behind {
                unheard.append(&mut recopy);
                self.recopy_some_if_refusable(unheard, writes);
                return Err(MigrateError::Behind);
            }
            rounds = again;
        }
        self.recopy_some_if_refusable(unheard, writes);
        recopy.sort_unstable();
        recopy.dedup();
        for write in recopy {
            self.recopy_keys_of(&writes[write]);
        }
        Ok(())
    }

    fn recopy_some_if_refusable(&mut self, mut some: Vec<usize>, writes: &[QueuedWrite]) {
        some.sort_unstable();
        some.dedup();
        for write in some {
            self.recopy_if_refusable(&writes[write]);
        }
    }

    /// Remembers what replicas of the target have confirmed, and removes the files of the disk queue before it.
    async fn confirm(&mut self, journal: &mut FeedJournal) -> Result<(), MigrateError> {
        if self.client.changes() != self.changes {
            return self.rewind(journal, false).await;
        }
        let applied = self.applied;
        let watermark = Watermark { name: watermark_name(self.index), number: journal.signed + 1 };
        if (applied == journal.base && self.settled.is_empty())
            || !self.unasked.is_empty()
            || !self.client.confirmed(CONFIRM_WITHIN, Some(&watermark)).await
        {
            return Ok(());
        }
        if self.client.changes() != self.changes {
            return self.rewind(journal, false).await;
        }
        self.confirmed.clone_from(&self.checkpoints);
        (journal.base, journal.signed) = (applied, watermark.number);
        journal.rewound &= applied < self.again_until;
        self.note_recopies(journal, false);
        journal.save(&self.folder)?;
        self.settled.clear();
        self.disk_queue.remove_until(applied).map_err(MigrateError::disk(&self.folder))
    }

    /// Looks at the checkpoints after a server of the target was replaced by another, and goes back to what is known to be safe when
    /// they have lost something. `always`: also when they have not.
    async fn rewind(&mut self, journal: &mut FeedJournal, always: bool) -> Result<(), MigrateError> {
        let known = self.checkpoints.clone();
        self.read_marks(journal.generation).await?;
        self.changes = self.client.changes();
        let less = |than: &dyn Fn(usize) -> u64| {
            self.partitions()
                .into_iter()
                .map(usize::from)
                .any(|partition| self.checkpoints[partition] < than(partition))
        };
        if less(&|partition| self.confirmed[partition].min(known[partition])) {
            return Err(MigrateError::TargetLost);
        }
        if !always && !less(&|partition| known[partition]) {
            return Ok(());
        }
        self.shared.progress.change(|status| status.rewinds += 1);
        self.again_until = known.iter().copied().max().unwrap_or(0).max(self.again_until);
        // Keys recopied since then may have been lost with the other writes.
        let settled = std::mem::take(&mut self.settled);
        for (from, key) in settled {
            self.queue_recopy(from, [key], journal.base.saturating_sub(1));
        }
        self.note_recopies(journal, true);
        journal.rewound = true;
        journal.save(&self.folder)?;
        // Values read again stay: they are written when their position is reached again.
        self.queue.clear();
        self.applied = journal.base;
        self.reached(journal.base);
        self.reader = DiskQueueReader::new(Arc::clone(&self.disk_queue));
        Ok(())
    }
}

/// The name of a feed's checkpoints.
pub(super) fn checkpoint_name(feed: usize) -> String {
    format!("m{feed}")
}

/// The value of a checkpoint: snapshot number and position.
pub(super) fn checkpoint_value(generation: u64, end: u64) -> Bytes {
    format!("{generation}/{end}").into()
}

/// The partitions of the target that a feed writes to.
pub(super) fn partitions_of(shared: &Shared, slots: &SlotSet) -> Vec<Partition> {
    if shared.partitions.cluster() { slots.iter().map(crate::slot::Slot::number).collect() } else { vec![0] }
}
