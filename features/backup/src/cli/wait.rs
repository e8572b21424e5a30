//! Reads the listing of backups until the leader has finished some work.

use crate::wire::BACKUPS;
use regrow_backup_planner::{BackupListing, Selection};
use regrow_client::connection::Client;
use regrow_client::exit::Failure;
use regrow_client::wait::Wait;
use regrow_model::Revision;

pub(super) async fn listing(client: &Client, selection: &Selection) -> Result<BackupListing, Failure> {
    let parameters = [("app", &selection.app), ("group", &selection.group)];
    let given = parameters.into_iter().filter_map(|(key, name)| Some(format!("{key}={}", name.as_ref()?)));
    client.get(&format!("{BACKUPS}?{}", Vec::from_iter(given).join("&"))).await
}

/// Returns the first listing from this revision on for which `waits_for` has no text. It prints each new text.
pub(super) async fn until_done(
    client: &Client,
    selection: &Selection,
    revision: Option<Revision>,
    waits_for: impl Fn(&BackupListing) -> Option<String>,
) -> Result<BackupListing, Failure> {
    let mut wait = Wait::without_limit();
    let mut text = String::from("Waiting for the leader");
    loop {
        let response = wait.request(async || listing(client, selection).await).await;
        let hint = "the cluster goes on without this command: see `regrow backup ls`";
        let listing = response.map_err(|failure| failure.with_hint(hint))?;
        if Some(listing.revision) >= revision {
            let Some(new) = waits_for(&listing) else { return Ok(listing) };
            text = new;
            wait.progress(&text);
        }
        let _ = wait.pause(&text).await;
    }
}
