use clap::Args;
use regrow_agent::config::Flags;
use regrow_agent::{StopReason, has_service_manager};
use regrow_client::credentials::data_folder;
use regrow_client::exit::{Code, Failure, say};
use regrow_client::target::Target;

/// Run the agent as a daemon, for example under systemd
///
/// The agent runs until SIGTERM or Ctrl-C. Instances keep running when the agent
/// stops, and the next agent with the same data folder takes them over. Use
/// `regrow apply` to start services, and `regrow down` to stop all services and
/// the agent.
///
/// The packages for Debian and Fedora run the agent under systemd, with the settings
/// in /etc/regrow/agent.yaml. In a unit of your own, set `KillMode=process`, so that
/// systemd does not kill the instances when it stops the agent, and
/// `OOMPolicy=continue`, so that an instance that runs out of memory does not stop
/// the agent.
///
/// Examples:
///   regrow agent --data /var/lib/regrow
///   systemd-run --unit regrow -p KillMode=process -p OOMPolicy=continue \
///     regrow agent --data /var/lib/regrow
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Agent {
    #[command(flatten)]
    flags: Flags,
}

impl Agent {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let settings = self.flags.settle(data_folder(target.data.as_deref(), true))?;
        let runtime = crate::features::start_agent(settings).await?;
        let end = match runtime.run(false).await? {
            StopReason::Halted => "All instances and the agent have stopped.",
            StopReason::Removed => "This node has left the cluster. Nothing runs here any more.",
            StopReason::Left => {
                say("The agent has stopped. Its instances keep running.");
                return Ok(());
            }
        };
        // The unit has `Restart=always`, for an agent that somebody kills. What was stopped on purpose stays so.
        if has_service_manager() {
            return Err(Failure::new(Code::StaysDown, end));
        }
        say(end);
        Ok(())
    }
}
