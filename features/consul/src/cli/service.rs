use crate::registrations::definition;
use crate::registrations::http::{RegistryChange, RegistryRequest};
use clap::{Args, Subcommand};
use regrow_client::exit::{Code, Failure, plain, print, print_json, say};
use regrow_client::target::Target;
use regrow_control::status::{ServiceStatus, Status};
use std::path::PathBuf;

/// List services, and register endpoints that Regrow does not run
///
/// Examples:
///   regrow service ls
///   regrow service register db.json --node db1 --address 10.0.0.31
///   regrow service deregister db --node db1
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Service {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// List services with the state of every endpoint
    Ls {
        /// Print JSON instead of text
        #[arg(long)]
        json: bool,
    },
    /// Register the services and checks of a Consul service file
    Register {
        /// The file, in JSON
        file: PathBuf,
        /// IP address or host name of a --node without an agent. One of the agents runs its checks
        #[arg(long, value_name = "HOST", requires = "node")]
        address: Option<String>,
        #[command(flatten)]
        options: Options,
    },
    /// Remove a registered endpoint, also from a node that is gone
    Deregister {
        /// Its id, as `regrow service ls` shows it
        #[arg(required_unless_present = "all")]
        id: Option<String>,
        /// Remove everything that is registered on --node
        #[arg(long, requires = "node", conflicts_with = "id")]
        all: bool,
        #[command(flatten)]
        options: Options,
    },
    /// Take a registered endpoint out of rotation, for maintenance
    Disable {
        /// Its id
        id: String,
        /// The reason, for others to read
        #[arg(long, value_name = "TEXT", default_value = "in maintenance")]
        why: String,
        #[command(flatten)]
        options: Options,
    },
    /// End the maintenance of a registered endpoint
    Enable {
        /// Its id
        id: String,
        #[command(flatten)]
        options: Options,
    },
}

#[derive(Args)]
struct Options {
    /// The endpoint's node. Default: that of the agent
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
    /// Show what would change, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

impl Service {
    /// Runs the command.
    pub async fn run(self, target: &Target) -> Result<(), Failure> {
        let (change, Options { node, dry_run, json }) = match self.verb {
            Verb::Ls { json } => return ls(target, json).await,
            Verb::Register { file: path, address, options } => {
                let file = regrow_text::read(&path).map_err(Failure::usage)?;
                let wrong = |why| Failure::usage(format!("{}: {why}", path.display()));
                let file = crate::tasks::files::as_json(&path, file).map_err(wrong)?;
                definition::file(&file).map_err(wrong)?;
                (RegistryChange::Register { file, address }, options)
            }
            Verb::Deregister { id, options, .. } => {
                (id.map_or(RegistryChange::DeregisterNode, RegistryChange::Deregister), options)
            }
            Verb::Disable { id, why, options } => (RegistryChange::Maintenance { id, reason: Some(why) }, options),
            Verb::Enable { id, options } => (RegistryChange::Maintenance { id, reason: None }, options),
        };
        let changes: Vec<String> =
            target.client()?.post("/api/registry", &RegistryRequest { node, change, dry_run }).await?;
        if json {
            return print_json(&serde_json::json!({"changes": changes, "dry_run": dry_run}));
        }
        print(&changes.iter().map(|change| plain(change) + "\n").collect::<String>())?;
        if changes.is_empty() {
            say("Nothing to change.");
        } else if dry_run {
            say("Nothing was changed (--dry-run).");
        }
        Ok(())
    }
}

async fn ls(target: &Target, json: bool) -> Result<(), Failure> {
    let client = target.client()?;
    let services = match client.get::<Status>("/api/status").await {
        Ok(status) => {
            if let Some(outage) = &status.store_outage {
                say(format!("Warning: {}", regrow_client::exit::old(&outage.reason)));
            }
            status.services
        }
        // A token for services may not read the whole status.
        Err(refused) if refused.code == Code::Refused => client.get("/api/services").await.map_err(|_| refused)?,
        Err(error) => return Err(error),
    };
    if json { print_json(&services) } else { print(&list(&services)) }
}

fn list(services: &[ServiceStatus]) -> String {
    let width = services.iter().map(|service| service.name.as_str().len()).max().unwrap_or(0).max(7);
    let mut out = format!("{:<width$}  {:<21}  {:<9}  INSTANCE\n", "SERVICE", "ENDPOINT", "STATE");
    for ServiceStatus { name, endpoints, registered, .. } in services {
        if endpoints.is_empty() && registered.is_empty() {
            out += &format!("{name:<width$}  none\n");
        }
        let mut line = |name: &str, address: &str, state: &str, id: String, reason: &Option<String>| {
            out += &format!("{name:<width$}  {address:<21}  {state:<9}  {id}\n");
            out.extend(reason.iter().map(|reason| format!("{:width$}    {}\n", "", reason.trim_end())));
        };
        for it in endpoints {
            line(
                name.as_str(),
                &it.address,
                &format!("{:?}", it.state).to_lowercase(),
                it.instance.to_string(),
                &it.reason,
            );
        }
        for it in registered {
            line(it.service.as_str(), &it.address, it.state.as_str(), format!("{} on {}", it.id, it.node), &it.reason);
        }
    }
    out
}
