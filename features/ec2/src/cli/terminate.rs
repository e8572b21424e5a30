use super::environment::{EnvironmentFlags, retried};
use super::pool;
use clap::Args;
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure, say};
use regrow_model::Name;
use std::time::Duration;

const RELEASE_WAIT_MAX: Duration = Duration::from_secs(60);

/// Terminate a machine that `regrow ec2 launch` has launched. Its elastic IP returns to its pool
#[derive(Args)]
pub(super) struct Terminate {
    /// The machine's name
    name: Name,
    #[command(flatten)]
    flags: EnvironmentFlags,
    /// Confirm that the machine and its root disk are deleted
    #[arg(long)]
    yes: bool,
}

impl Terminate {
    pub(super) async fn run(self, agent: &Client) -> Result<(), Failure> {
        let environment = self.flags.open(agent).await?;
        let name = &self.name;
        let Some(machine) = environment.find(name).await? else {
            let message = format!("{} has no machine {name}: `regrow ec2 ls` lists them", environment.tags.environment);
            return Err(Failure::new(Code::NotFound, message));
        };
        let id = &machine.id;
        if machine.is_terminated() {
            say(format!("Nothing to do: {name} ({id}) is {}.", machine.state));
            return Ok(());
        }
        if !self.yes {
            return Err(Failure::new(
                Code::Refused,
                format!("this would delete {name} ({id}) and its root disk: add --yes"),
            ));
        }
        let state = retried(&format!("terminate {name}"), || environment.ec2.terminate(id)).await?;
        if state.is_none() {
            return Err(Failure::failed(format!("cannot terminate {name}: EC2 does not know {id} yet; try again")));
        }
        say(format!("Terminated {name} ({id})."));
        // The agent would notice it too, but a launch that follows at once needs the address.
        if let Err(failure) = pool::release_all(agent, id, RELEASE_WAIT_MAX).await {
            say(format!("warning: if it has an elastic IP, that is not free yet: {failure}"));
        }
        Ok(())
    }
}
