//! `regrow secret new-key` and `regrow secret rotate`.

use clap::Args;
use regrow_api::wire::secrets::{self, Rotated};
use regrow_client::connection::Client;
use regrow_client::exit::{Failure, print_json, say};
use regrow_encryption::{Key, MasterKeySource, MasterKeys};
use std::path::PathBuf;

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
        let key = Key::generate();
        let file = self.file.display();
        let masters = MasterKeys::new(MasterKeySource::File(self.file.clone()));
        let is_first = !self.file.metadata().is_ok_and(|found| found.len() > 0 || !found.is_file());
        if !is_first {
            masters.read().map_err(Failure::usage)?;
        }
        let id = key.id();
        let at = regrow_client::format::at(regrow_client::clock::now());
        masters.prepend(&[key], &format!("created {at}")).map_err(Failure::failed)?;
        let next = if is_first { "Without it, no secret can be opened." } else { "Then run `regrow secret rotate`." };
        say(format!(
            "Wrote the master key {id} to {file}.\nCopy the file to a safe place, and to every node unless they share their keys. {next}"
        ));
        Ok(())
    }
}

impl Rotate {
    pub(super) async fn run(self, client: &Client) -> Result<(), Failure> {
        let Rotate { data_key, dry_run, json } = self;
        let rotated: Rotated = client.post("/api/secrets/rotate", &secrets::Rotate { data_key, dry_run }).await?;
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
