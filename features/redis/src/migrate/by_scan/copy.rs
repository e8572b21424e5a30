//! Copies keys: each as it is on the source when it is read, in the place of what the target has.

use regrow_sys::clock::now_ms;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use bytes::Bytes;
use regrow_redis_client::resp::{Command, Value};

use super::super::client::{Answer, ClientName, ReliableClient, Request};
use super::super::error::MigrateError;
use super::super::load::{in_db, judge, value};
use super::super::options::Shared;

use super::super::progress::{Stage, shown};
use super::super::scan::{polite_batch, polite_batch_bytes};
use super::super::verify::{BIG_BYTES, size_of_key};
use super::queue::Key;
use super::{ChangedKeys, Interrupted};
use crate::compare::dump::has_groups;

/// Streams with groups that are watched over, at most.
const STREAMS_MAX: usize = 1 << 20;

/// Copies the keys of one part of a feed's queue.
#[derive(Debug)]
pub(super) struct Copier {
    pub(super) shared: Shared,
    pub(super) feed: usize,
    part: usize,
    pub(super) source: ReliableClient,
    pub(super) target: ReliableClient,
    /// A word that no other copier has, and how many pieces it has sent.
    pub(super) word: String,
    pub(super) pieces: u64,
    /// Bytes of values read before they are written, about.
    batch_bytes: u64,
}

impl Copier {
    /// `who`: the name that all copiers of an attempt share.
    pub(super) fn new(shared: &Shared, feed: usize, part: usize, who: &Arc<ClientName>) -> Self {
        Self {
            shared: shared.clone(),
            feed,
            part,
            source: shared.source_carrier(),
            target: shared.client(who),
            word: format!("{}-{part}-{}", who.process, now_ms()),
            pieces: 0,
            batch_bytes: 0,
        }
    }

    /// Copies until an error.
    pub(super) async fn run(mut self) -> Result<Infallible, Interrupted> {
        let shared = self.shared.clone();
        let Some(changes) = shared.scans.get(self.feed) else { return Err(Interrupted::Failed(MigrateError::Stopped)) };
        let at_once = polite_batch(&mut self.source).await?;
        self.batch_bytes = polite_batch_bytes(at_once);
        loop {
            let part = self.part;
            let keys = changes.until(|queue| Some(queue.take(part, at_once)).filter(|keys| !keys.is_empty())).await;
            let mut by_db: BTreeMap<u32, Vec<Bytes>> = BTreeMap::new();
            for (db, name) in &keys {
                by_db.entry(*db).or_default().push(name.clone());
            }
            for (db, names) in by_db {
                self.copy(changes, db, names).await?;
            }
            if self.target.changes() > 0 {
                return Err(Interrupted::ReadAgain("a server of the target is another than before".to_owned()));
            }
            self.tell(&keys);
            changes.queue().done(part);
            changes.show(self.feed, &shared.progress);
        }
    }

    fn tell(&self, keys: &[Key]) {
        let live = self.shared.progress.stage(self.feed) == Some(Stage::Live);
        let count = keys.len() as u64;
        if live {
            keys.iter().for_each(|(db, name)| self.shared.written(*db, [name]));
            self.shared.progress.change(|status| status.writes += count);
        } else {
            self.shared.progress.feed(self.feed, |feed| feed.loaded_keys += count);
        }
    }

    async fn copy(&mut self, changes: &ChangedKeys, db: u32, names: Vec<Bytes>) -> Result<(), Interrupted> {
        let Some(to) = self.shared.options.databases.get(&db).copied() else { return Ok(()) };
        let look = |name: &Bytes| Request::plain(self.source.partitions().of(name), in_db(db, vec![size_of_key(name)]));
        let requests = names.iter().map(look).collect();
        let sizes = self.source.execute(requests).await?;
        let (mut some, mut bytes) = (Vec::new(), 0);
        for (name, answer) in names.into_iter().zip(sizes) {
            let size = match value(&answer, db) {
                Some(Value::Error(message)) => return Err(self.refused(&name, "MEMORY USAGE", message).into()),
                found => found.and_then(Value::int).and_then(|size| u64::try_from(size).ok()).unwrap_or(0),
            };
            if size > BIG_BYTES && self.copy_big(db, to, &name, size).await? {
                continue;
            }
            some.push(name);
            bytes += size;
            if bytes >= self.batch_bytes {
                self.copy_some(changes, db, to, std::mem::take(&mut some)).await?;
                bytes = 0;
            }
        }
        self.copy_some(changes, db, to, some).await
    }

