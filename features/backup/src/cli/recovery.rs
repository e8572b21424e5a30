//! The parts of `regrow cluster create` and `regrow cluster restore` that concern backups.

use super::{restore, wait};
use crate::wire::BACKUPS;
use regrow_api::wire::Applied;
use regrow_backup_planner::restore::{RestorePlan, RestoreRequest};
use regrow_backup_planner::{BackupListing, Selection};
use regrow_client::connection::Client;
use regrow_client::exit::{Failure, plain, say};
use regrow_client::wait::Wait;
use regrow_model::Name;
use regrow_model::backup::short_id;
use std::time::Duration;

/// How long a new node may take to get the files of a release.
const RELEASE_TIME_MAX: Duration = Duration::from_secs(600);

/// The cluster's recovery key. The first call creates it.
pub async fn recovery_key(client: &Client) -> Result<String, Failure> {
    client.post(&format!("{BACKUPS}/key"), &()).await
}

/// Restores all data that a restored cluster still lacks, side by side. Returns a failure for each app that is left.
pub async fn restore_awaited(client: &Client) -> Result<Vec<Failure>, Failure> {
    let of_earlier_command = |listing: &BackupListing| {
        let mut active = listing.restores.iter().filter(|(_, restore)| restore.is_active());
        let (name, _) = active.find(|(_, restore)| restore.problem.is_none())?;
        Some(format!("Waiting for the restore of {name}"))
    };
    let listing = wait::until_done(client, &Selection::default(), None, of_earlier_command).await?;
    let mut started = Vec::new();
    let mut failures = Vec::new();
    for selection in listing.awaiting_restore {
        match start(client, &selection).await {
            Ok((name, applied)) => started.push((selection, name, applied)),
            Err(failure) => failures.push(failure),
        }
    }
    for (selection, name, applied) in started {
        match restore::follow(client, &selection, &name, &applied).await {
            Ok(()) => say(format!("The data of {name} is restored.")),
            Err(failure) => failures.push(failure),
        }
    }
    Ok(failures)
}

/// Returns the name of the restore.
async fn start(client: &Client, selection: &Selection) -> Result<(Name, Applied), Failure> {
    let request = RestoreRequest { selection: selection.clone(), lost: true, ..RestoreRequest::default() };
    let plan = plan_when_ready(client, &request).await?;
    for part in &plan.parts {
        let backup = short_id(&part.backup);
        say(format!("{} gets the backup {backup} of {}, on {}", part.instance, part.taken_at.utc(), part.node));
    }
    plan.warnings.iter().for_each(|warning| say(format!("warning: {}", plain(warning))));
    Ok((plan.name, client.post(&format!("{BACKUPS}/restore"), &request).await?))
}

async fn plan_when_ready(client: &Client, request: &RestoreRequest) -> Result<RestorePlan, Failure> {
    let path = format!("{BACKUPS}/restore/plan");
    Wait::up_to(RELEASE_TIME_MAX).retry(async || client.post(&path, request).await).await
}
