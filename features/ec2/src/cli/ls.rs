use super::environment::EnvironmentFlags;
use crate::client::single::SingleMachine;
use clap::Args;
use regrow_client::connection::Client;
use regrow_client::exit::{Failure, plain, print, print_json};
use regrow_client::format;

/// List the machines that `regrow ec2 launch` has launched in an environment
#[derive(Args)]
pub(super) struct Ls {
    #[command(flatten)]
    flags: EnvironmentFlags,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

impl Ls {
    pub(super) async fn run(self, agent: &Client) -> Result<(), Failure> {
        let mut machines = self.flags.open(agent).await?.machines().await?;
        machines.retain(|machine| !machine.is_terminated());
        machines.sort_by(|one, other| one.name.cmp(&other.name));
        if self.json { print_json(&machines) } else { print(&table(&machines)) }
    }
}

pub(super) fn table(machines: &[SingleMachine]) -> String {
    let row = |machine: &SingleMachine| {
        let private = machine.private_address.as_deref().unwrap_or("-");
        let public = machine.public_address.as_deref().unwrap_or("-");
        [machine.name.as_str(), &machine.role, &machine.id, &machine.state, private, public].map(plain).to_vec()
    };
    format::columns(&["NAME", "ROLE", "ID", "STATE", "PRIVATE", "PUBLIC"], &Vec::from_iter(machines.iter().map(row)))
}