    /// Copies keys whose values are held whole.
    async fn copy_some(
        &mut self,
        changes: &ChangedKeys,
        db: u32,
        to: u32,
        names: Vec<Bytes>,
    ) -> Result<(), Interrupted> {
        let (expiry_query, support) = (self.source.deployment().expiry_query(), self.target.deployment().support());
        let read = |name: &Bytes| {
            let mut commands = expiry_query.ask(name);
            commands.push(Command::new("DUMP").arg(name));
            Request::plain(self.source.partitions().of(name), in_db(db, commands))
        };
        let requests = names.iter().map(read).collect();
        let answers = self.source.execute(requests).await?;
        let (mut written, mut requests) = (Vec::new(), Vec::new());
        for (name, answer) in names.into_iter().zip(answers) {
            let Answer::Values(values) = &answer else {
                return Err(Interrupted::ReadAgain("an answer was lost".to_owned()));
            };
            let expiry = values.get(usize::from(db != 0)..).and_then(|values| expiry_query.of(values));
            let command = match values.get(usize::from(db != 0) + expiry_query.answers()) {
                Some(Value::Null) => {
                    changes.streams().remove(&(db, name.clone()));
                    Command::new("UNLINK").arg(&name)
                }
                Some(Value::Bulk(dump)) => {
                    if self.known(changes, db, &name, dump, expiry)? {
                        continue;
                    }
                    let dump =
                        support.convert_dump(dump, &|at| at).map_err(|error| MigrateError::unfit(&name, error))?;
                    let restore = Command::new("RESTORE").arg(&name).number(expiry.unwrap_or(0)).arg(dump);
                    restore.args(["REPLACE", "ABSTTL"])
                }
                Some(Value::Error(message)) => return Err(self.refused(&name, "DUMP", message).into()),
                _ => return Err(self.refused(&name, "DUMP", b"no answer").into()),
            };
            let partition = self.target.partitions().of(&name);
            requests.push(Request::plain(partition, in_db(to, vec![command])));
            written.push((name, partition));
        }
        for ((name, partition), answer) in written.iter().zip(self.target.execute(requests).await?) {
            judge(&self.target, *partition, name, &answer)?;
        }
        Ok(())
    }

    /// Whether the target has this of a stream already. Streams with groups are read again and again.
    fn known(
        &self,
        changes: &ChangedKeys,
        db: u32,
        name: &Bytes,
        dump: &Bytes,
        expiry: Option<u64>,
    ) -> Result<bool, MigrateError> {
        let mut streams = changes.streams();
        if !has_groups(dump) {
            streams.remove(&(db, name.clone()));
            return Ok(false);
        }
        if streams.len() >= STREAMS_MAX {
            return Err(MigrateError::refused(
                format!("the source has more than {STREAMS_MAX} streams with groups, which cannot all be watched over"),
                "migrate by replication",
            ));
        }
        let mut hasher = DefaultHasher::new();
        (dump, expiry).hash(&mut hasher);
        let print = hasher.finish();
        Ok(streams.insert((db, name.clone()), print) == Some(print))
    }

    /// The error for a key that cannot be read.
    pub(super) fn refused(&self, name: &[u8], command: &str, message: &[u8]) -> MigrateError {
        MigrateError::refused(
            format!(
                "the source does not give key \"{}\": {command}: {}",
                shown(name),
                String::from_utf8_lossy(message)
            ),
            "look at the key there, and at the rights of the user",
        )
    }
}
