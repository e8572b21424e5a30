//! Copies big values in pieces, so that no server is blocked and memory stays bounded.
//!
//! A write during the copy may be in some pieces and not in others. It sends an event, and the key is copied again.

use bytes::Bytes;
use regrow_redis_client::connection::Error;
use regrow_redis_client::resp::{Command, Value};

use crate::compare::pages::{Pages, length_command};
use crate::rebuild::{Dialect, Rebuild};

use super::super::client::{Checkpoint, Request};
use super::super::error::MigrateError;
use super::super::load::{in_db, judge};
use super::Interrupted;
use super::copy::Copier;

/// Bytes of one piece, about.
const PIECE_BYTES: u64 = 4 << 20;
/// Elements of one piece, at most.
const ELEMENTS_MAX: u64 = 10_000;
/// Memory of a value that is not cut (a stream, a module's, a hash whose fields may expire), at most: what `DUMP` gives of it has
/// to fit into one answer.
const WHOLE_MAX: u64 = 1 << 30;

impl Copier {
    /// Copies a value of so many bytes of memory in pieces. False: values of its type are not cut.
    pub(super) async fn copy_big(&mut self, db: u32, to: u32, name: &Bytes, size: u64) -> Result<bool, Interrupted> {
        let kind = self.ask(db, name, Command::new("TYPE").arg(name)).await?;
        let kind = kind.text().unwrap_or_default();
        match kind {
            "none" => return Ok(false),
            "string" | "list" | "set" | "zset" => {}
            // Reading a hash field by field does not return the fields' expiries.
            "hash" if !self.source.deployment().field_expiries() => {}
            kind if size > WHOLE_MAX => {
                return Err(MigrateError::refused(
                    format!(
                        "key \"{}\" ({kind}) uses {} MiB: values of this type are not copied in pieces, and this one does not fit into one",
                        super::super::progress::shown(name),
                        size >> 20
                    ),
                    "make it smaller, or migrate by replication",
                )
                .into());
            }
            _ => return Ok(false),
        }
        match self.copy_pieces(db, to, name, size, kind).await {
            // It is of another type now: there will be an event, but nothing of it may stay out of the queue until then.
            Err(Interrupted::Failed(MigrateError::Server(Error::Reply { message, .. })))
                if message.starts_with("WRONGTYPE") =>
            {
                if let Some(changes) = self.shared.scans.get(self.feed) {
                    changes.touch([(db, name.clone())]);
                }
                Ok(true)
            }
            done => done.map(|()| true),
        }
    }

    async fn copy_pieces(&mut self, db: u32, to: u32, name: &Bytes, size: u64, kind: &str) -> Result<(), Interrupted> {
        let length = match length_command(kind) {
            Some(length) => self.ask(db, name, Command::new(length).arg(name)).await?.int(),
            None => None,
        };
        let length = length.and_then(|length| u64::try_from(length).ok()).unwrap_or(0).max(1);
        let step = match kind {
            "string" => PIECE_BYTES,
            _ => (PIECE_BYTES.saturating_mul(length) / size.max(1)).clamp(1, ELEMENTS_MAX),
        };
        let Some(mut pages) = Pages::new(name.clone(), kind, step) else { return Ok(()) };
        let mut rebuild = Rebuild::new(name.clone(), Dialect::Seven);
        self.put(name, None, in_db(to, vec![Command::new("UNLINK").arg(name)])).await?;
        while let Some(command) = pages.command() {
            if let Some(piece) = pages.piece(&self.ask(db, name, command).await?) {
                self.pieces += 1;
                let piece_of = format!("{}/{}", self.word, self.pieces);
                self.put(name, Some(piece_of), in_db(to, rebuild.commands(&piece))).await?;
            }
        }
        let expiry_query = self.source.deployment().expiry_query();
        let partition = self.source.partitions().of(name);
        let expiry = self.source.values(partition, in_db(db, expiry_query.ask(name))).await?;
        let mut end = vec![Command::new("DEL").arg(self.checkpoint(name))];
        if let Some(at) = expiry.get(usize::from(db != 0)..).and_then(|values| expiry_query.of(values)) {
            end.extend(in_db(to, vec![Command::new("PEXPIREAT").arg(name).number(at)]));
        }
        self.put(name, None, end).await
    }

    async fn ask(&mut self, db: u32, name: &Bytes, command: Command) -> Result<Value, Interrupted> {
        let partition = self.source.partitions().of(name);
        let values = self.source.values(partition, in_db(db, vec![command])).await?;
        Ok(values.into_iter().nth(usize::from(db != 0)).unwrap_or(Value::Null))
    }

    fn checkpoint(&self, name: &[u8]) -> Bytes {
        self.target.partitions().key(self.target.partitions().of(name), &format!("l{}", self.feed))
    }

    /// Carries commands to the target; a piece exactly once.
    async fn put(&mut self, name: &Bytes, piece: Option<String>, commands: Vec<Command>) -> Result<(), Interrupted> {
        let partition = self.target.partitions().of(name);
        let checkpoint =
            piece.map(|value| Checkpoint { key: self.checkpoint(name), value: value.into(), before: None });
        let answer = self.target.execute_one(Request { partition, commands, checkpoint }).await?;
        Ok(judge(&self.target, partition, name, &answer)?)
    }
}
