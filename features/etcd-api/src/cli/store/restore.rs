//! `store restore`.

use clap::Args;
use regrow_agent::is_in_use;
use regrow_client::exit::{Code, Failure, print_json, say};
use regrow_client::restored_store;
use regrow_client::store_target::failed;
use regrow_client::target::Target;
use regrow_encryption::{MasterKeySource, MasterKeys};
use regrow_store::backup::{BackupError, Checksum};
use regrow_store::relocate::Standing;
use serde_json::json;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Create a data folder's store from a snapshot
///
/// Reads snapshots from `regrow store snapshot` and `etcdctl snapshot save`. Keys keep
/// their revisions, versions and leases, and the history that the snapshot has. The
/// time to live of leases starts again. A data folder that already has a store is not
/// changed. Afterwards, start an agent with this data folder.
///
/// Examples:
///   regrow store restore backup.db --data new
///   regrow store restore etcd-data/member/snap/db --skip-hash-check --data new
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Restore {
    /// The snapshot
    file: PathBuf,
    /// Accept a file without a checksum, such as the database of a stopped etcd member
    #[arg(long)]
    skip_hash_check: bool,
    /// The master key, as for `regrow agent`. It must open the snapshot and its secrets
    #[arg(long, env = "REGROW_MASTER_KEY_FROM", value_name = "SOURCE", hide_env_values = true)]
    master_key: Option<MasterKeySource>,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

impl Restore {
    pub(super) async fn run(&self, target: &Target) -> Result<(), Failure> {
        let Some(data) = target.data.clone() else {
            return Err(Failure::usage("--data is missing: give the data folder for the restored store"));
        };
        // One that hosts its store is refused below.
        let was_moved = is_elsewhere(&data);
        if is_in_use(&data) && (was_moved || !data.join("store/lock").exists()) {
            let message = format!("an agent uses the data folder {}: stop it first", data.display());
            return Err(Failure::new(Code::Refused, message).with_hint("nothing was changed"));
        }
        // It says where the store of this folder was moved to, and counts more than a store in the folder. What the folder
        // has of a store is from before the move.
        let moved = data.join("store.json");
        let (own, aside) =
            (data.join("store"), data.join(format!("store-before-{}", regrow_node::clock::now().0 / 1000)));
        let had_store = was_moved && own.exists();
        if had_store {
            std::fs::rename(&own, &aside)
                .map_err(|error| Failure::failed(format!("cannot rename {}: {error}", own.display())))?;
        }
        let (file, folder) = (self.file.clone(), data.clone());
        let checksum = if self.skip_hash_check { Checksum::Skipped } else { Checksum::Required };
        let masters = Arc::new(MasterKeys::new(self.master_key.clone().unwrap_or_default()));
        let keys = masters.clone();
        let worked =
            tokio::task::spawn_blocking(move || restored_store::create(&file, &folder.join("store"), checksum, &keys));
        let told = match worked.await {
            Ok(told) => told.map_err(|error| refused(&self.file, &data, error)),
            Err(error) => Err(Failure::failed(format!("the restore was aborted: {error}"))),
        };
        let prepared = async { Ok::<_, Failure>((told?, self.prepare(&own, &masters).await?)) };
        let (told, secrets_error) = match prepared.await {
            Ok(prepared) => prepared,
            Err(mut failure) => {
                if had_store && let Err(error) = std::fs::rename(&aside, &own) {
                    failure = failure.with_hint(format!("the old store is in {} now: {error}", aside.display()));
                }
                return Err(failure);
            }
        };
        if let Some(error) = &secrets_error {
            say(format!("Warning: the secrets cannot be opened: {error}\n  start the agent with their master key"));
        }
        if was_moved {
            std::fs::remove_file(&moved)
                .map_err(|error| Failure::failed(format!("cannot remove {}: {error}", moved.display())))?;
        }
        if self.json {
            return print_json(&json!({
                "data": data, "revision": told.revision.0, "compacted_revision": told.oldest.0, "keys": told.keys,
                "versions": told.versions, "leases": told.leases, "bytes": told.bytes, "sha256": told.sha256,
                "secrets_locked": secrets_error.is_some(),
            }));
        }
        let verdict = if secrets_error.is_some() { "secrets locked" } else { "verified" };
        let key = if self.master_key.is_some() { ", and the same --master-key" } else { "" };
        say(format!(
            "Restored {} into {}: revision {}, {} keys, {} leases, {verdict}\nStart it with: regrow agent --data {}{key}",
            self.file.display(),
            data.display(),
            told.revision,
            told.keys,
            told.leases,
            data.display()
        ));
        if had_store {
            say(format!("The old store, which was not in use, is in {} now", aside.display()));
        }
        if was_moved {
            say(
                "The agent of this folder used a store elsewhere, and uses the restored one now. On nodes that return, end the \
                 old etcd, and remove `store`, `store.json` and `etcd` from the data folder before their agents start",
            );
        }
        Ok(())
    }

    /// Makes the restored store ready for an agent. Returns why the default master key does not open its secrets; the
    /// agent may be given another key.
    ///
    /// Errors: `--master-key` does not open them. The store is then removed.
    async fn prepare(&self, folder: &Path, masters: &MasterKeys) -> Result<Option<std::io::Error>, Failure> {
        let engine = restored_store::open(folder, masters).await.map_err(failed)?;
        let secrets_error = restored_store::secrets_error(&engine, masters).await.map_err(failed)?;
        engine.close();
        match secrets_error {
            Some(error) if self.master_key.is_some() => {
                std::fs::remove_dir_all(folder)
                    .map_err(|error| Failure::failed(format!("cannot remove {}: {error}", folder.display())))?;
                Err(Failure::failed(format!("cannot open the secrets in {}: {error}", self.file.display())).with_hint(
                    "nothing was restored; name their master key, or leave out \
                     --master-key to restore them locked",
                ))
            }
            error => Ok(error),
        }
    }
}

/// Whether the agent of a data folder uses a store that another agent hosts, or an etcd.
fn is_elsewhere(data: &Path) -> bool {
    let standing = std::fs::read(data.join("store.json")).ok();
    let standing = standing.and_then(|text| serde_json::from_slice::<Standing>(&text).ok());
    let own = std::fs::read_to_string(data.join("agent.id")).unwrap_or_default();
    standing.is_some_and(|standing| standing.place.host.as_deref() != Some(own.trim()))
}

fn refused(file: &Path, data: &Path, error: BackupError) -> Failure {
    let (file, data) = (file.display(), data.display());
    match error {
        BackupError::Occupied(found) => {
            Failure::new(Code::Refused, format!("{data} has a store already: {}", found.display()))
                .with_hint("nothing was changed: name another folder with --data")
        }
        BackupError::Read(error) => Failure::failed(format!("cannot read {file}: {error}")),
        BackupError::Damaged(what) => Failure::failed(format!("{file} is damaged or not a snapshot: {what}"))
            .with_hint("nothing was restored; use another snapshot"),
        BackupError::NoChecksum => Failure::failed(format!("{file} is not a complete snapshot: {error}")).with_hint(
            "nothing was restored; use another snapshot, or, if this is the \
             database of an etcd member (member/snap/db), add --skip-hash-check",
        ),
        BackupError::Store(error) => Failure::failed(format!("cannot write the store in {data}: {error}")),
        BackupError::Write(error) => Failure::failed(format!("cannot write the store in {data}: {error}")),
        BackupError::Differs(what) => Failure::failed(format!("the restored store differs from {file}: {what}"))
            .with_hint(format!("it was removed from {data}")),
    }
}
