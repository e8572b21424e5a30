//! Writes the regular backups of the store that are due on this node.
//!
//! `control::backup` decides when and where. The result goes to the loop, which records it.

use super::Agent;
use crate::background::{Task, Ticker};
use regrow_client::snapshot_file;
use regrow_control::backup::{self, Order};
use regrow_model::observed::BackupFile;
use regrow_model::{Observation, Revision, Time};
use regrow_node::clock::now;
use regrow_store::Store;
use std::path::Path;
use std::time::Duration;

/// While the store cannot record a result, there is no use in writing another backup sooner.
const RECORDED_MAX: Duration = Duration::from_secs(60);
/// The longest wait: the clock may be set meanwhile.
const PERIOD: Duration = Duration::from_secs(5);

pub(super) fn task(agent: &Agent) -> Task {
    Task::new("backups", agent.clone(), run).every(PERIOD).on_change(Duration::from_secs(1))
}

async fn run(agent: Agent, mut ticker: Ticker) {
    ticker.ignore_instances(true);
    while let Ok(next) = agent.inspect(|it| backup::next(it.view(), it.node())).await {
        let at = now();
        let Some((_, order)) = next.as_ref().filter(|(due, _)| *due <= at) else {
            ticker.tick_within(next.map_or(PERIOD, |(due, _)| due.since(at).min(PERIOD))).await;
            continue;
        };
        let result = write(&*agent.store, order, at).await;
        ticker.report(&result);
        agent.observe(Observation::BackedUp { at, result }).await;
        let recorded = async {
            while agent.inspect(move |it| is_recorded(it, at)).await == Ok(false) {
                ticker.tick().await;
            }
        };
        let _ = tokio::time::timeout(RECORDED_MAX, recorded).await;
    }
}

/// Whether the record of this node has the result of a backup, or a newer one.
fn is_recorded(reconciler: &regrow_control::reconcile::Reconciler, at: Time) -> bool {
    let last = reconciler.view().backups.get(reconciler.node());
    let newest = last.and_then(|last| last.newest.as_ref()).is_some_and(|newest| newest.at >= at);
    newest || last.and_then(|last| last.failure.as_ref()).is_some_and(|failure| failure.at >= at)
}

/// Writes a backup, then deletes this node's oldest ones. The error is for people.
async fn write(store: &dyn Store, order: &Order, at: Time) -> Result<BackupFile, String> {
    let folder = Path::new(&order.folder);
    let mut builder = tokio::fs::DirBuilder::new();
    let created = builder.recursive(true).mode(0o700).create(folder).await;
    created.map_err(|error| format!("cannot create the folder {}: {error}", folder.display()))?;
    let (name, part) = (order.file_name(at), folder.join(order.part_name()));
    // Remove a partial file left by a crash. If that fails, creating it fails too, and that error says why.
    let _ = tokio::fs::remove_file(&part).await;
    let file = folder.join(&name);
    let saved = snapshot_file::save(store, &file, &part, 0o600, |_, _| {}).await;
    let summary = saved.map_err(|error| error.to_string())?;
    tracing::debug!("backed up the store to {}", file.display());
    if let Err(error) = delete_surplus(folder, order, &name).await {
        tracing::warn!("cannot delete old backups in {}: {error}", folder.display());
    }
    let file = file.display().to_string();
    Ok(BackupFile { at, file, bytes: summary.bytes, revision: Revision(summary.revision.0) })
}

async fn delete_surplus(folder: &Path, order: &Order, written: &str) -> std::io::Result<()> {
    let mut names = Vec::new();
    let mut entries = tokio::fs::read_dir(folder).await?;
    while let Some(entry) = entries.next_entry().await? {
        names.extend(entry.file_name().into_string());
    }
    for name in order.surplus(names, written) {
        tokio::fs::remove_file(folder.join(name)).await?;
    }
    Ok(())
}
