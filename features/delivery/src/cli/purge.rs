use crate::packer::{self, Purge, StoredImage};
use clap::Args;
use regrow_client::confirm::{can_ask, confirm};
use regrow_client::exit::{Code, Failure, plain, print, print_json, say};
use regrow_client::target::Target;
use regrow_control::status::Status;
use regrow_ec2_planner::machines::MachineGroupStatus;
use std::num::NonZeroUsize;
use tokio::runtime::Handle;

/// Remove old images with their snapshots
///
/// An image stays if a group of the cluster, an instance or a launch template uses it.
#[derive(Args)]
pub(super) struct PurgeImages {
    /// The region
    #[arg(value_parser = packer::checked_region)]
    region: String,
    /// The names of one series of images, with * and ?
    pattern: String,
    /// So many of the newest stay
    #[arg(long, value_name = "COUNT")]
    keep: NonZeroUsize,
    /// Ask no agent for its groups
    #[arg(long)]
    no_cluster: bool,
    /// Show what would be removed
    #[arg(long)]
    dry_run: bool,
    /// Print the least IAM policy for this command instead
    #[arg(long)]
    policy: bool,
    /// Do not ask
    #[arg(long)]
    yes: bool,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

impl PurgeImages {
    pub(super) fn run(&self, target: &Target, runtime: &Handle) -> Result<(), Failure> {
        if self.policy {
            return print(&format!("{}\n", Purge::policy(&self.region)));
        }
        let plan = || {
            let groups = if self.no_cluster { Vec::new() } else { runtime.block_on(groups(target))? };
            Ok::<_, Failure>(Purge::plan(&self.region, &self.pattern, self.keep.get(), &groups, runtime)?)
        };
        let old =
            |purge: &Purge| Vec::from_iter(purge.images.iter().filter(|it| it.kept.is_none()).map(|it| it.id.clone()));
        let purge = plan()?;
        if self.json {
            print_json(&purge.images)?
        } else {
            print(&table(&purge.images))?
        }
        let (count, all) = (old(&purge).len(), purge.images.len());
        if self.dry_run || count == 0 {
            return Ok(());
        }
        if !self.yes {
            if !can_ask() {
                return Err(Failure::new(Code::Refused, "nothing was removed: add --yes"));
            }
            confirm(&format!("Remove {count} of {all} images for good?"))?;
            if old(&plan()?) != old(&purge) {
                return Err(Failure::new(
                    Code::Refused,
                    "nothing was removed, because the list has changed: run it again",
                ));
            }
        }
        purge.run()?;
        say(format!("Removed {count} of {all} images."));
        Ok(())
    }
}

async fn groups(target: &Target) -> Result<Vec<MachineGroupStatus>, Failure> {
    let unknown = |code, why: &str| {
        Failure::new(code, format!("cannot tell which images groups use: {why}"))
            .with_hint("if no cluster uses them, add --no-cluster")
    };
    let status = async { target.client()?.get::<Status>("/api/status").await };
    match status.await.map_err(|failure| unknown(failure.code, &failure.to_string()))? {
        _ if regrow_client::connection::last_answer_was_stale() => {
            Err(unknown(Code::Unreachable, "the agent has no store"))
        }
        // A worker, or a token for some services, shows no groups either.
        status if status.nodes.iter().all(|it| it.worker || Some(&it.name) != status.node.as_ref()) => {
            Err(unknown(Code::Refused, "you see only a part of the cluster"))
        }
        status => Ok(status.machine_groups),
    }
}

fn table(images: &[StoredImage]) -> String {
    let row = |it: &StoredImage| {
        let verdict = it.kept.as_ref().map_or("remove".to_owned(), |why| format!("keep: {why}"));
        vec![it.id.clone(), plain(&it.name).to_string(), it.created.clone(), verdict]
    };
    regrow_client::format::columns(&["IMAGE", "NAME", "CREATED", "PLAN"], &Vec::from_iter(images.iter().map(row)))
}
