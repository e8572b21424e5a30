//! Writes of several partitions, and writes that are applied alone.

use std::collections::BTreeMap;

use bytes::Bytes;
use regrow_redis_client::resp::{Command, Value};

use crate::slot::Slot;
use crate::slot_set::SlotSet;

use super::super::all_keys::sweep;
use super::super::client::{Answer, Request};
use super::super::disk_queue::QueuedWrite;
use super::super::error::MigrateError;
use super::super::journal::FeedJournal;
use super::super::load::in_db;
use super::super::partition::{Partition, Partitions};
use super::super::progress::shown;
use super::super::write_route::{WriteRoute, route_of_keys};
use super::{Applier, PartitionBatch};

impl Applier {
    /// A write that stands alone.
    pub(super) async fn apply_alone(
        &mut self,
        write: QueuedWrite,
        route: WriteRoute,
        journal: &FeedJournal,
    ) -> Result<(), MigrateError> {
        let (end, generation) = (write.end, journal.generation);
        let db = self.shared.options.databases.get(&write.db).copied().unwrap_or(0);
        self.shared.near(db, write.words.iter().skip(1).take(2).cloned());
        self.shared.written(write.db, write.words.iter().skip(1).take(2));
        match route {
            WriteRoute::Everywhere(words) => {
                for (address, values) in self.client.on_every_master(&[Command::of("a library", &words)]).await? {
                    if let Some(Value::Error(message)) = values.first()
                        // It is gone already: this was done before.
                        && !message.starts_with(b"ERR Library not found")
                    {
                        return Err(MigrateError::refused(
                            format!(
                                "{address} does not take a library of functions: {}",
                                String::from_utf8_lossy(message)
                            ),
                            "use a target that takes it, then run the same command again",
                        ));
                    }
                }
                Ok(())
            }
            WriteRoute::Flush { db } => {
                let to = match db {
                    Some(db) => match self.shared.options.databases.get(&db) {
                        Some(to) => Some(*to),
                        None => return Ok(()),
                    },
                    None => None,
                };
                self.flush(to, &write, generation).await
            }
            WriteRoute::Ask => {
                let ask = Command::new("COMMAND GETKEYS").args(&write.words);
                let partition = 0;
                let keys = match self.source.execute_one(Request::plain(partition, vec![ask])).await? {
                    Answer::Values(values) => values
                        .first()
                        .and_then(Value::array)
                        .map(|keys| keys.iter().filter_map(Value::bytes).cloned().collect::<Vec<_>>()),
                    _ => None,
                };
                match route_of_keys(&write.words, keys.unwrap_or_default(), &self.shared.partitions) {
                    WriteRoute::Partition(partition, words) => {
                        if self.checkpoints[usize::from(partition)] < end {
                            let commands = in_db(db, vec![Command::of("a live write", &words)]);
                            self.transact(partition, commands, generation, &write).await?;
                        }
                        Ok(())
                    }
                    WriteRoute::Recopy(keys) => {
                        self.recopy_keys(&write, keys);
                        Ok(())
                    }
                    _ => Err(refused_write(&write, "the source does not say which keys it writes")),
                }
            }
            WriteRoute::Refused(why) => Err(refused_write(&write, why)),
            WriteRoute::Nothing
            | WriteRoute::Begin
            | WriteRoute::End
            | WriteRoute::Recopy(_)
            | WriteRoute::RecopyAcross(_)
            | WriteRoute::Partition(..)
            | WriteRoute::Split(_)
            | WriteRoute::Gather { .. }
            | WriteRoute::Rename { .. }
            | WriteRoute::ListMove { .. } => Ok(()),
        }
    }

