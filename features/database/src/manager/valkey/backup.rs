//! Copies of a Valkey's data. The server writes them, because its own files do not fit together while it rewrites them.

use super::client::cli;
use super::config::FILES;
use super::primary_known_at;
use super::standalone::Standalone;
use crate::decide::settings::Settings;
use crate::manager::context::Manager;
use crate::manager::error::{ManagerError, cannot};
use crate::manager::program;
use crate::manager::scratch::Scratch;
use std::fs;
use std::path::Path;

/// The list of a server's files, and the first of them. Source: Valkey's aof.c, "AOF Manifest file implementation".
const MANIFEST: &str = "appendonly.aof.manifest";
const BASE: &str = "appendonly.aof.1.base.rdb";

/// Fills an empty folder, so that a server can start on it.
pub(in crate::manager) async fn snapshot(
    manager: &Manager,
    settings: &Settings,
    folder: &Path,
) -> Result<(), ManagerError> {
    let files = folder.join(FILES);
    fs::create_dir(&files).map_err(cannot("create", &files))?;
    save(manager, settings, &manager.address, &files.join(BASE)).await?;
    let manifest = files.join(MANIFEST);
    fs::write(&manifest, format!("file {BASE} seq 1 type b\n")).map_err(cannot("write", &manifest))
}

/// Loads a restored copy of a member's folder.
pub(in crate::manager) async fn open_copy(settings: &Settings, folder: &Path) -> Result<(), ManagerError> {
    // A server would start empty without it.
    if !folder.join(FILES).join(MANIFEST).exists() {
        return Err(ManagerError::UnusableCopy(Box::new(ManagerError::EmptyCopy)));
    }
    match Standalone::start(settings, folder, &["appendonly yes".to_owned(), "port 0".to_owned()]).await {
        Err(error @ ManagerError::Program { .. }) => Err(ManagerError::UnusableCopy(Box::new(error))),
        started => started.map(drop),
    }
}

/// Writes the primary's data to standard output.
pub(in crate::manager) async fn export(manager: &Manager, settings: &Settings) -> Result<(), ManagerError> {
    let scratch = Scratch::unique("export")?;
    let file = scratch.path().join("dump.rdb");
    save(manager, settings, &primary_known_at(manager, settings, &manager.address).await?, &file).await?;
    program::run(program::command("cat").arg(file)).await
}

/// valkey-cli needs a real file: it can take the mark at the end of the transfer off only there.
async fn save(manager: &Manager, settings: &Settings, address: &str, file: &Path) -> Result<(), ManagerError> {
    program::output(cli(manager, settings, address, true)?.arg("--rdb").arg(file)).await.map(drop)
}
