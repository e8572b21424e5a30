//! The recovery key on the user's machine. It is never printed, because the output may go to the log of a CI job.

use super::Candidate;
use super::destination::Destination;
use regrow_client::confirm::{ask_hidden, can_ask};
use regrow_client::connection::Client;
use regrow_client::exit::{Failure, say};
use regrow_client::keys::{self, Folder};
use regrow_model::Digest;
use regrow_sys::file::sync_folder_of;
use regrow_text::Secret;
use std::path::Path;

/// Its name in the folder of a context.
const FILE: &str = "recovery.key";
const VARIABLE: &str = "REGROW_RECOVERY_KEY";
const HEX_DIGITS: usize = 64;

/// Saves the cluster's key in its context, and says so.
pub(super) async fn hand_over(nodes: &[&Candidate], destination: &Destination) -> Result<(), Failure> {
    let Some(folder) = destination.context_folder() else { return Ok(()) };
    for node in nodes {
        if node.remote.is_worker().await? {
            continue;
        }
        save(folder, &node.remote.client()).await?;
        say(format!(
            "The recovery key is in {}. Keep a copy in a safe place.\n\
             With it and `backups.to`, `regrow cluster restore` rebuilds the cluster after the loss of all nodes.",
            folder.path(FILE).display()
        ));
        break;
    }
    Ok(())
}

pub(super) fn is_in_context(destination: &Destination) -> bool {
    destination.context_folder().is_some_and(|folder| folder.path(FILE).exists())
}

pub(super) async fn save(context: &Folder, cluster: &Client) -> Result<(), Failure> {
    let key = regrow_backup::cli::recovery_key(cluster).await?;
    if context.read_if_there(FILE)?.is_some_and(|known| known.trim() != key) {
        set_aside(context)?;
    }
    context.write(FILE, &format!("{key}\n"))
}

/// Moves a context's key out of its folder. It may be the only copy of the key of a lost cluster.
pub(in super::super) fn set_aside(context: &Folder) -> Result<(), Failure> {
    let key = context.path(FILE);
    let Some(text) = context.read_if_there(FILE)? else { return Ok(()) };
    let mut kept = context.as_path().as_os_str().to_owned();
    // The name depends on the key, so the file can replace no other key.
    kept.push(format!("-recovery-{}-{}.key", keys::now(), Digest::of_json(&text).short()));
    let moved = std::fs::rename(&key, &kept).and_then(|()| sync_folder_of(kept.as_ref()));
    moved.map_err(|error| Failure::failed(format!("cannot move {}: {error}", key.display())))?;
    say(format!("The context's earlier recovery key is kept in {}.", kept.display()));
    Ok(())
}

/// From a file, else the variable, else the context, else the terminal.
pub(super) async fn read(file: Option<&Path>, context: &Folder) -> Result<String, Failure> {
    let saved = context.path(FILE);
    let text = match (file, std::env::var(VARIABLE)) {
        (Some(file), _) if is_key(&file.to_string_lossy()) => {
            return Err(Failure::usage(format!(
                "other users can see a command's arguments: give the key in a file, or in {VARIABLE}"
            )));
        }
        (Some(file), _) => Secret::read(file).map_err(Failure::usage)?,
        (None, Ok(text)) if !text.is_empty() => Secret::new(text),
        (None, _) if saved.exists() => {
            say(format!("Using the recovery key in {}", saved.display()));
            Secret::read(&saved).map_err(Failure::usage)?
        }
        (None, _) if can_ask() => ask_hidden("Recovery key").await?,
        (None, _) => {
            return Err(Failure::usage(format!(
                "the recovery key is missing: give it with --key-file, or in {VARIABLE}"
            )));
        }
    };
    let key = text.expose().trim().to_ascii_lowercase();
    if !is_key(&key) {
        let form = format!("it has {HEX_DIGITS} hexadecimal digits, as from `regrow backup key`");
        return Err(Failure::usage(format!("this is no recovery key: {form}")));
    }
    Ok(key)
}

fn is_key(text: &str) -> bool {
    text.len() == HEX_DIGITS && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}
