//! Finds out which writes are safe on a replica, where there are replicas, and writes watermarks, by which a later process knows that.
//!
//! A master without a connected replica confirms at once, and a replica that was away may become master later, with fewer writes than were
//! confirmed. So each confirmation of a feed writes a numbered *watermark* to every master, after all other writes. Replication keeps the
//! order: a server that has the watermark has every write before it. After a kill, the next process looks for the last watermark in its
//! journal. A running process notices that another server process answers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use regrow_redis_client::address::Address;
use regrow_redis_client::connection::Error;
use regrow_redis_client::resp::{Command, Value};
use tokio::time::{Instant, sleep};

use super::super::error::MigrateError;
use super::super::partition::Partition;
use super::{Answer, PAUSE_MAX, ReliableClient, Request, TELL_AFTER};

/// A watermark.
#[derive(Debug, Clone)]
pub struct Watermark {
    /// Name of its key, in some partition of each master.
    pub name: String,
    /// The value written to the key: greater than that of the previous watermark.
    pub number: u64,
}

impl ReliableClient {
    /// Asks whether everything that was sent is on a replica, too, where there are replicas, and writes a watermark to every master. When a
    /// server that answered something, or has the watermark before, is gone or is not the same any more, [`Self::changes`] grows.
    pub async fn confirmed(&mut self, within: Duration, watermark: Option<&Watermark>) -> bool {
        let mut places: BTreeMap<Address, Option<Arc<str>>> =
            self.unconfirmed.iter().map(|(address, server)| (address.clone(), Some(Arc::clone(server)))).collect();
        if watermark.is_some() {
            if self.routes.contains(&None) {
                self.refresh().await;
            }
            let masters: BTreeSet<&Address> = self.routes.iter().filter_map(Option::as_deref).collect();
            for address in masters {
                places.entry(address.clone()).or_default();
            }
        }
        let mut all = !places.is_empty() || watermark.is_none();
        for (address, server) in places {
            if !self.links.contains_key(&address) {
                match self.connect(&address).await {
                    Ok(link) => drop(self.links.insert(address.clone(), link)),
                    Err(_) => {
                        self.refresh().await;
                        if server.is_some() && !self.routes.iter().any(|route| route.as_deref() == Some(&address)) {
                            self.gone(&address);
                        }
                        all = false;
                        continue;
                    }
                }
            }
            // Another connection's writes count for `WAIT` only after a write on this connection.
            let (name, number) = watermark.map_or(("w", 1), |watermark| (&watermark.name, watermark.number));
            let partition = self.routes.iter().position(|route| route.as_deref() == Some(&address));
            let key = partition
                .and_then(|partition| Partition::try_from(partition).ok())
                .map(|partition| self.partitions.key(partition, name));
            let (Some(link), Some(key)) = (self.links.get_mut(&address), key) else {
                self.gone(&address);
                return false;
            };
            if server.is_some_and(|server| link.server != server) {
                self.gone(&address);
                return false;
            }
            if watermark.is_some() && !self.signed.is_empty() && self.signed.insert(Arc::clone(&link.server)) {
                self.changes += 1;
                return false;
            }
            let replicas = match link.connection.info().await {
                Ok(info) => info.replicas(),
                Err(_) => {
                    self.links.remove(&address);
                    return false;
                }
            };
            let wait = Command::new("WAIT").number(1).number(within.as_millis() as i128);
            let written = link.connection.ok(&Command::new("SET").arg(key).number(number)).await;
            let good = match written {
                Ok(()) if replicas == 0 => true,
                Ok(()) => matches!(link.connection.int(&wait).await, Ok(count) if count >= 1),
                Err(Error::Reply { .. }) => {
                    self.refresh().await;
                    false
                }
                Err(_) => {
                    self.links.remove(&address);
                    false
                }
            };
            if good {
                self.unconfirmed.remove(&address);
            }
            all &= good;
        }
        if all && watermark.is_some() && self.signed.is_empty() {
            self.signed = self.links.values().map(|link| Arc::clone(&link.server)).collect();
        }
        all
    }

    /// Waits until everything that was sent is confirmed, and the watermark is on every master; or a server has changed.
    pub async fn confirm(&mut self, within: Duration, watermark: Option<&Watermark>) -> Result<(), MigrateError> {
        let (since, changes) = (Instant::now(), self.changes);
        while !self.confirmed(within, watermark).await && self.changes == changes {
            let why = "a replica of the target does not confirm what its master has".to_owned();
            if since.elapsed() >= self.patience {
                return Err(MigrateError::Patience { after: self.patience, why });
            }
            if since.elapsed() >= TELL_AFTER {
                self.progress.waiting(Some(why));
            }
            tokio::select! {
                () = sleep(PAUSE_MAX) => {}
                () = self.progress.stopped() => return Err(MigrateError::Stopped),
            }
        }
        self.progress.waiting(None);
        Ok(())
    }

    /// The number of the newest watermark of this name that every master has; 0: one has none. A master that was given its slots since
    /// then has none, either.
    pub async fn last_watermark(&mut self, name: &str) -> Result<u64, MigrateError> {
        let partitions: Vec<Partition> =
            (0..self.partitions.count()).filter_map(|partition| Partition::try_from(partition).ok()).collect();
        let look = |partition: &Partition| {
            Request::plain(*partition, vec![Command::new("GET").arg(self.partitions.key(*partition, name))])
        };
        let mut newest: BTreeMap<Arc<str>, u64> = BTreeMap::new();
        let looks = partitions.iter().map(look).collect();
        for (partition, answer) in partitions.iter().zip(self.execute(looks).await?) {
            let number = match answer {
                Answer::Values(values) => values.first().and_then(Value::text).and_then(|text| text.parse().ok()),
                _ => None,
            };
            if let Some(server) = &self.servers[usize::from(*partition)] {
                let newest = newest.entry(Arc::clone(server)).or_default();
                *newest = number.unwrap_or(0).max(*newest);
            }
        }
        let least = newest.values().copied().min().unwrap_or(0);
        self.signed = newest.into_keys().collect();
        Ok(least)
    }

    fn gone(&mut self, address: &Address) {
        self.unconfirmed.remove(address);
        self.changes += 1;
    }
}
