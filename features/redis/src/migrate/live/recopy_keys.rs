//! Keys that are copied from the source again, because a write of them was refused or has no meaning on the target.
//!
//! A refusal is known only after the checkpoint has moved past the write. So the journal has these keys on disk before the next window
//! begins. After a kill, the writes of the last window count as refused, because their answers may have been lost.
//!
//! Until a key is copied, writes that read it would be wrong as well: such a write is skipped, and the keys that it writes are
//! copied again, too. So that this ends while clients go on writing, all waiting keys are read at about one position, and only
//! keys that a write changes are added.

use regrow_sys::clock::now_ms;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use regrow_redis_client::resp::{Command, Value};

use super::super::client::{Answer, ReliableClient, Request};
use super::super::disk_queue::{DiskQueueReader, QueuedWrite};
use super::super::error::MigrateError;
use super::super::expiry_query::ExpiryQuery;
use super::super::journal::FeedJournal;
use super::super::load::in_db;

use super::super::partition::{Partition, own};
use super::super::progress::shown;
use super::super::write_route::{across, touched};
use super::{Applier, PartitionBatch, ROUND_WRITES, Recopy, TRANSACTION_FACTOR};

/// Keys to be copied again that are kept; with more, a new snapshot is less work.
pub(in super::super) const KEPT_MAX: usize = 200_000;
/// Writes whose keys are asked for at once.
const ASKED_AT_ONCE: usize = 500;
/// Keys read in one transaction of the source, and written in one exchange with the target.
const KEYS_AT_ONCE: usize = 50;
/// Keys that are read before the first of them is written, and bytes of their values, about.
const READ_MAX: usize = 5000;
const READ_BYTES_MAX: usize = 16 << 20;

impl Applier {
    /// Has the keys of a write copied again, because it was refused or means nothing on the target.
    pub(super) fn recopy_keys_of(&mut self, write: &QueuedWrite) {
        if let Some(keys) = across(&write.words, write.db) {
            return self.recopy_keys_across(write, keys);
        }
        match touched(&write.words) {
            Some(touched) => self.recopy_keys(write, touched.writes),
            None => self.unasked.push((write.clone(), true)),
        }
    }

    /// The same, where the keys are known.
    pub(super) fn recopy_keys(&mut self, write: &QueuedWrite, keys: Vec<Bytes>) {
        self.shared.progress.count_special(true, &write.words[0], keys.iter().map(Bytes::as_ref));
        self.shared.written(write.db, &keys);
        self.queue_recopy(write.db, keys, write.end.saturating_sub(1));
    }

    /// The same, where they are in several databases.
    pub(super) fn recopy_keys_across(&mut self, write: &QueuedWrite, keys: Vec<(u32, Bytes)>) {
        self.shared.progress.count_special(true, &write.words[0], keys.iter().take(1).map(|(_, key)| key.as_ref()));
        for (db, key) in keys {
            self.shared.written(db, [&key]);
            self.queue_recopy(db, [key], write.end.saturating_sub(1));
        }
    }

    /// Takes a write that was executed, but whose answer was not heard: it may have been refused.
    pub(super) fn recopy_if_refusable(&mut self, write: &QueuedWrite) {
        if !may_be_refused(&write.words) {
            return;
        }
        if let Some(keys) = across(&write.words, write.db) {
            return keys.into_iter().for_each(|(db, key)| self.queue_recopy(db, [key], write.end.saturating_sub(1)));
        }
        match touched(&write.words) {
            Some(touched) => self.queue_recopy(write.db, touched.writes, write.end.saturating_sub(1)),
            None => self.unasked.push((write.clone(), false)),
        }
    }

    /// Has keys copied again that depend on others which are not as they should be yet. Whether the write is one that does.
    pub(super) fn depends_on_stale(&mut self, write: &QueuedWrite) -> bool {
        if self.recopy.is_empty() && self.pending.is_empty() {
            return false;
        }
        if let Some(keys) = across(&write.words, write.db) {
            let tainted = write.words.get(1).is_some_and(|key| self.stale(write.db, key));
            if tainted {
                self.recopy_keys_across(write, keys);
            }
            return tainted;
        }
        let Some(touched) = touched(&write.words) else { return false };
        let tainted = touched.reads.iter().any(|key| self.stale(write.db, key));
        if tainted {
            self.recopy_keys(write, touched.writes);
        }
        tainted
    }