    /// Writes that read other partitions than they write, or change two: what is to be done in the partitions that they write is added, and
    /// what is to be taken away after that is the answer.
    pub(super) async fn gather(
        &mut self,
        routes: Vec<(usize, WriteRoute)>,
        writes: &[QueuedWrite],
        partitions: &mut BTreeMap<Partition, PartitionBatch>,
        generation: u64,
    ) -> Result<BTreeMap<Partition, PartitionBatch>, MigrateError> {
        let mut after = BTreeMap::new();
        let (mut todo, mut looks, mut expected) = (Vec::new(), Vec::new(), Vec::new());
        for (number, route) in routes {
            let write = &writes[number];
            let db = self.shared.options.databases.get(&write.db).copied().unwrap_or(0);
            self.shared.near(db, write.words.iter().skip(1).take(2).cloned());
            self.shared.written(write.db, write.words.iter().skip(1).take(2));
            let reach = PartitionAccess::of(&route, &self.shared.partitions);
            self.note(false, write, if reach.taken.is_some() { &[1, 2] } else { &[1] });
            let behind = |partition: Partition| self.checkpoints[usize::from(partition)] < write.end;
            let writes_it = behind(reach.written);
            if writes_it && self.ahead(write.db, &reach.read, write.end) {
                self.recopy_keys_of(write);
                continue;
            }
            if let Some((partition, command)) = reach.taken.filter(|(partition, _)| behind(*partition)) {
                after.insert(partition, PartitionBatch::of_one(number, write.end, vec![command]));
            }
            if writes_it {
                let count = reach.looks.len();
                looks.extend(reach.looks.into_iter().map(|mut look| {
                    let checkpoint = self.checkpoint(look.partition, generation, write.end);
                    look.commands.insert(0, Command::new("GET").arg(checkpoint.key));
                    expected.push(checkpoint.before);
                    look
                }));
                todo.push((number, route, reach.written, reach.read, count));
            }
        }
        let mut answers = Vec::new();
        for (answer, checkpoint) in self.client.execute(looks).await?.into_iter().zip(expected) {
            let mut values = if let Answer::Values(values) = answer { values } else { Vec::new() };
            // A server that has taken over and lost writes answers with an older value, or none.
            if values.is_empty() || values.remove(0).bytes() != checkpoint.as_ref() {
                return Err(MigrateError::Behind);
            }
            answers.push(values);
        }
        let mut answers = answers.into_iter();
        for (number, route, partition, read, count) in todo {
            let found: Vec<Vec<Value>> = answers.by_ref().take(count).collect();
            if let Some((key, message)) = refused_look(&route, &read, &found) {
                return Err(self.client.refused(self.shared.partitions.of(key), "DUMP", message));
            }
            match on_copies(route, &found, |copy| self.shared.partitions.key(partition, &format!("t{copy}"))) {
                Some(commands) => {
                    partitions.insert(partition, PartitionBatch::of_one(number, writes[number].end, commands));
                }
                None => {
                    // Then nothing is taken away, either: the keys are copied again, both of them.
                    after.retain(|_, round: &mut PartitionBatch| round.of != [Some(number)]);
                    self.recopy_keys_of(&writes[number]);
                }
            }
        }
        Ok(after)
    }

    fn note(&self, recopy: bool, write: &QueuedWrite, keys: &[usize]) {
        let keys = keys.iter().filter_map(|index| write.words.get(*index)).map(Bytes::as_ref);
        self.shared.progress.count_special(recopy, &write.words[0], keys);
    }

    /// A transaction of one partition for a write that stands alone.
    async fn transact(
        &mut self,
        partition: Partition,
        commands: Vec<Command>,
        generation: u64,
        write: &QueuedWrite,
    ) -> Result<(), MigrateError> {
        let checkpoint = Some(self.checkpoint(partition, generation, write.end));
        match self.client.execute_one(Request { partition, commands, checkpoint }).await? {
            Answer::Behind => Err(MigrateError::Behind),
            Answer::Done => {
                self.checkpoints[usize::from(partition)] = write.end;
                self.recopy_if_refusable(write);
                Ok(())
            }
            Answer::Values(values) => {
                self.checkpoints[usize::from(partition)] = write.end;
                if values.iter().any(|value| matches!(value, Value::Error(_))) {
                    self.recopy_keys_of(write);
                }
                Ok(())
            }
            Answer::Rejected { .. } => {
                self.recopy_keys_of(write);
                Ok(())
            }
        }
    }

    /// Whether what is to be read has gone on beyond a position: after a fail-over of the target partitions may be at different ones,
    /// and then a value is not the one that a write there meant. Nor is one that is still to be copied again.
    fn ahead(&self, db: u32, keys: &[Bytes], end: u64) -> bool {
        keys.iter()
            .any(|key| self.checkpoints[usize::from(self.shared.partitions.of(key))] >= end || self.stale(db, key))
    }

    /// Removes all keys of the feed, of one database or of all, in the partitions that are not beyond it. Their checkpoints go
    /// with it: done again after a kill, it would remove what was written since.
    async fn flush(&mut self, db: Option<u32>, write: &QueuedWrite, generation: u64) -> Result<(), MigrateError> {
        let partitions: Vec<Partition> = self
            .partitions()
            .into_iter()
            .filter(|partition| self.checkpoints[usize::from(*partition)] < write.end)
            .collect();
        let slots: SlotSet = if self.shared.partitions.cluster() {
            partitions.iter().filter_map(|partition| Slot::new(*partition)).collect()
        } else if partitions.is_empty() {
            SlotSet::new()
        } else {
            self.slots.clone()
        };
        if slots.is_empty() {
            return Ok(());
        }
        sweep(&self.shared, &mut self.client, &slots, None, db).await?;
        let request = |partition: &Partition| Request {
            partition: *partition,
            commands: Vec::new(),
            checkpoint: Some(self.checkpoint(*partition, generation, write.end)),
        };
        let requests: Vec<Request> = partitions.iter().map(request).collect();
        for (partition, answer) in partitions.iter().zip(self.client.execute(requests).await?) {
            match answer {
                Answer::Behind => return Err(MigrateError::Behind),
                Answer::Rejected { message, .. } => {
                    return Err(self.client.refused(*partition, "SET", message.as_bytes()));
                }
                Answer::Done | Answer::Values(_) => self.checkpoints[usize::from(*partition)] = write.end,
            }
        }
        Ok(())
    }
}

