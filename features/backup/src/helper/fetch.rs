//! Unpacks a backup beside the data that it is to replace.

use super::passes;
use crate::client::restic::{Restic, literal_pattern};
use crate::client::room::DiskReserve;
use crate::client::staging::{Staging, UNPACKED_DUMPS};
use crate::database::DUMPS;
use crate::error::{OrderError, cannot};
use crate::order::{Contents, DataPaths, FetchMode, Outcome};
use regrow_node::data::MARKER_ATTRIBUTE;
use regrow_node::sandbox::DataTree;
use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

const FLUSH_PERIOD: Duration = Duration::from_secs(1);

/// See [`crate::order::Operation::Fetch`].
pub(super) fn fetch(
    restic: &mut Restic,
    tree: &DataTree,
    backup: &str,
    contents: &Contents,
    paths: &DataPaths,
    suffix: &str,
    mode: FetchMode,
) -> Result<Outcome, OrderError> {
    restic.use_reserve();
    for (number, (location, content)) in contents.iter().enumerate() {
        let staging = Staging::beside(&paths[location], content);
        // The location can be newer than the first pass.
        let earlier = if mode == FetchMode::Fresh { None } else { staging.reopen(suffix).ok() };
        let files = match earlier {
            Some(files) => files,
            None => {
                let files = staging.create()?;
                DiskReserve::Working.check(staging.parent(), content.bytes)?;
                files
            }
        };
        restic.watch(staging.parent(), DiskReserve::Working);
        // The mount stays the same folder, whatever an app renames above it.
        let target = tree.add(&files, number.to_string()).map_err(cannot("mount", &files))?;
        if !target.metadata().is_ok_and(|folder| folder.uid() == 0 && folder.mode() & 0o077 == 0) {
            return Err(OrderError::NotFetched(location.clone()));
        }
        if let FetchMode::UpdateByTime { first_pass } = mode {
            passes::mark_recent_copies(&target, first_pass).map_err(cannot("prepare", &files))?;
        }
        let folder_in_backup = Path::new(&content.path).parent().unwrap_or(Path::new(""));
        let mut command = restic.command(["restore", "--no-lock", "--quiet"]);
        command.args(match mode {
            FetchMode::Fresh => ["--sparse"].as_slice(),
            FetchMode::UpdateByTime { .. } => &["--delete", "--overwrite=if-changed"],
            FetchMode::UpdateByContent => &["--delete", "--overwrite=always"],
        });
        command.arg(format!("{backup}:/{}", folder_in_backup.display()));
        command.args(staging.names_in_backup().map(|name| format!("--include=/{}", literal_pattern(&name))));
        // With its old marker, the data would be refused as an outdated copy.
        command.args(["--exclude-xattr", MARKER_ATTRIBUTE, "--target"]).arg(&target);
        while_flushing(&target, || restic.run(&mut command))?;
        if !content.dumps.is_empty() {
            let dumps = format!("{backup}:/{DUMPS}/{}", content.path);
            let mut command = restic.command(["restore", "--no-lock", "--quiet", &dumps, "--target"]);
            restic.run(command.arg(target.join(UNPACKED_DUMPS)))?;
            // A server's user reads it, and restic creates its target for root alone.
            let readable = Permissions::from_mode(0o755);
            fs::set_permissions(target.join(UNPACKED_DUMPS), readable).map_err(cannot("prepare", staging.dumps()))?;
        }
    }
    Ok(Outcome::Done)
}

/// Lets the disk write while restic unpacks. Otherwise the sync at the end of a fetch would begin with all the data.
fn while_flushing<T>(folder: &Path, unpack: impl FnOnce() -> Result<T, OrderError>) -> Result<T, OrderError> {
    let (unpacking, ended) = mpsc::channel::<()>();
    let flush_until_ended = move || {
        while ended.recv_timeout(FLUSH_PERIOD) == Err(RecvTimeoutError::Timeout) {
            passes::flush(folder).map_err(cannot("flush", folder))?;
        }
        Ok(())
    };
    std::thread::scope(|scope| {
        let flushing = scope.spawn(flush_until_ended);
        let unpacked = unpack();
        drop(unpacking);
        // The kernel reports a failed write only once, so the last sync would not know of it.
        let flushed = flushing.join().expect("a flush does not panic");
        flushed.and(unpacked)
    })
}
