//! `store snapshot`.

use clap::Args;
use regrow_client::exit::{Code, Failure, print_json, say};
use regrow_client::progress::Progress;
use regrow_client::snapshot_file::{Content, Saved, SnapshotError, save};
use regrow_client::store_target::{StoreTarget, failed};
use regrow_store::Remote;
use regrow_text::size;
use serde_json::json;
use std::path::{Path, PathBuf};

/// Save a snapshot of the store to a file
///
/// The file has etcd's snapshot format, with a checksum. `regrow store restore` and
/// `etcdctl snapshot restore` can read it. The store stays in use meanwhile. The
/// snapshot is verified in a temporary file and then renamed; an existing file with the
/// same name is replaced.
///
/// Examples:
///   regrow store snapshot backup.db
///   regrow store snapshot backup.db --json
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Snapshot {
    /// File to write
    file: PathBuf,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    pub(super) store: StoreTarget,
}

impl Snapshot {
    pub(super) async fn run(&self, store: &Remote) -> Result<(), Failure> {
        let name = self.file.file_name().ok_or_else(|| {
            Failure::usage(format!("`{}` is not the name of a file, such as backup.db", self.file.display()))
        })?;
        let mut part = name.to_owned();
        part.push(format!(".{}.part", std::process::id()));
        let part = self.file.with_file_name(part);
        let told = tokio::select! {
            told = self.write(store, &part) => told?,
            _ = tokio::signal::ctrl_c() => {
                let _ = std::fs::remove_file(&part);
                return Err(Failure::failed("interrupted; nothing was written"));
            }
        };
        let told = match &told.content {
            Content::Plain(summary) => summary,
            Content::Encrypted(master) => return self.report_encrypted(&told, master),
        };
        if self.json {
            return print_json(&json!({
                "file": self.file, "revision": told.revision.0, "compacted_revision": told.oldest.0, "keys": told.keys,
                "versions": told.versions, "leases": told.leases, "bytes": told.bytes, "sha256": told.sha256,
            }));
        }
        say(format!(
            "Wrote {}: revision {}, {} keys, {} leases, {}, checksum verified",
            self.file.display(),
            told.revision,
            told.keys,
            told.leases,
            size(told.bytes)
        ));
        Ok(())
    }

    fn report_encrypted(&self, Saved { revision, bytes, sha256, .. }: &Saved, master: &str) -> Result<(), Failure> {
        if self.json {
            return print_json(
                &json!({"file": self.file, "revision": revision.0, "bytes": bytes, "sha256": sha256, "master_key": master}),
            );
        }
        let (file, size) = (self.file.display(), size(*bytes));
        say(format!(
            "Wrote {file}: revision {revision}, {size}, encrypted with master key {master}, checksum verified"
        ));
        Ok(())
    }

    async fn write(&self, store: &Remote, part: &Path) -> Result<Saved, Failure> {
        let mut progress = Progress::new();
        let saved = save(store, &self.file, part, 0o666, |written, of| progress.at(written, of, &size(written))).await;
        drop(progress);
        saved.map_err(|error| match error {
            SnapshotError::File { .. } => Failure::failed(error).with_hint("nothing was written"),
            SnapshotError::Store(error) => failed(error),
            SnapshotError::Interrupted => {
                Failure::new(Code::Unreachable, format!("{error}; nothing was written: try again"))
            }
            SnapshotError::Incomplete(_) => Failure::failed(error).with_hint("nothing was written"),
        })
    }
}
