//! `regrow backup restore --to FOLDER`.

use crate::wire::{BACKUPS, Download};
use futures_util::{FutureExt, StreamExt};
use regrow_client::connection::Client;
use regrow_client::exit::{Failure, print, print_json};
use regrow_client::progress::Progress;
use regrow_model::backup::{ListedBackup, short_id};
use regrow_scheduler::data_slot::BackupChoice;
use regrow_sys::error::reason;
use regrow_sys::file::folder_of;
use regrow_text::size;
use std::io::{self, Write};
use std::path::Path;

/// The folder gets its name when it is complete. It has one folder for each slot.
pub(super) async fn run(client: &Client, wanted: Download, folder: &Path, json: bool) -> Result<(), Failure> {
    let cannot_write =
        |error: io::Error| Failure::failed(format!("cannot write {}: {}", folder.display(), reason(&error)));
    if folder.symlink_metadata().is_ok() {
        return Err(Failure::usage(format!("{} exists already: name a new folder", folder.display())));
    }
    let backups: Vec<ListedBackup> = client.post(&format!("{BACKUPS}/download/plan"), &wanted).await?;
    std::fs::create_dir_all(folder_of(folder)).map_err(cannot_write)?;
    let mut builder = tempfile::Builder::new();
    let private = std::os::unix::fs::PermissionsExt::from_mode(0o700);
    let unfinished = builder.prefix(".regrow-download-").permissions(private).tempdir_in(folder_of(folder));
    let unfinished = unfinished.map_err(cannot_write)?;
    for listed in &backups {
        let one = Download { selection: wanted.selection.clone(), backup: BackupChoice::Id(listed.backup.id.clone()) };
        unpack(client, one, listed, &unfinished.path().join(listed.instance.to_string())).await?;
    }
    std::fs::rename(unfinished.path(), folder).map_err(cannot_write)?;
    if json {
        return print_json(&backups);
    }
    let line = |ListedBackup { instance, backup, .. }: &ListedBackup| {
        let path = folder.join(instance.to_string());
        let title = format!("backup {} of {}", short_id(&backup.id), backup.at.utc());
        format!("{} has the {title}: {}\n", path.display(), size(backup.bytes()))
    };
    print(&String::from_iter(backups.iter().map(line)))
}

async fn unpack(client: &Client, wanted: Download, listed: &ListedBackup, folder: &Path) -> Result<(), Failure> {
    let id = short_id(&listed.backup.id);
    let cannot_unpack =
        |error: io::Error| Failure::failed(format!("cannot unpack the backup {id}: {}", reason(&error)));
    let chunks = client.download(&format!("{BACKUPS}/download"), serde_json::json!(wanted)).await?.boxed();
    let (mut reader, mut writer) = io::pipe().map_err(cannot_unpack)?;
    let folder = folder.to_owned();
    let unpacking = std::thread::spawn(move || {
        tar::Archive::new(&mut reader).unpack(folder)?;
        io::copy(&mut reader, &mut io::sink()).map(drop)
    });
    let mut progress = Progress::new();
    let mut received = 0;
    let mut is_complete = true;
    // After Ctrl-C, the unfinished folder is still to be removed.
    let mut chunks = chunks.take_until(tokio::signal::ctrl_c().boxed());
    while let Some(chunk) = chunks.next().await {
        is_complete = chunk.is_ok();
        // A failed write has its reason in the thread's result.
        let Some(chunk) = chunk.ok().filter(|chunk| writer.write_all(chunk).is_ok()) else { break };
        received += chunk.len() as u64;
        progress.at(received.min(listed.backup.bytes()), listed.backup.bytes(), &size(received));
    }
    progress.clear();
    drop(writer);
    let unpacked = unpacking.join().expect("unpacking does not panic");
    if chunks.is_stopped() && chunks.take_result().is_some() {
        return Err(Failure::failed("interrupted; nothing was written"));
    }
    if !is_complete {
        let hint = "`regrow backup verify` checks the repository, and --backup chooses another backup";
        return Err(Failure::failed(format!("the backup {id} has not arrived completely")).with_hint(hint));
    }
    unpacked.map_err(cannot_unpack)
}
