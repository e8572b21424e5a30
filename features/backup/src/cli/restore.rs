//! `regrow backup restore`.

use super::{download, wait};
use crate::wire::{BACKUPS, Download};
use clap::Args;
use jiff::tz::TimeZone;
use regrow_api::wire::Applied;
use regrow_backup_planner::restore::{RestorePlan, RestoreRequest};
use regrow_backup_planner::{BackupListing, Selection};
use regrow_client::confirm::{can_ask, confirm};
use regrow_client::connection::Client;
use regrow_client::exit::{Failure, plain, print, print_json, say};
use regrow_client::format::between;
use regrow_model::backup::{RestorePart, RestorePhase, short_id};
use regrow_model::{Name, Time};
use regrow_scheduler::data_slot::BackupChoice;
use regrow_text::{counted, size};
use std::path::PathBuf;

/// Replace the data with a backup, or copy a backup into a local folder
///
/// The command shows its plan and asks first. The instances run until the backup is unpacked on
/// their node, and then restart on it. The replaced folders and files stay there under new names.
///
/// Examples:
///   regrow backup restore
///   regrow backup restore --at "2026-12-23 07:00"
///   regrow backup restore --app shop --lost
///   regrow backup restore --as staging
///   regrow backup restore --backup 5c1e07aa --to ./copy
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Restore {
    /// Use the last backup before this time, such as 2026-12-23T07:00:00Z, a local time, or 2h for two hours ago. Default: the newest
    #[arg(long, value_name = "TIME", value_parser = time)]
    at: Option<Time>,
    /// Use the backup with this id, from `regrow backup ls`
    #[arg(long, value_name = "ID", conflicts_with = "at")]
    backup: Option<String>,
    /// Restore only the data of lost nodes, and start its instances on another node
    #[arg(long)]
    lost: bool,
    /// The node for the data of lost nodes. Default: the one with the fewest instances
    #[arg(long, value_name = "NAME")]
    node: Option<Name>,
    /// Give the app's data to this copy of it, from `regrow deploy --as`. The app itself does not change
    #[arg(long = "as", value_name = "COPY", conflicts_with = "to")]
    copy: Option<Name>,
    /// Write the files into this new folder, and change nothing in the cluster
    #[arg(long, value_name = "FOLDER", conflicts_with_all = ["lost", "node", "dry_run"])]
    to: Option<PathBuf>,
    /// Only show the plan
    #[arg(long)]
    dry_run: bool,
    /// Do not ask
    #[arg(long, short)]
    yes: bool,
}

impl Restore {
    pub(super) async fn run(self, client: &Client, selection: Selection, json: bool) -> Result<(), Failure> {
        let backup = match (self.at, self.backup) {
            (Some(time), _) => BackupChoice::At(time),
            (None, Some(id)) => BackupChoice::Id(id),
            (None, None) => BackupChoice::Newest,
        };
        if let Some(folder) = &self.to {
            return download::run(client, Download { selection, backup }, folder, json).await;
        }
        let mut request =
            RestoreRequest { selection, backup, from: None, lost: self.lost, node: self.node, confirmed: None };
        if let Some(copy) = &self.copy {
            request.from = request.selection.app.clone();
            request.selection = in_copy(&request.selection, copy)?;
        }
        let plan: RestorePlan = client.post(&format!("{BACKUPS}/restore/plan"), &request).await?;
        if request.node.is_some() && plan.lost.is_empty() {
            return Err(Failure::usage("--node is for the data of a lost node; all this data is restored where it is"));
        }
        if json {
            print_json(&plan)?;
        } else {
            print(&described(&plan, now()))?;
        }
        if self.dry_run {
            return Ok(());
        }
        if !self.yes {
            if !can_ask() {
                return Err(Failure::usage("a restore replaces data, and there is no terminal to ask on: add --yes"));
            }
            confirm("Restore it?")?;
        }
        request.confirmed = Some(plan.id());
        let applied: Applied = client.post(&format!("{BACKUPS}/restore"), &request).await?;
        say("The cluster now carries it out, also if you end this command.");
        follow(client, &request.selection, &plan.name, &applied).await?;
        say("The data is restored. `regrow status` shows its instances.");
        Ok(())
    }
}

