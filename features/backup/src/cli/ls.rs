//! `regrow backup ls`.

use super::wait;
use regrow_backup_planner::{BackupListing, Selection};
use regrow_client::connection::Client;
use regrow_client::exit::{Failure, plain, print, print_json, say};
use regrow_client::format::columns;
use regrow_model::backup::{Integrity, ListedBackup, RestorePhase, short_id};
use regrow_text::size;

pub(super) async fn run(client: &Client, selection: &Selection, json: bool) -> Result<(), Failure> {
    let listing = wait::listing(client, selection).await?;
    if json {
        return print_json(&listing);
    }
    if listing.instances.is_empty() && listing.backups.is_empty() && listing.cluster.is_none() {
        say("No instance has data here, and there are no backups.");
        return Ok(());
    }
    if !listing.backups.is_empty() {
        let rows = Vec::from_iter(listing.backups.iter().map(row));
        print(&columns(&["ID", "INSTANCE", "TIME", "FILES", "SIZE", "PLACE", "STATE"], &rows))?;
        print("\n")?;
    }
    print(&summary(&listing))
}

fn row(ListedBackup { instance, repository, backup }: &ListedBackup) -> Vec<String> {
    let integrity = backup.integrity().map(|integrity| match integrity {
        Integrity::Intact if backup.is_verified() => "verified",
        Integrity::Intact => "not opened",
        Integrity::CorruptDatabase => "corrupt database",
        Integrity::Damaged => "damaged",
    });
    let marks = [
        integrity,
        backup.is_manual.then_some("manual"),
        backup.has_dumps().then_some("dump"),
        backup.copied_database.map(|_| "files of a running database"),
        backup.changed_meanwhile.then_some("files changed meanwhile").filter(|_| backup.copied_database.is_none()),
        (!backup.precedes_loss.is_empty()).then_some("last before data shrank or moved"),
    ];
    let marks = Vec::from_iter(marks.into_iter().flatten());
    vec![
        short_id(&backup.id).to_owned(),
        instance.to_string(),
        backup.at.utc(),
        backup.contents.values().fold(0u64, |sum, content| sum.saturating_add(content.files)).to_string(),
        size(backup.bytes()),
        repository.place.to_string(),
        if marks.is_empty() { "-".to_owned() } else { marks.join(", ") },
    ]
}

fn summary(listing: &BackupListing) -> String {
    let mut text = String::new();
    let of_slots = listing.instances.iter().map(|status| (status.instance.to_string(), &status.state));
    let of_cluster = listing.cluster.iter().map(|state| ("store, keys and releases".to_owned(), state));
    for (name, status) in of_slots.chain(of_cluster) {
        text += &format!("{name}: {}\n", status.summary(listing.at));
        text.extend(status.problems.values().chain(&status.notes).map(|line| format!("  {}\n", plain(line))));
    }
    for (name, restore) in listing.restores.iter().filter(|(_, restore)| restore.phase != RestorePhase::Done) {
        let state = if restore.is_active() { "is running" } else { "has failed" };
        let problem = restore.problem.as_ref().map(|problem| format!(": {}", plain(problem))).unwrap_or_default();
        text += &format!("The {} of {name} from {} {state}{problem}\n", restore.noun(), restore.at.utc());
    }
    text
}
