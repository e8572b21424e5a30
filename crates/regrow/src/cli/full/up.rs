use crate::cli::replace_cluster::ReplaceCluster;
use clap::Args;
use regrow_agent::StopReason;
use regrow_agent::config::Flags;
use regrow_api::AgentError;
use regrow_client::bundle;
use regrow_client::confirm::can_ask;
use regrow_client::credentials::data_folder;
use regrow_client::exit::{Code, Failure, colours, print, say};
use regrow_client::target::Target;
use regrow_control::reconcile::Command;
use regrow_control::status::{Overall, Status, render};
use std::path::PathBuf;
use std::time::Duration;

/// Start the agent and the services of a spec in the foreground
///
/// Ctrl-C, or closing the terminal, stops all services in order. A second Ctrl-C exits
/// at once and leaves the remaining instances running. If the process is killed,
/// instances also keep running. The next `regrow up` takes them over.
///
/// With --as, the spec runs as a replica: in a copy of this machine, with a network and
/// data of its own. The jobs in `replica.tests` run there, and then it is removed. The
/// agent's flags do not apply to it.
///
/// Examples:
///   regrow up
///   regrow up examples/web/regrow.yaml --http 127.0.0.1:0
///   regrow up --as test-42 --scale 0.1
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Up {
    /// The spec: a file, or a folder with *.yaml, *.yml and *.json files
    #[arg(value_name = "FILE", default_value = bundle::DEFAULT)]
    file: PathBuf,
    #[command(flatten)]
    replace_cluster: ReplaceCluster,
    /// Confirm a change that leaves data behind, so that an instance can start empty, or that puts data at risk
    #[arg(long)]
    orphan_data: bool,
    /// Confirm a spec that ends the off-site backups, all notifications, a way to log in, the shipping of logs or a protection of the store
    #[arg(long)]
    drop_protection: bool,
    #[command(flatten)]
    flags: Flags,
    #[command(flatten)]
    replica: super::replica::Replica,
}

impl Up {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        if let Some(name) = &self.replica.name {
            return self.replica.run(name, &self.file, target).await;
        }
        let mut bundle = bundle::read(&self.file)?;
        let settings = self.flags.settle(data_folder(target.data.as_deref(), true))?;
        if settings.worker.is_some() {
            return Err(Failure::usage("a worker cannot apply a spec: start it with `regrow agent`"));
        }
        let runtime = crate::features::start_agent(settings).await?;
        let agent = runtime.agent();
        bundle.replace_cluster = match self.replace_cluster.name {
            None => {
                let status = agent.status().await.map_err(Failure::failed)?;
                // If no other agent exists and nothing was running here, the spec of another cluster can use the data folder.
                match runtime.is_alone() && status.nodes.len() < 2 {
                    true => status.cluster,
                    false if can_ask() => ReplaceCluster::ask(status.cluster, &bundle)?,
                    false => None,
                }
            }
            given => given,
        };
        bundle.orphan_data = self.orphan_data;
        bundle.drop_protection = self.drop_protection;
        let mut resolved = bundle.resolve().map_err(|errors| Failure::usage(errors.render(&bundle.files, false)))?;
        resolved.shows_no_plan = true;
        let answer = agent.command(Command::Apply(Box::new(resolved))).await.map_err(|error| match error {
            AgentError::Refused(_) => Failure::new(Code::Refused, error),
            _ => Failure::failed(error),
        })?;
        for difference in &answer.differences {
            difference.data_risks.iter().for_each(|risk| say(format!("Warning: {}: {risk}", difference.object)));
        }
        let shown = tokio::spawn(show_when_ready(agent.clone()));
        let ending = runtime.run(true).await;
        shown.abort();
        match ending? {
            StopReason::Halted => say("All instances and the agent have stopped."),
            StopReason::Removed => say("This node has left the cluster. Nothing runs here any more."),
            StopReason::Left => say("The remaining instances keep running. The next `regrow up` takes them over."),
        }
        Ok(())
    }
}

/// Prints the status once everything is healthy.
async fn show_when_ready(agent: regrow_agent::Agent) -> Result<(), Failure> {
    loop {
        let status: Status = agent.status().await.map_err(Failure::failed)?;
        if status.convergence() == Overall::Healthy {
            let table = render(&status, colours());
            return print(&format!(
                "\n{table}\nPress Ctrl-C to stop everything. In another terminal, try: {}\n\n",
                HINT
            ));
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Commands to try next.
pub(super) const HINT: &str = "regrow status --watch, regrow events --follow, regrow explain group/NAME";