/// The partitions that a multi-partition write touches, and the values that it needs.
struct PartitionAccess {
    written: Partition,
    /// Keys that it reads.
    read: Vec<Bytes>,
    /// The requests that read them.
    looks: Vec<Request>,
    /// The command that removes the source key or element afterwards, with its partition.
    taken: Option<(Partition, Command)>,
}

impl PartitionAccess {
    fn of(route: &WriteRoute, partitions: &Partitions) -> Self {
        let value = |key: &Bytes| {
            Request::plain(
                partitions.of(key),
                vec![Command::new("DUMP").arg(key), Command::new("PEXPIRETIME").arg(key)],
            )
        };
        match route {
            WriteRoute::Rename { from, to } => Self {
                written: partitions.of(to),
                read: vec![from.clone()],
                looks: vec![value(from)],
                taken: Some((partitions.of(from), Command::new("UNLINK").arg(from))),
            },
            WriteRoute::ListMove { from, to, from_head, .. } => {
                let look = Command::new("LINDEX").arg(from).number(if *from_head { 0 } else { -1 });
                let pop = Command::new(if *from_head { "LPOP" } else { "RPOP" }).arg(from);
                Self {
                    written: partitions.of(to),
                    read: vec![from.clone()],
                    looks: vec![Request::plain(partitions.of(from), vec![look])],
                    taken: Some((partitions.of(from), pop)),
                }
            }
            WriteRoute::Gather { partition, words, reads } => {
                let read: Vec<Bytes> = reads.iter().filter_map(|index| words.get(*index).cloned()).collect();
                Self { written: *partition, looks: read.iter().map(value).collect(), read, taken: None }
            }
            _ => Self { written: 0, read: Vec::new(), looks: Vec::new(), taken: None },
        }
    }
}

/// A value that the server does not give, with the key and its words.
fn refused_look<'a>(route: &WriteRoute, read: &'a [Bytes], found: &'a [Vec<Value>]) -> Option<(&'a Bytes, &'a Bytes)> {
    if matches!(route, WriteRoute::ListMove { .. }) {
        return None;
    }
    read.iter().zip(found).find_map(|(key, values)| match values.first() {
        Some(Value::Error(message)) => Some((key, message)),
        _ => None,
    })
}

/// The commands for the written partition, given the values read from the others; `None`: those values do not fit the
/// write. `copy`: names for copies in that partition.
fn on_copies(route: WriteRoute, found: &[Vec<Value>], copy: impl Fn(usize) -> Bytes) -> Option<Vec<Command>> {
    let value = |values: &Vec<Value>| values.first().and_then(Value::bytes).cloned();
    let expiry = |values: &Vec<Value>| values.get(1).and_then(Value::int).unwrap_or(-1).max(0);
    match route {
        WriteRoute::Gather { mut words, reads, .. } => {
            let (mut commands, mut copies) = (Vec::new(), Vec::new());
            for (number, (index, values)) in reads.iter().zip(found).enumerate() {
                let copy = copy(number);
                commands.push(Command::new("UNLINK").arg(&copy));
                // COPY takes the expiry along.
                let restore =
                    |value| Command::new("RESTORE").arg(&copy).number(expiry(values)).arg(value).arg("ABSTTL");
                commands.extend(value(values).map(restore));
                words[*index] = copy.clone();
                copies.push(copy);
            }
            commands.push(Command::of("a live write", &words));
            commands.push(Command::new("UNLINK").args(&copies));
            Some(commands)
        }
        WriteRoute::Rename { to, .. } => {
            let values = found.first()?;
            let restore = Command::new("RESTORE").arg(&to).number(expiry(values)).arg(value(values)?);
            Some(vec![restore.args(["REPLACE", "ABSTTL"])])
        }
        WriteRoute::ListMove { to, to_head, .. } => {
            Some(vec![Command::new(if to_head { "LPUSH" } else { "RPUSH" }).arg(&to).arg(value(found.first()?)?)])
        }
        _ => None,
    }
}

fn refused_write(write: &QueuedWrite, why: &str) -> MigrateError {
    let name = String::from_utf8_lossy(&write.words[0]).to_uppercase();
    let keys: Vec<String> = write.words.iter().skip(1).take(3).map(|word| shown(word)).collect();
    MigrateError::refused(
        format!("the source's {name} ({}) cannot be carried over: {why}", keys.join(", ")),
        "stop such writes and begin anew with an empty state folder and target",
    )
}