    /// Whether a key of the source is still to be copied again.
    pub(super) fn stale(&self, from: u32, key: &Bytes) -> bool {
        (!self.pending.is_empty() && self.pending.contains(&(from, key.clone())))
            || (!self.recopy.is_empty()
                && self
                    .shared
                    .options
                    .databases
                    .get(&from)
                    .is_some_and(|db| self.recopy.contains_key(&(*db, key.clone()))))
    }

    /// Up to here all is on the target as it should be.
    pub(super) fn consistent_position(&self) -> u64 {
        let pending = if self.pending.is_empty() { None } else { Some(self.pending_since) };
        let unasked = self.unasked.iter().map(|(write, _)| write.end.saturating_sub(1)).min();
        let recopy = self.recopy.values().map(|recopy| recopy.since).min();
        [pending, unasked, recopy].into_iter().flatten().min().map_or(self.applied, |since| since.min(self.applied))
    }

    /// Marks keys to be copied again.
    pub(super) fn queue_recopy(&mut self, from: u32, keys: impl IntoIterator<Item = Bytes>, since: u64) {
        let since = if self.pending.is_empty() { since } else { self.pending_since.min(since) };
        let before = self.pending.len();
        self.pending.extend(keys.into_iter().filter(|key| !own(key)).map(|key| (from, key)));
        if !self.pending.is_empty() {
            self.pending_since = since;
        }
        self.unkept |= self.pending.len() > before;
    }

    /// Finds the keys of writes that only the source knows.
    pub(super) async fn find_keys(&mut self) -> Result<(), MigrateError> {
        let unasked = std::mem::take(&mut self.unasked);
        for writes in unasked.chunks(ASKED_AT_ONCE) {
            let ask = |(write, _): &(QueuedWrite, bool)| {
                Request::plain(0, vec![Command::new("COMMAND GETKEYS").args(&write.words)])
            };
            let answers = self.source.execute(writes.iter().map(ask).collect()).await?;
            for ((write, named), answer) in writes.iter().zip(answers) {
                let Answer::Values(values) = answer else { continue };
                // A command without keys is answered with an error.
                let keys = values.first().and_then(Value::array).unwrap_or_default();
                let keys = keys.iter().filter_map(Value::bytes).cloned().collect();
                if *named {
                    self.recopy_keys(write, keys);
                } else {
                    self.queue_recopy(write.db, keys, write.end.saturating_sub(1));
                }
            }
        }
        Ok(())
    }

    /// Makes sure that no key to be copied again is forgotten when we are killed. This comes before the next window's checkpoints move on,
    /// because only the last window is looked at with doubt after a kill.
    pub(super) fn save_recopies(&mut self, journal: &mut FeedJournal) -> Result<(), MigrateError> {
        if !std::mem::take(&mut self.unkept) {
            return Ok(());
        }
        if self.pending.len() + self.recopy.len() + self.settled.len() > KEPT_MAX {
            return Err(MigrateError::TargetLost);
        }
        if self.note_recopies(journal, true) { journal.save(&self.folder) } else { Ok(()) }
    }

    /// Notes what is to be copied again in the journal. Whether something is new there.
    pub(super) fn note_recopies(&self, journal: &mut FeedJournal, settled: bool) -> bool {
        let pending = self.pending.iter().map(|(db, name)| (*db, name));
        let recopy = self.recopy.iter().map(|((_, name), recopy)| (recopy.from, name));
        let settled = self.settled.iter().filter(|_| settled).map(|(db, name)| (*db, name));
        journal.set_recopy(pending.chain(recopy).chain(settled))
    }

    /// Where the process before may not have heard, or not have kept, that writes were refused: after the first position, up to
    /// the second. That is its last round, or all that it did again after a fail-over.
    pub(super) fn find_unanswered(&self, journal: &FeedJournal) -> Result<(u64, u64), MigrateError> {
        let until = self.checkpoints.iter().copied().max().unwrap_or(0);
        let mut from = journal.base;
        if journal.rewound || until <= from {
            return Ok((from, until));
        }
        let mut reader = DiskQueueReader::new(Arc::clone(&self.disk_queue));
        let mut ends = VecDeque::new();
        while let Some(frame) = reader.try_next().map_err(MigrateError::disk(&self.folder))? {
            for write in frame.writes.iter().filter(|write| write.end > journal.base && write.end <= until) {
                ends.push_back(write.end);
                if ends.len() > ROUND_WRITES * TRANSACTION_FACTOR + 1 {
                    from = ends.pop_front().unwrap_or(from);
                }
            }
            if frame.position.offset > until {
                break;
            }
        }
        Ok((from, until))
    }

