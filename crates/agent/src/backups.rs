//! Writes the regular backups of the store that are due on this node.
//!
//! `control::features::backup` decides when and where. The result goes to the loop, which records it.

use super::Handle;
use super::driver::Message;
use regrow_client::snapshot_file;
use regrow_control::features::backup::{self, Order};
use regrow_control::reconcile::Input;
use regrow_model::observed::BackupFile;
use regrow_model::{Observation, Revision, Time};
use regrow_node::clock::now;
use regrow_store::Store;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::sleep;

/// Longest time between two looks at what is due: a spec may have been applied meanwhile.
const LOOK: Duration = Duration::from_secs(5);

/// Time between two looks at whether a result is recorded, and how many there are. While the store cannot take the
/// record, there is no use in trying more often.
const RECORDED_LOOK: (Duration, u32) = (Duration::from_millis(200), 300);

/// Runs until the agent ends.
pub(super) async fn run(agent: Handle, store: Arc<dyn Store>, inbox: mpsc::Sender<Message>) {
    loop {
        let next = agent.look(|reconciler| backup::next(reconciler.view(), reconciler.node()));
        let Ok(next) = next.await else { return };
        let at = now();
        let order = match next {
            Some((due, order)) if due <= at => order,
            Some((due, _)) => {
                sleep(due.since(at).min(LOOK)).await;
                continue;
            }
            None => {
                sleep(LOOK).await;
                continue;
            }
        };
        let result = write(&*store, &order, at).await;
        let seen = Observation::BackedUp { at, result };
        if inbox.send(Message::Input(Input::Seen(seen))).await.is_err() {
            return;
        }
        for _ in 0..RECORDED_LOOK.1 {
            sleep(RECORDED_LOOK.0).await;
            match agent.look(move |reconciler| is_recorded(reconciler, at)).await {
                Ok(true) => break,
                Ok(false) => {}
                Err(_) => return,
            }
        }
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
    // What a crash has left. If it cannot be removed, it cannot be created either, and that error says why.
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
