//! `regrow backup now` and `regrow backup verify`.

use super::wait;
use crate::wire::BACKUPS;
use regrow_api::wire::Applied;
use regrow_backup_planner::{BackupListing, DataBackupStatus, Selection};
use regrow_client::connection::Client;
use regrow_client::exit::{Failure, plain, print, print_json, say};
use regrow_model::backup::{BackupStep, short_id};
use regrow_text::size;

pub(super) async fn step(client: &Client, selection: &Selection, step: BackupStep, json: bool) -> Result<(), Failure> {
    let (route, activity, result) = match step {
        BackupStep::Verify => ("verify", "Verifying", "is intact"),
        BackupStep::Take | BackupStep::Prune => ("take", "Backing up", "is made"),
    };
    let applied: Applied = client.post(&format!("{BACKUPS}/{route}"), selection).await?;
    let includes_cluster = step == BackupStep::Take || *selection == Selection::default();
    let waits_for = |listing: &BackupListing| {
        let waiting = listing.instances.iter().filter(|status| status.state.requested.contains(&step));
        let names = Vec::from_iter(waiting.map(|status| status.instance.to_string()));
        if !names.is_empty() {
            return Some(format!("{activity} {}", names.join(", ")));
        }
        let is_requested = listing.cluster.as_ref().is_some_and(|state| state.requested.contains(&step));
        (includes_cluster && is_requested).then(|| format!("{activity} the store, the keys and the releases"))
    };
    let listing = wait::until_done(client, selection, applied.revision, waits_for).await?;
    if json {
        print_json(&listing)?;
    }
    // As in the request, slots without regular backups count only if there are no others.
    let any_is_scheduled = listing.instances.iter().any(|status| status.state.is_scheduled);
    let mut problems = Vec::new();
    let counting = listing.instances.iter().filter(|status| status.state.is_scheduled || !any_is_scheduled);
    for DataBackupStatus { instance: id, state: status } in counting {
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
    if let Some(state) = listing.cluster.as_ref().filter(|_| includes_cluster) {
        match (state.problems.get(&step), &state.place) {
            (Some(problem), _) => problems.push(format!("the cluster {}", plain(problem))),
            (None, Some(place)) if !json => {
                print(&format!("The backup of the store, the keys and the releases {result}, on {place}.\n"))?;
            }
            (None, _) => {}
        }
    }
    if problems.is_empty() { Ok(()) } else { Err(Failure::failed(problems.join("\n  "))) }
}
