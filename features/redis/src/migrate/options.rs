//! The options of a migration, and the state that its parts share.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::RwLock;

use super::by_scan::ChangedKeys;
use super::client::{ClientName, ReliableClient};
use super::deferred_expiry::{defer, defer_field};
use super::deployment::Deployment;
use super::partition::Partitions;
use super::progress::Progress;

/// Expiries nearer than this when the target's are restored stay deferred until the source's own `DEL` or the very end: time
/// enough to go through all keys, and to cut over.
pub const NEAR_MS: u64 = 300_000;

/// Expiries of live writes are deferred.
pub const DEFERRED: u8 = 0;
/// Those that are not near are restored.
pub const FAR_RESTORED: u8 = 1;
/// All are restored.
pub const RESTORED: u8 = 2;

/// Keys with near expiries that are remembered until the end; with more, all keys are gone through once more.
const NEAR_KEYS_MAX: usize = 1_000_000;

/// Keys written lately that are remembered.
const RECENT_MAX: usize = 2000;

/// How a migration goes about it.
#[derive(Debug, Clone)]
pub struct Options {
    /// Databases migrated: from which to which.
    pub databases: BTreeMap<u32, u32>,
    /// Databases left behind.
    pub left: Vec<u32>,
    /// Keys of the snapshot a second, at most; `None`: as fast as the target takes them.
    pub rate: Option<u32>,
    /// Bytes of live writes on disk, for each feed. Default 16 GiB.
    pub spool_bytes_max: u64,
    /// How long a server may be unusable before the migration stops. Default an hour.
    pub patience: Duration,
    /// Tasks that bring the snapshot to the target, for each feed. Default 4.
    pub loaders: usize,
    /// Whether keys are read by `SCAN` and `DUMP`, and changes known by keyspace events, because replication is refused. Not by default.
    pub by_scan: bool,
    /// Whether it ends with one comparison of all keys, which finds each write that no event has told of. Not by default.
    pub is_compared_once: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            databases: BTreeMap::from([(0, 0)]),
            left: Vec::new(),
            rate: None,
            spool_bytes_max: 16 << 30,
            patience: Duration::from_secs(3600),
            loaders: 4,
            by_scan: false,
            is_compared_once: false,
        }
    }
}

/// Keys with their databases.
pub type Keys = Vec<(u32, Bytes)>;

/// State shared by all parts of a migration.
#[derive(Debug, Clone)]
pub struct Shared {
    /// The migration's options.
    pub options: Arc<Options>,
    /// The source deployment.
    pub source: Deployment,
    /// The target deployment.
    pub target: Deployment,
    /// The target's partitions.
    pub partitions: Arc<Partitions>,
    /// The source's partitions.
    pub source_partitions: Arc<Partitions>,
    /// The identifier of this migration.
    pub run: String,
    /// The progress that it reports.
    pub progress: Progress,
    /// Read-locked by each round of live writes; write-locked by code that needs the target to stay unchanged.
    pub gate: Arc<RwLock<()>>,
    /// How expiries of live writes are written: [`DEFERRED`], [`FAR_RESTORED`] or [`RESTORED`].
    pub expiries: Arc<AtomicU8>,
    /// Keys whose expiries may still be deferred although far ones are restored, by database of the target; `None` once there were
    /// too many to be remembered.
    pub near: Arc<Mutex<Option<Keys>>>,
    /// Keys written lately, by database of the source.
    pub recent: Arc<Mutex<VecDeque<(u32, Bytes)>>>,
    /// Makes each client's connections known by a name of their own.
    pub count: Arc<AtomicU64>,
    /// How many feeds there are.
    pub feeds: usize,
    /// Of each feed by scan, what changes.
    pub(super) scans: Arc<[ChangedKeys]>,
}

impl Shared {
    /// A client to the target. `part`: connections of other clients of the same part, of this or of a process before, are
    /// ended when it first comes to a server.
    pub fn to_target(&self, part: &str) -> ClientName {
        let count = self.count.fetch_add(1, Ordering::Relaxed);
        ClientName::new(&format!("{}:{part}", self.run), &format!("{}-{count}", std::process::id()))
    }

    /// A client to the target, for a part that others share.
    pub fn client(&self, who: &Arc<ClientName>) -> ReliableClient {
        ReliableClient::new(
            self.target.clone(),
            Arc::clone(&self.partitions),
            Arc::clone(who),
            self.progress.clone(),
            self.options.patience,
        )
    }

    /// A client that reads the source.
    pub fn source_carrier(&self) -> ReliableClient {
        let who = Arc::new(self.to_target("read"));
        ReliableClient::new(
            self.source.clone(),
            Arc::clone(&self.source_partitions),
            who,
            self.progress.clone(),
            self.options.patience,
        )
    }

    /// The form in which an expiry is written to the target now.
    pub fn expiry(&self, at_ms: u64, now_ms: u64) -> u64 {
        if self.is_restored(at_ms, now_ms) { at_ms } else { defer(at_ms) }
    }

    /// The same for a field of a hash.
    pub(super) fn field_expiry(&self, at_ms: u64, now_ms: u64) -> u64 {
        if self.is_restored(at_ms, now_ms) { at_ms } else { defer_field(at_ms) }
    }

    fn is_restored(&self, at_ms: u64, now_ms: u64) -> bool {
        match self.expiries.load(Ordering::Acquire) {
            DEFERRED => false,
            FAR_RESTORED => at_ms > now_ms.saturating_add(NEAR_MS),
            _ => true,
        }
    }

    /// Remembers that keys were written.
    pub fn written<'a>(&self, db: u32, keys: impl IntoIterator<Item = &'a Bytes>) {
        let mut recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        for key in keys {
            if recent.len() >= RECENT_MAX {
                recent.pop_front();
            }
            recent.push_back((db, key.clone()));
        }
    }

    /// Remembers keys whose expiries may be deferred.
    pub(super) fn near(&self, db: u32, keys: impl IntoIterator<Item = Bytes>) {
        if self.expiries.load(Ordering::Acquire) != FAR_RESTORED {
            return;
        }
        let mut near = self.near.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(list) = near.as_mut() {
            list.extend(keys.into_iter().map(|key| (db, key)));
            if list.len() > NEAR_KEYS_MAX {
                *near = None;
            }
        }
    }

    /// The keys written lately, each once.
    pub fn recent(&self) -> BTreeSet<(u32, Bytes)> {
        self.recent.lock().unwrap_or_else(PoisonError::into_inner).iter().cloned().collect()
    }
}
