//! Exact expiries from sources before 7.0.
//!
//! These replicate the time that is left, not the time of the expiry, and the delay of the stream is not known. So after such a
//! write the source is asked when the key expires. Its answer may belong to a later write; that one is followed by a question of
//! its own, so the last answer is right. Meanwhile a key may have a wrong expiry or none, and pass that on when it is renamed or
//! copied. So the source is asked about the new key, too, and an expiry that the source does not have is removed.

use regrow_redis_client::resp::{Command, Value};
use regrow_sys::clock::now_ms;

use super::super::client::{Answer, Request};
use super::super::deferred_expiry::has_expiry;
use super::super::disk_queue::QueuedWrite;
use super::super::error::MigrateError;
use super::super::load::in_db;

use super::Applier;

/// The TTL reported for a key that exists and does not expire.
const LASTS: i64 = -1;

/// Keys asked for at once.
const AT_ONCE: usize = 500;

impl Applier {
    /// Notes keys that a write gives an expiry, of its own or that of another key.
    pub(super) fn note_relative(&mut self, write: &QueuedWrite) {
        let carries = write.words.first().is_some_and(|name| {
            [&b"RENAME"[..], b"RENAMENX", b"COPY"].iter().any(|carrying| name.eq_ignore_ascii_case(carrying))
        });
        if has_expiry(&write.words) || carries {
            self.relative
                .extend(write.words.iter().skip(1).take(1 + usize::from(carries)).map(|key| (write.db, key.clone())));
        }
    }

    /// Sets the expiries of keys that were written with relative ones.
    pub(super) async fn exact_expiries(&mut self) -> Result<(), MigrateError> {
        let relative: Vec<_> = std::mem::take(&mut self.relative).into_iter().collect();
        let expiry_query = self.source.deployment().expiry_query();
        for keys in relative.chunks(AT_ONCE) {
            let ask = keys
                .iter()
                .map(|(from, key)| {
                    Request::plain(self.shared.source_partitions.of(key), in_db(*from, expiry_query.ask(key)))
                })
                .collect();
            let mut requests = Vec::new();
            for ((from, key), answer) in keys.iter().zip(self.source.execute(ask).await?) {
                let Answer::Values(values) = answer else { continue };
                let values = values.get(usize::from(*from != 0)..).unwrap_or_default();
                let Some(db) = self.shared.options.databases.get(from).copied() else { continue };
                let set = match (expiry_query.of(values), values.first().and_then(Value::int)) {
                    (Some(at), _) => {
                        self.shared.near(db, [key.clone()]);
                        Command::new("PEXPIREAT").arg(key).number(self.shared.expiry(at, now_ms()))
                    }
                    (None, Some(LASTS)) => Command::new("PERSIST").arg(key),
                    // It is gone, and its end comes later.
                    (None, _) => continue,
                };
                requests.push(Request::plain(self.shared.partitions.of(key), in_db(db, vec![set])));
            }
            let partitions: Vec<_> = requests.iter().map(|request| request.partition).collect();
            for (partition, answer) in partitions.into_iter().zip(self.client.execute(requests).await?) {
                let Answer::Values(values) = answer else { continue };
                if let Some(Value::Error(message)) = values.iter().find(|value| matches!(value, Value::Error(_))) {
                    return Err(self.client.refused(partition, "PEXPIREAT or PERSIST", message));
                }
            }
        }
        Ok(())
    }
}
