mod blocks;
mod sources;

pub use blocks::Hosts;
pub use blocks::SshConfig;

use crate::decide::sources::ansible;
use clap::Args;
use regrow_client::exit::{Code, Failure, print, print_json};
use regrow_client::target::Target;
use sources::Sources;

/// List hosts for Ansible: the cluster, CSV, SQL, Terraform
///
/// Ansible runs an executable file of sources whose first line is
/// `#!/usr/bin/env -S regrow inventory --from`.
///
/// Examples:
///   regrow inventory --graph
///   regrow inventory --from cluster --from hosts.csv --list
///   regrow inventory --from ./inventory --host web1
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Inventory {
    /// Print all groups, hosts and variables as JSON
    #[arg(long, visible_alias = "json", group = "form")]
    list: bool,
    /// Print the variables of one host as JSON
    #[arg(long, value_name = "NAME", group = "form")]
    host: Option<String>,
    /// Print the groups and their hosts. This is the default
    #[arg(long, group = "form")]
    graph: bool,
    /// Print an inventory file in Ansible's INI format
    #[arg(long, group = "form")]
    ini: bool,
    /// Also list the failed nodes of the cluster, in the group `failed`
    #[arg(long)]
    with_failed: bool,
    #[command(flatten)]
    sources: Sources,
}

impl Inventory {
    /// Runs the command.
    pub async fn run(self, target: &Target) -> Result<(), Failure> {
        let inventory = self.sources.read(target, self.with_failed).await?;
        match &self.host {
            Some(name) => {
                let unknown = || Failure::new(Code::NotFound, format!("there is no host {name:?}"));
                print_json(&ansible::host(&inventory, name).ok_or_else(unknown)?)
            }
            None if self.ini => print(&ansible::ini(&inventory).map_err(Failure::usage)?),
            None if self.list => print_json(&ansible::list(inventory)),
            None => print(&ansible::graph(&inventory)),
        }
    }
}