    /// Writes keys again whose position is reached, and reads those that wait.
    pub(super) async fn write_recopies(&mut self, journal: &FeedJournal) -> Result<(), MigrateError> {
        loop {
            self.copy_due(journal).await?;
            if !self.recopy.is_empty() || self.pending.is_empty() {
                return Ok(());
            }
            self.read_pending().await?;
        }
    }

    /// Reads keys that wait, as many as may be held.
    async fn read_pending(&mut self) -> Result<(), MigrateError> {
        let expiry_query = self.source.deployment().expiry_query();
        let mut bytes = 0;
        while bytes < READ_BYTES_MAX && self.recopy.len() < READ_MAX && !self.pending.is_empty() {
            let some: Vec<(u32, Bytes)> = self.pending.iter().take(KEYS_AT_ONCE).cloned().collect();
            let mut by_place: BTreeMap<(Partition, u32), Vec<Bytes>> = BTreeMap::new();
            for (from, key) in &some {
                let partition = self.shared.source_partitions.of(key);
                by_place.entry((partition, *from)).or_default().push(key.clone());
            }
            let requests = by_place
                .iter()
                .map(|((partition, from), keys)| Request::plain(*partition, look(*from, keys, expiry_query)))
                .collect();
            for (((partition, from), keys), answer) in by_place.iter().zip(self.source.execute(requests).await?) {
                let values = if let Answer::Values(values) = answer { values } else { Vec::new() };
                let (found, at) = seen(&self.source, *partition, keys, &values)?;
                let Some(db) = self.shared.options.databases.get(from).copied() else { continue };
                for (key, value) in keys.iter().zip(found) {
                    bytes += value.as_ref().map_or(0, |(value, _)| value.len());
                    let recopy = Recopy { from: *from, value, at, since: self.pending_since };
                    self.recopy.insert((db, key.clone()), recopy);
                }
            }
            for key in some {
                self.pending.remove(&key);
            }
        }
        Ok(())
    }

    /// Writes the keys that were read again, of those whose position is reached.
    async fn copy_due(&mut self, journal: &FeedJournal) -> Result<(), MigrateError> {
        // All before the next write is applied.
        let reached = self.queue.front().map_or(self.read.offset, |next| next.end - 1);
        let due: Vec<(u32, Bytes)> =
            self.recopy.iter().filter(|(_, recopy)| recopy.at <= reached).map(|(key, _)| key.clone()).collect();
        for keys in due.chunks(KEYS_AT_ONCE) {
            self.copy_some(keys, journal.generation).await?;
        }
        Ok(())
    }

    async fn copy_some(&mut self, keys: &[(u32, Bytes)], generation: u64) -> Result<(), MigrateError> {
        let (now, support) = (now_ms(), self.shared.target.support());
        let mut partitions: BTreeMap<Partition, PartitionBatch> = BTreeMap::new();
        for (number, (db, key)) in keys.iter().enumerate() {
            let Some(recopy) = self.recopy.get(&(*db, key.clone())) else { continue };
            let command = match &recopy.value {
                Some((value, expiry)) => {
                    let expiry = if *expiry == 0 { 0 } else { self.shared.expiry(*expiry, now) };
                    self.shared.near(*db, [key.clone()]);
                    let value = support.convert_dump(value, &|at| self.shared.field_expiry(at, now));
                    let value = value.map_err(|error| MigrateError::unfit(key, error))?;
                    Command::new("RESTORE").arg(key).number(expiry).arg(value).args(["REPLACE", "ABSTTL"])
                }
                None => Command::new("UNLINK").arg(key),
            };
            let partition = self.shared.partitions.of(key);
            partitions.entry(partition).or_default().add(
                number,
                *db,
                command,
                self.checkpoints[usize::from(partition)].max(recopy.at),
            );
        }
        let requests =
            partitions.iter().map(|(partition, round)| self.request(*partition, round, generation)).collect();
        for ((partition, round), answer) in partitions.iter().zip(self.client.execute(requests).await?) {
            match answer {
                Answer::Behind => return Err(MigrateError::Behind),
                Answer::Rejected { message, .. } => {
                    return Err(self.client.refused(*partition, "RESTORE", message.as_bytes()));
                }
                Answer::Values(values) => {
                    let refused = values.iter().zip(&round.of).find_map(|(value, of)| match value {
                        Value::Error(message) => Some((keys.get((*of)?)?, message)),
                        _ => None,
                    });
                    if let Some(((_, key), message)) = refused {
                        let (key, message) = (shown(key), String::from_utf8_lossy(message));
                        return Err(MigrateError::refused(
                            format!("the target does not take key \"{key}\": {message}"),
                            "remove what is in the way, then run the same command again",
                        ));
                    }
                }
                Answer::Done => {}
            }
            self.checkpoints[usize::from(*partition)] = round.end;
        }
        for (db, key) in keys {
            if let Some(recopy) = self.recopy.remove(&(*db, key.clone())) {
                self.settled.insert((recopy.from, key.clone()));
            }
        }
        Ok(())
    }
}

