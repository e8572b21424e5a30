//! `regrow secret new-key` and `regrow secret rotate`.

use clap::Args;
use regrow_agent::secrets::wire::{self, Rotated};
use regrow_client::connection::Client;
use regrow_client::exit::{Failure, print_json, say};
use regrow_encryption::{Key, MasterKeySource, MasterKeys};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::{Path, PathBuf};

/// Create a master key, or add a new one at the top of its file
///
/// The keys that are in the file stay, because older backups need them. It needs no agent.
#[derive(Args)]
pub(super) struct NewKey {
    /// The file, such as /etc/regrow/master.key
    file: PathBuf,
}

/// Change to the master key that all nodes have at the top
///
/// Only the data keys are sealed again, and everything keeps running. If it is interrupted, run it again. To change the
/// value of a secret, use `regrow secret set`.
#[derive(Args)]
pub(super) struct Rotate {
    /// Also use a new data key for the values that are set from now on. Do this if a master key has leaked
    #[arg(long)]
    data_key: bool,
    /// Only check that all nodes have the new key
    #[arg(long)]
    dry_run: bool,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

impl NewKey {
    pub(super) fn run(self) -> Result<(), Failure> {
        let (key, path) = (Key::generate(), self.file.canonicalize().unwrap_or_else(|_| self.file.clone()));
        let (mut old, file) = (String::new(), self.file.display());
        if path.metadata().is_ok_and(|found| found.len() > 0 || !found.is_file()) {
            MasterKeys::new(MasterKeySource::File(path.clone())).read().map_err(Failure::usage)?;
            old = regrow_text::read(&path).map_err(Failure::usage)?;
        }
        let (id, at) = (key.id(), regrow_client::format::at(regrow_node::clock::now()));
        let text = format!("# {id}, created {at}\n{}\n{old}", key.to_text().expose());
        replace(&path, &text).map_err(|error| Failure::failed(format!("cannot write {file}: {error}")))?;
        let next =
            if old.is_empty() { "Without it, no secret can be opened." } else { "Then run `regrow secret rotate`." };
        say(format!("Wrote the master key {id} to {file}.\nCopy the file to every node and to a safe place. {next}"));
        Ok(())
    }
}

impl Rotate {
    pub(super) async fn run(self, client: &Client) -> Result<(), Failure> {
        let Rotate { data_key, dry_run, json } = self;
        let rotated: Rotated = client.post("/api/secrets/rotate", &wire::Rotate { data_key, dry_run }).await?;
        if json {
            return print_json(&rotated);
        }
        let Rotated { from, to, absent } = rotated;
        say(match (from == to, dry_run) {
            (true, _) => format!("The master key {to} is in use already. `regrow secret new-key` adds another."),
            (false, true) => format!("Would change the master key from {from} to {to}. All running nodes have it."),
            (false, false) => format!("The master key is {to} now. Keep {from} as long as the backups from before."),
        });
        if data_key && !dry_run {
            say("Values that are set from now on have a new data key.");
        }
        absent
            .iter()
            .for_each(|node| say(format!("Warning: node {node} is down. Copy the keys there before it returns.")));
        Ok(())
    }
}

/// Writes a file whole or not at all. A new one is private; an existing one keeps its owner and mode.
fn replace(path: &Path, text: &str) -> io::Result<()> {
    std::fs::create_dir_all(regrow_sys::file::folder_of(path))?;
    regrow_sys::file::replace_with(path, |file| {
        if let Some(old) = path.metadata().ok().filter(|old| old.len() > 0) {
            fchown(&file, Some(old.uid()), Some(old.gid()))?;
            file.set_permissions(old.permissions())?;
        }
        file.write_all(text.as_bytes())
    })
}
