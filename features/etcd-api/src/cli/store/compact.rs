//! `store compact`.

use clap::Args;
use regrow_client::exit::{Failure, print_json, say};
use regrow_client::store_target::{StoreTarget, failed};
use regrow_store::{CompactRequest, Error, Remote, Revision, Store};
use serde_json::json;

/// Delete the store's history before a revision
///
/// Current keys and values stay. Older values cannot be read or restored afterwards.
/// By default, the whole history is deleted.
///
/// Examples:
///   regrow store compact
///   regrow store compact 1700
///   regrow store compact --keep 10000
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Compact {
    /// The oldest revision to keep. Default: the current one
    #[arg(value_parser = clap::value_parser!(i64).range(1..))]
    revision: Option<i64>,
    /// Keep the last N revisions
    #[arg(long, value_name = "N", conflicts_with = "revision", value_parser = clap::value_parser!(i64).range(1..))]
    keep: Option<i64>,
    /// Print what would be deleted, without deleting it
    #[arg(long)]
    dry_run: bool,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    pub(super) store: StoreTarget,
}

impl Compact {
    pub(super) async fn run(&self, store: &Remote) -> Result<(), Failure> {
        let (now, oldest) = (store.status().await.map_err(failed)?.revision.0, store.oldest().await.map_err(failed)?.0);
        let upto = match (self.revision, self.keep) {
            (Some(revision), _) => revision,
            // N revisions are the current one and the N - 1 before it.
            (None, keep) => now - (keep.unwrap_or(1) - 1),
        };
        if upto > now {
            return Err(failed(Error::FutureRevision { requested: Revision(upto), current: Revision(now) }));
        }
        // A revision that is already compacted counts as done.
        let upto = upto.max(oldest);
        if !self.dry_run && upto > oldest {
            match store.compact(CompactRequest { revision: Revision(upto), physical: true }).await {
                // Another client compacted first.
                Ok(_) | Err(Error::Compacted { .. }) => {}
                Err(error) => return Err(failed(error)),
            }
        }
        if self.json {
            return print_json(
                &json!({"revision": now, "compacted_revision": upto, "given_up": upto - oldest, "dry_run": self.dry_run}),
            );
        }
        let verb = if self.dry_run { "Would keep" } else { "Kept" };
        say(format!(
            "{verb} history from revision {upto} on; {} revisions {}",
            upto - oldest,
            if self.dry_run { "would be deleted" } else { "deleted" }
        ));
        Ok(())
    }
}
