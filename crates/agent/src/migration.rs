//! Gives a new store its format number, and migrates an older one. `model::migration` plans the writes.
//!
//! The leader migrates when all nodes have this release. So a store that a restore has brought back is migrated like any other.

use crate::Agent;
use crate::background::{Task, Ticker};
use crate::json_key::put;
use crate::record_store::NODES;
use regrow_client::snapshot_file::{self, SnapshotError};
use regrow_model::Key;
use regrow_model::format::{self, UnfinishedUpgrade};
use regrow_model::key::EVENTS;
use regrow_model::migration::{self, Records, Writes};
use regrow_store::{
    Compare, CompareOp, CompareTarget, DeleteRangeRequest, Error, Op, Pages, RangeRequest, Revision, Store, TxnRequest,
};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

/// The time between two attempts, unless the cluster changes.
const PERIOD: Duration = Duration::from_secs(30);

/// It exists while a migration runs. A second attempt must not replace the snapshot with one of a half migrated store.
const HAS_SNAPSHOT: &str = "/regrow/migration";

/// The format of a store, as an agent that starts finds it.
pub(crate) enum StoredFormat {
    /// No agent has used the store. This write is to go with the node's first transaction.
    Unused(Op),
    /// This release reads it, perhaps after a migration.
    Known,
    /// A later release has migrated it.
    Newer(u32),
}

#[derive(Debug, thiserror::Error)]
enum MigrationError {
    #[error("cannot migrate the store: {0}")]
    Store(#[from] Error),
    #[error("cannot save a snapshot before the migration of the store: {0}")]
    Snapshot(#[from] SnapshotError),
    #[error("cannot rename the snapshot of an earlier migration: {0}")]
    EarlierSnapshot(std::io::Error),
}

/// The records that migrations read, all at one revision.
struct StoredRecords {
    records: Records,
    revisions: BTreeMap<String, Revision>,
}

pub(crate) async fn stored_format(store: &dyn Store) -> Result<StoredFormat, Error> {
    let key = Key::Format.to_string();
    if let Some(found) = store.range(RangeRequest::key(key.clone())).await?.kvs.pop() {
        return Ok(match serde_json::from_slice(&found.value) {
            Ok(number) if number > format::CURRENT => StoredFormat::Newer(number),
            Ok(_) | Err(_) => StoredFormat::Known,
        });
    }
    for prefix in [EVENTS, NODES] {
        let found = store.range(RangeRequest { limit: 1, keys_only: true, ..RangeRequest::prefix(prefix) }).await?;
        if !found.kvs.is_empty() {
            return Ok(StoredFormat::Known);
        }
    }
    Ok(StoredFormat::Unused(Op::Put(put(key, &format::CURRENT))))
}

pub(crate) fn task(agent: &Agent) -> Task {
    Task::new("migration", agent.clone(), run).on_leader().every(PERIOD).on_change(Duration::from_secs(1))
}

async fn run(agent: Agent, mut ticker: Ticker) {
    ticker.ignore_instances(true);
    while let Ok(state) = agent.inspect(|reconciler| format::require_current(reconciler.view())).await {
        let result = match state {
            Err(UnfinishedUpgrade::Migration) => save_and_migrate(&*agent.store, &agent.data).await,
            Ok(()) | Err(UnfinishedUpgrade::Nodes(_)) => Ok(()),
        };
        if let Some(error) = ticker.report(&result) {
            tracing::warn!("{error}");
        }
        ticker.tick().await;
    }
}

async fn save_and_migrate(store: &dyn Store, data: &Path) -> Result<(), MigrationError> {
    let file = data.join(format!("store-before-format-{}.db", format::CURRENT));
    if store.range(RangeRequest::key(HAS_SNAPSHOT)).await?.kvs.is_empty() {
        let part = file.with_extension("part");
        // If this fails for a file that a crash has left, the snapshot fails too, and says why.
        let _ = tokio::fs::remove_file(&part).await;
        keep_earlier(&file).await?;
        snapshot_file::save(store, &file, &part, regrow_sys::file::PRIVATE, |_, _| {}).await?;
        tracing::info!("saved the store to {} before its migration", file.display());
        store.put(put(HAS_SNAPSHOT.to_owned(), &file)).await?;
    }
    Ok(migrate(store).await?)
}

/// An old snapshot that is restored is migrated too, and must not replace the way back from the upgrade.
async fn keep_earlier(file: &Path) -> Result<(), MigrationError> {
    let kept = file.with_extension(format!("replaced-{}.db", regrow_sys::clock::now_ms()));
    let renamed = regrow_sys::file::if_exists(tokio::fs::rename(file, kept).await);
    renamed.map(drop).map_err(MigrationError::EarlierSnapshot)
}

/// Brings a store to the current format. No agent of an earlier release may use it any more.
pub async fn migrate(store: &dyn Store) -> Result<(), Error> {
    loop {
        let stored = StoredRecords::read(store).await?;
        let Some((number, writes)) = migration::next(&stored.records) else { return Ok(()) };
        if stored.write(store, number, writes).await? {
            tracing::info!("migrated the store to format {number}");
        }
    }
}

impl StoredRecords {
    async fn read(store: &dyn Store) -> Result<StoredRecords, Error> {
        let mut stored = StoredRecords { records: Records::new(), revisions: BTreeMap::new() };
        let mut revision = Revision(0);
        for prefix in migration::PREFIXES {
            let mut pages = Pages::of(store, prefix, revision);
            while let Some(found) = pages.next().await? {
                let key = String::from_utf8_lossy(&found.key).into_owned();
                stored.revisions.insert(key.clone(), found.mod_revision);
                // A damaged record stays as it is, and `regrow status` names it.
                if let Ok(record) = serde_json::from_slice(&found.value) {
                    stored.records.insert(key, record);
                }
            }
            revision = pages.revision();
        }
        Ok(stored)
    }

    /// `false`: a record has changed since it was read, so the rest must be planned again.
    async fn write(&self, store: &dyn Store, number: u32, Writes { changed, removed }: Writes) -> Result<bool, Error> {
        for (key, record) in changed {
            tracing::debug!("migrating {key}");
            if !self.write_if_unchanged(store, &key, vec![Op::Put(put(key.clone(), &record))]).await? {
                return Ok(false);
            }
        }
        let key = Key::Format.to_string();
        let removed = removed.into_iter().chain((number == format::CURRENT).then(|| HAS_SNAPSHOT.to_owned()));
        let removals = removed.map(|key| Op::DeleteRange(DeleteRangeRequest::key(key)));
        let last_writes = removals.chain([Op::Put(put(key.clone(), &number))]).collect();
        self.write_if_unchanged(store, &key, last_writes).await
    }

    async fn write_if_unchanged(&self, store: &dyn Store, key: &str, success: Vec<Op>) -> Result<bool, Error> {
        let revision = self.revisions.get(key).copied().unwrap_or_default();
        let compare = vec![Compare::new(key.to_owned(), CompareOp::Equal, CompareTarget::ModRevision(revision))];
        Ok(store.txn(TxnRequest { compare, success, failure: Vec::new() }).await?.succeeded)
    }
}
