//! Reads the listing of backups until the leader has finished some work.

use crate::wire::BACKUPS;
use regrow_backup_planner::{BackupListing, Selection};
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure, say};
use regrow_model::Revision;
use std::time::{Duration, Instant};

/// The pause between two reads is a fiftieth of the time so far, within these limits.
const POLL_DIVISOR: u32 = 50;
const POLL_MIN: Duration = Duration::from_millis(25);
const POLL_MAX: Duration = Duration::from_millis(200);
const SILENCE_MAX: Duration = Duration::from_secs(9);
/// The work goes on while an agent restarts.
const OUTAGE_MAX: Duration = Duration::from_secs(60);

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
    let began = Instant::now();
    let mut responded_at = began;
    let mut printed_at = began;
    let mut printed = String::new();
    loop {
        let text = match listing(client, selection).await {
            Ok(listing) if Some(listing.revision) < revision => None,
            Ok(listing) => {
                responded_at = Instant::now();
                let Some(text) = waits_for(&listing) else { return Ok(listing) };
                Some(text)
            }
            Err(failure) if failure.code == Code::Unreachable && responded_at.elapsed() < OUTAGE_MAX => {
                Some("Waiting for the agent".to_owned())
            }
            Err(failure) => {
                let hint = "the cluster goes on without this command: see `regrow backup ls`";
                return Err(Failure::new(failure.code, format!("{failure}\n  {hint}")));
            }
        };
        if let Some(text) = text.filter(|text| *text != printed) {
            say(format!("  {text}"));
            printed = text;
            printed_at = Instant::now();
        } else if printed_at.elapsed() >= SILENCE_MAX {
            say(format!("    (still running, {} s in all)", began.elapsed().as_secs()));
            printed_at = Instant::now();
        }
        tokio::time::sleep((began.elapsed() / POLL_DIVISOR).clamp(POLL_MIN, POLL_MAX)).await;
    }
}