/// Whether a command that a server understands may be refused for what its key holds.
fn may_be_refused(words: &[Bytes]) -> bool {
    let name = words.first().map(|name| name.to_ascii_uppercase()).unwrap_or_default();
    match name.as_slice() {
        b"DEL" | b"UNLINK" | b"MSET" | b"PERSIST" | b"PEXPIREAT" => false,
        b"SET" => words.iter().skip(3).any(|word| word.eq_ignore_ascii_case(b"GET")),
        _ => true,
    }
}

/// A key's value on a server, and when it expires (0: never); `None`: it is not there.
pub(in super::super) type Seen = Option<(Bytes, u64)>;

/// The commands that read the values of keys in one partition together with the position of their replication stream.
fn look(db: u32, keys: &[Bytes], expiry_query: ExpiryQuery) -> Vec<Command> {
    let mut commands = vec![Command::new("MULTI")];
    for key in keys {
        commands.push(Command::new("DUMP").arg(key));
        commands.extend(expiry_query.ask(key));
    }
    commands.extend([Command::new("INFO").arg("replication"), Command::new("EXEC")]);
    in_db(db, commands)
}

/// The values of keys and the position, of what [`look`] was answered.
fn seen(
    source: &ReliableClient,
    partition: Partition,
    keys: &[Bytes],
    values: &[Value],
) -> Result<(Vec<Seen>, u64), MigrateError> {
    let errors = |values: &[Value]| {
        values.iter().find_map(|value| match value {
            Value::Error(message) => Some(message.clone()),
            _ => None,
        })
    };
    let done = values.iter().find_map(|value| if let Value::Array(done) = value { Some(done) } else { None });
    if let Some(message) = errors(values).or_else(|| errors(done?)) {
        return Err(source.refused(partition, "DUMP", &message));
    }
    let expiry_query = source.deployment().expiry_query();
    let each = 1 + expiry_query.answers();
    let at = done
        .and_then(|done| done.get(each * keys.len())?.text())
        .and_then(|text| regrow_redis_client::info::Info::parse(text).number("master_repl_offset"))
        .and_then(|at| u64::try_from(at).ok());
    let (Some(done), Some(at)) = (done, at) else {
        let key = keys.first().map_or_else(String::new, |key| shown(key));
        return Err(MigrateError::refused(
            format!("the source does not tell the value of key \"{key}\" together with its position"),
            "see what its log says",
        ));
    };
    let value = |found: &[Value]| {
        let (value, expiry) = found.split_first()?;
        Some((value.bytes()?.clone(), expiry_query.of(expiry).unwrap_or(0)))
    };
    Ok((done[..each * keys.len()].chunks(each).map(value).collect(), at))
}

/// The values of keys on the source, each with the position of the source's stream at that moment. The caller bounds their size.
pub(in super::super) async fn read_at(
    source: &mut ReliableClient,
    db: u32,
    keys: &[Bytes],
) -> Result<Vec<(Seen, u64)>, MigrateError> {
    let mut partitions: BTreeMap<Partition, Vec<usize>> = BTreeMap::new();
    for (index, key) in keys.iter().enumerate() {
        partitions.entry(source.partitions().of(key)).or_default().push(index);
    }
    let groups: Vec<(Partition, Vec<usize>, Vec<Bytes>)> = partitions
        .iter()
        .flat_map(|(partition, indexes)| indexes.chunks(KEYS_AT_ONCE).map(|some| (*partition, some.to_vec())))
        .map(|(partition, some)| {
            let keys = some.iter().map(|index| keys[*index].clone()).collect();
            (partition, some, keys)
        })
        .collect();
    let expiry_query = source.deployment().expiry_query();
    let requests =
        groups.iter().map(|(partition, _, keys)| Request::plain(*partition, look(db, keys, expiry_query))).collect();
    let mut found = vec![(None, 0); keys.len()];
    for ((partition, indexes, keys), answer) in groups.iter().zip(source.execute(requests).await?) {
        let values = if let Answer::Values(values) = answer { values } else { Vec::new() };
        let (some, at) = seen(source, *partition, keys, &values)?;
        for (index, value) in indexes.iter().zip(some) {
            found[*index] = (value, at);
        }
    }
    Ok(found)
}
