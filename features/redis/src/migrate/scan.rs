//! Scans all keys of a deployment in batches that are small enough for its other clients not to notice.

use std::time::{Duration, Instant};

use bytes::Bytes;
use regrow_redis_client::address::Address;
use regrow_redis_client::resp::{Command, Value};

use crate::slot_set::SlotSet;

use super::client::ReliableClient;
use super::error::MigrateError;
use super::load::in_db;
use super::partition::own;

/// Keys asked for in one step of a SCAN.
const SCAN_COUNT: usize = 1000;
/// The least number of keys asked for at once: a tenth of a millisecond of a server, which does nothing else meanwhile.
const POLITE_MIN: usize = 50;
/// A way of this length to a server takes so many.
const POLITE_LATENCY: Duration = Duration::from_micros(200);
/// Bytes of values asked for at once, for each key that is: a server compresses what it dumps.
const POLITE_BYTES: u64 = 2 << 10;
/// How often the way is measured.
const WAYS: usize = 5;

/// How many keys are asked for at once of a server that others use: few where the way is short, so that they notice nothing; more where
/// much would be spent on the way, up to 1000.
pub(super) async fn polite_batch(client: &mut ReliableClient) -> Result<usize, MigrateError> {
    let mut way = Duration::MAX;
    // The first has to connect.
    for _ in 0..=WAYS {
        let since = Instant::now();
        client.values(0, vec![Command::new("PING")]).await?;
        way = way.min(since.elapsed());
    }
    Ok(polite_batch_at(way))
}

/// Bytes of values that are asked for at once, of so many keys.
pub(super) fn polite_batch_bytes(at_once: usize) -> u64 {
    at_once as u64 * POLITE_BYTES
}

fn polite_batch_at(way: Duration) -> usize {
    let times = way.as_secs_f64() / POLITE_LATENCY.as_secs_f64();
    ((POLITE_MIN as f64 * times) as usize).clamp(POLITE_MIN, SCAN_COUNT)
}

/// Steps through the keys of one deployment, master by master.
#[derive(Debug)]
pub(super) struct Scan {
    databases: Vec<u32>,
    /// Only of the master that has these slots.
    slots: Option<SlotSet>,
    /// Keys in one step, about.
    count: usize,
    places: Vec<(Address, u32)>,
    cursor: Bytes,
}

impl Scan {
    /// Over all masters of a client's deployment, in these databases.
    pub(super) async fn new(client: &ReliableClient, databases: &[u32]) -> Result<Self, MigrateError> {
        Self::of(client, databases, None).await
    }

    /// The same, of one master alone if these are its slots.
    pub(super) async fn of(
        client: &ReliableClient,
        databases: &[u32],
        slots: Option<&SlotSet>,
    ) -> Result<Self, MigrateError> {
        let mut shards = client.deployment().shards().await?;
        shards.retain(|shard| slots.is_none_or(|slots| *slots == shard.slots));
        if slots.is_some() && shards.is_empty() {
            return Err(MigrateError::Behind);
        }
        let places = shards.into_iter().flat_map(|shard| databases.iter().map(move |db| (shard.address.clone(), *db)));
        Ok(Self {
            places: places.collect(),
            databases: databases.to_vec(),
            slots: slots.cloned(),
            count: SCAN_COUNT,
            cursor: Bytes::from_static(b"0"),
        })
    }

    /// The same with so many keys in one step, about.
    pub(super) fn in_steps_of(self, count: usize) -> Self {
        Self { count, ..self }
    }

    /// Some keys with their database; `None` at the end. A key may come twice, and not at all if it came or went meanwhile.
    pub(super) async fn next(
        &mut self,
        client: &mut ReliableClient,
    ) -> Result<Option<(u32, Vec<Bytes>)>, MigrateError> {
        let Some((address, db)) = self.places.last().cloned() else { return Ok(None) };
        let scan = Command::new("SCAN").arg(&self.cursor).arg("COUNT").number(self.count as u64);
        let answers = match client.on_server(&address, &in_db(db, vec![scan])).await {
            // Another master has taken over: from the start, because places in a scan are each server's own.
            Err(MigrateError::Behind) => {
                *self = Self::of(client, &self.databases, self.slots.as_ref()).await?.in_steps_of(self.count);
                return Ok(Some((db, Vec::new())));
            }
            answers => answers?,
        };
        let answer = answers.into_iter().nth(usize::from(db != 0)).unwrap_or(Value::Null);
        let parts = answer.array().map(<[Value]>::to_vec).unwrap_or_default();
        let (Some(cursor), Some(keys)) = (parts.first().and_then(Value::bytes), parts.get(1).and_then(Value::array))
        else {
            return Err(MigrateError::refused(format!("{address} does not answer SCAN"), "look at its log"));
        };
        self.cursor = cursor.clone();
        if self.cursor.as_ref() == b"0" {
            self.places.pop();
        }
        Ok(Some((db, keys.iter().filter_map(Value::bytes).filter(|key| !own(key)).cloned().collect())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Where the way is nothing, few; where it is long, as many as ever.
    #[test]
    fn bearable_at_once() {
        for (way_us, keys) in [(0, 50), (100, 50), (400, 100), (4000, 1000), (u64::MAX, 1000)] {
            assert_eq!(polite_batch_at(Duration::from_micros(way_us)), keys, "{way_us}");
        }
    }
}
