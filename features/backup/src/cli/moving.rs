//! `--with-data` of `regrow group move`, `node drain` and `node remove`.

use super::wait;
use crate::wire::BACKUPS;
use regrow_api::wire::Applied;
use regrow_backup_planner::restore::{MovePlan, MoveRequest, MoveSource};
use regrow_backup_planner::{BackupListing, Selection};
use regrow_client::confirm::{can_ask, confirm};
use regrow_client::connection::Client;
use regrow_client::exit::{Failure, plain, print, say};
use regrow_model::backup::{Restore, RestorePhase};
use regrow_model::{InstanceId, Name, Revision};

/// A move that has been planned and shown.
pub struct DataMove {
    request: MoveRequest,
    plan: MovePlan,
}

impl DataMove {
    /// Prints the plan. It changes nothing.
    pub async fn plan(client: &Client, source: MoveSource, to: Option<Name>) -> Result<DataMove, Failure> {
        let request = MoveRequest { source, to, confirmed: None };
        let plan: MovePlan = client.post(&format!("{BACKUPS}/move/plan"), &request).await?;
        print(&described(&plan))?;
        Ok(DataMove { request: MoveRequest { confirmed: Some(plan.id()), ..request }, plan })
    }

    /// Whether it takes this slot to another node.
    pub fn includes(&self, id: &InstanceId) -> bool {
        self.plan.moves.values().any(|planned| planned.instances.contains_key(id))
    }

    /// Asks on a terminal unless `yes`, and waits until all data is on its new nodes. `None`: there was nothing to move.
    pub async fn run(&self, client: &Client, yes: bool) -> Result<Option<Revision>, Failure> {
        if self.plan.moves.is_empty() {
            return Ok(None);
        }
        if !yes && can_ask() {
            confirm("Move the data?")?;
        }
        let applied: Applied = client.post(&format!("{BACKUPS}/move"), &self.request).await?;
        say("The cluster now moves the data, also if you end this command.");
        let own = |listing: &BackupListing| -> Vec<(Name, Restore)> {
            let all = listing.restores.clone().into_iter();
            all.filter(|(_, restore)| Some(&restore.cause) == applied.cause.as_ref()).collect()
        };
        let waits_for = |listing: &BackupListing| {
            let steps = Vec::from_iter(own(listing).iter().filter_map(|(name, restore)| step(name, restore)));
            (!steps.is_empty()).then(|| steps.join("; "))
        };
        let listing = wait::until_done(client, &Selection::default(), applied.revision, waits_for).await?;

        let ended = own(&listing);
        if ended.len() < self.plan.moves.len() {
            return Err(Failure::failed("a restore has taken the place of this move: see `regrow backup ls`"));
        }
        let failures = Vec::from_iter(ended.iter().filter_map(|(name, restore)| failure(name, restore)));
        if !failures.is_empty() {
            return Err(Failure::failed(failures.join("\n  ")));
        }
        say("The data is moved. Its old copy stays as `orphaned`: see `regrow data ls`.");
        Ok(Some(listing.revision))
    }
}

fn described(plan: &MovePlan) -> String {
    let mut text = String::new();
    for planned in plan.moves.values() {
        for (id, to) in &planned.instances {
            text += &format!("{id} moves from {} to {to}, with its data\n", planned.from);
            let parts = planned.parts.iter().filter(|part| part.instance == *id);
            text.extend(parts.flat_map(|part| part.contents.keys()).map(|location| format!("  {}\n", plain(location))));
        }
    }
    if !plan.moves.is_empty() {
        text +=
            "The data is copied while the instances run. They stop for the last changes, and start on the new node.\n";
    }
    text.extend(plan.warnings.iter().map(|warning| format!("warning: {}\n", plain(warning))));
    text
}

/// `None`: it has ended.
fn step(name: &Name, restore: &Restore) -> Option<String> {
    match restore.phase {
        RestorePhase::Fetching => Some(format!("Copying the data of {name}")),
        RestorePhase::Stopping => Some(format!("Stopping {name}, and copying its last changes")),
        RestorePhase::Replacing => Some(format!("Putting the data of {name} in place")),
        RestorePhase::Done | RestorePhase::Failed => None,
    }
}

fn failure(name: &Name, restore: &Restore) -> Option<String> {
    let from = restore.moves_from.as_ref().filter(|_| restore.phase == RestorePhase::Failed)?;
    let why = plain(restore.problem.as_deref().unwrap_or_default());
    Some(format!(
        "cannot move the data of {name}: {why}\n  it stays on {from}, unchanged; run the command again when that is fixed"
    ))
}