/// The same slots in a copy of their app.
fn in_copy(selection: &Selection, copy: &Name) -> Result<Selection, Failure> {
    let app = selection.app.as_ref().ok_or_else(|| Failure::usage("--as needs an app: add `--app NAME`"))?;
    let prefixed = |name: &Name| Name::new(&format!("{copy}-{name}")).map_err(Failure::usage);
    Ok(Selection { app: Some(prefixed(app)?), group: selection.group.as_ref().map(prefixed).transpose()? })
}

fn described(plan: &RestorePlan, now: Time) -> String {
    let mut text = String::new();
    for part in &plan.parts {
        let RestorePart { instance: id, node, .. } = part;
        let made = format!("{}, {} ago", part.taken_at.utc(), between(part.taken_at, now));
        text += &format!("{id} gets the backup {} of {made}, from {}\n", short_id(&part.backup), part.repository.place);
        for (location, content) in &part.contents {
            let files = counted(content.files as usize, "file");
            text += &format!("  {}: {files}, {}\n", plain(location), size(content.bytes));
            for dump in &content.dumps {
                text += &format!("    A separate {} loads its dump first, on {node}.\n", dump.engine);
            }
        }
        text += &match plan.lost.get(id) {
            Some(lost) => format!("  It moves to {node}. If {lost} returns, the data there is kept, and not used.\n"),
            None => format!("  The present data is kept on {node}, with `.replaced-TIME` after its names.\n"),
        };
    }
    let instances = Vec::from_iter(plan.instances.keys().map(ToString::to_string)).join(", ");
    text += &format!(
        "Not running meanwhile: {instances}. The restored data lacks all that was written since the backup.\n"
    );
    text.extend(plan.warnings.iter().map(|warning| format!("warning: {}\n", plain(warning))));
    text
}

pub(super) async fn follow(
    client: &Client,
    selection: &Selection,
    name: &Name,
    applied: &Applied,
) -> Result<(), Failure> {
    let own = |listing: &BackupListing| {
        listing.restores.get(name).filter(|restore| Some(&restore.cause) == applied.cause.as_ref()).cloned()
    };
    let waits_for = |listing: &BackupListing| {
        let restore = own(listing)?;
        match (restore.phase, &restore.problem) {
            (RestorePhase::Fetching, _) => Some("Unpacking the backup".to_owned()),
            (RestorePhase::Stopping, _) => Some("Stopping the instances".to_owned()),
            (RestorePhase::Replacing, None) => Some("Replacing the data".to_owned()),
            (RestorePhase::Replacing, Some(problem)) => Some(format!("Trying again: {}", plain(problem))),
            (RestorePhase::Done | RestorePhase::Failed, _) => None,
        }
    };
    let listing = wait::until_done(client, selection, applied.revision, waits_for).await?;
    let restore = own(&listing).ok_or_else(|| Failure::failed("another restore has taken the place of this one"))?;
    if restore.phase == RestorePhase::Failed {
        let why = plain(restore.problem.as_deref().unwrap_or_default());
        let hint = "no data was changed; `regrow backup ls` lists other backups for --backup";
        return Err(Failure::failed(format!("cannot restore {name}: {why}")).with_hint(hint));
    }
    Ok(())
}

/// Reads the value of `--at`.
pub fn time(text: &str) -> Result<Time, Failure> {
    let wrong =
        || Failure::usage("write a time such as 2026-12-23T07:00:00Z or \"2026-12-23 07:00\", or an age such as 2h");
    if let Ok(age) = humantime::parse_duration(text) {
        return Ok(Time(now().0.saturating_sub(age.as_millis().try_into().map_err(|_| wrong())?)));
    }
    let local = || TimeZone::system().to_timestamp(text.parse()?);
    let timestamp: jiff::Timestamp = text.parse().or_else(|_| local()).map_err(|_| wrong())?;
    timestamp.as_millisecond().try_into().map(Time).map_err(|_| wrong())
}

fn now() -> Time {
    Time(regrow_sys::clock::now_ms())
}
