use clap::{Args, Subcommand};
use regrow_api::wire::Applied;
use regrow_api::wire::DataList;
use regrow_client::confirm::{can_ask, confirm};
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure, plain, print, print_json, say};
use regrow_client::format::columns;
use regrow_client::target::Target;
use regrow_model::InstanceId;
use regrow_scheduler::data::listing::DataStatus;

/// List the data of instances, and decide on lost or orphaned data
///
/// Examples:
///   regrow data ls
///   regrow data accept db-0
///   regrow data forget old-db-0
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Data {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// List all folders, files and volumes with their node, size and owner, also orphaned ones
    Ls {
        /// Print JSON instead of text
        #[arg(long)]
        json: bool,
    },
    /// Let an instance start on missing, empty, outdated or other data
    ///
    /// Use it after you have restored an older copy, or when the data is lost for good.
    /// The content of the instance's folders and volumes becomes its current data.
    #[command(verbatim_doc_comment)]
    Accept {
        /// The instance, such as db-0
        instance: InstanceId,
        /// Do not ask for confirmation
        #[arg(long, short)]
        yes: bool,
    },
    /// Remove the orphaned data of an instance from the list
    ///
    /// No file is deleted. A group that names the same path later counts as new, and can
    /// start on any node.
    #[command(verbatim_doc_comment)]
    Forget {
        /// The instance that the data belonged to
        instance: InstanceId,
    },
}

impl Data {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let client = target.client()?;
        match self.verb {
            Verb::Ls { json } => list(&client, json).await,
            Verb::Accept { instance, yes } => accept(&client, &instance, yes).await,
            Verb::Forget { instance } => {
                let _: Applied = client.post(&format!("/api/data/instances/{instance}/forget"), &()).await?;
                say(format!("The orphaned data of {instance} is no longer listed. No file was deleted."));
                Ok(())
            }
        }
    }
}

async fn list(client: &Client, json: bool) -> Result<(), Failure> {
    let DataList { data, unmeasured } = client.get("/api/data").await?;
    if json {
        print_json(&data)?;
    } else if data.is_empty() {
        say("No instance has data.");
    } else {
        let rows: Vec<Vec<String>> = data.iter().map(row).collect();
        print(&columns(&["NODE", "OWNER", "STATE", "SIZE", "ID", "GENERATION", "LOCATION"], &rows))?;
    }
    for (node, why) in unmeasured {
        say(format!("Warning: the sizes on {node} are unknown: {why}"));
    }
    Ok(())
}

fn row(status: &DataStatus) -> Vec<String> {
    let or_dash = |cell: Option<String>| cell.unwrap_or_else(|| "-".to_owned());
    let owners: Vec<String> = status.owners.iter().map(ToString::to_string).collect();
    vec![
        status.node.to_string(),
        owners.join(","),
        status.state.as_str().to_owned(),
        or_dash(status.bytes.map(regrow_text::size)),
        or_dash(status.id.map(|id| id.short())),
        or_dash(status.generation.map(|generation| generation.to_string())),
        or_dash(status.location.as_deref().map(plain)),
    ]
}

async fn accept(client: &Client, instance: &InstanceId, yes: bool) -> Result<(), Failure> {
    if !yes {
        let effect = format!("{instance} will start on the data that is there now, even if that is empty or outdated");
        if !can_ask() {
            return Err(Failure::new(Code::Refused, format!("{effect}: confirm with --yes")));
        }
        confirm(&format!("{effect}. Go on?"))?;
    }
    let _: Applied = client.post(&format!("/api/data/instances/{instance}/accept"), &()).await?;
    say(format!("The next start of {instance} takes its data as it is."));
    Ok(())
}
