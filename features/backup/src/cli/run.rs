//! `regrow backup now` and `regrow backup verify`.

use super::wait;
use crate::api::backups::BACKUPS;
use regrow_api::wire::Applied;
use regrow_client::connection::Client;
use regrow_client::exit::{Failure, plain, print, print_json, say};
use regrow_control::features::data_backup::{BackupListing, Selection};
use regrow_model::backup::{BackupStep, short_id};
use regrow_text::size;

pub(super) async fn step(client: &Client, selection: &Selection, step: BackupStep, json: bool) -> Result<(), Failure> {
    let (route, activity, result) = match step {
        BackupStep::Verify => ("verify", "Verifying", "is intact"),
        BackupStep::Take | BackupStep::Prune => ("take", "Backing up", "is made"),
    };
    let applied: Applied = client.post(&format!("{BACKUPS}/{route}"), selection).await?;
    let waits_for = |listing: &BackupListing| {
        let waiting = listing.instances.iter().filter(|status| status.requested.contains(&step));
        let names = Vec::from_iter(waiting.map(|status| status.instance.to_string()));
        (!names.is_empty()).then(|| format!("{activity} {}", names.join(", ")))
    };
    let listing = wait::until_done(client, selection, applied.revision, waits_for).await?;
    if json {
        print_json(&listing)?;
    }
    // As in the request, slots without regular backups count only if there are no others.
    let any_is_scheduled = listing.instances.iter().any(|status| status.is_scheduled);
    let mut problems = Vec::new();
    for status in listing.instances.iter().filter(|status| status.is_scheduled || !any_is_scheduled) {
        let id = &status.instance;
        if let Some(problem) = status.problems.get(&step) {
            problems.push(format!("{id} {}", plain(problem)));
            continue;
        }
        let Some(newest) = listing.backups.iter().rfind(|listed| listed.instance == *id) else { continue };
        if !json {
            let backup = short_id(&newest.backup.id);
            let bytes = size(newest.backup.bytes());
            print(&format!("Backup {backup} of {id} {result}: {bytes}, on {}.\n", newest.repository.place))?;
        }
        status.notes.iter().for_each(|note| say(format!("  {note}")));
    }
    if problems.is_empty() { Ok(()) } else { Err(Failure::failed(problems.join("\n  "))) }
}
