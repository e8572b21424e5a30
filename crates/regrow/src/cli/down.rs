use super::variant::is_in_use;
use clap::Args;
use regrow_api::wire::Applied;
use regrow_client::credentials::data_folder;
use regrow_client::exit::{Code, Failure, say};
use regrow_client::node;
use regrow_client::target::Target;
use regrow_control::status::Status;
use regrow_model::Name;
use regrow_text::counted;
use std::time::{Duration, Instant};

/// Stop the services of this node, then its agent
///
/// If the cluster has other nodes, the instances move there first, as with
/// `regrow node drain`. On a single node, groups stop in the reverse of their start
/// order: a group that starts `after` another one stops before it.
///
/// Examples:
///   regrow down --wait 2m
///   regrow down --cluster shop
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Down {
    /// Stop all services and agents on all nodes of this cluster
    #[arg(long, value_name = "NAME")]
    cluster: Option<Name>,
    /// How long to wait until everything has stopped
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = humantime::parse_duration)]
    wait: Duration,
}

/// Between two looks at whether the agent has ended.
const LOOK: Duration = Duration::from_millis(100);

impl Down {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let start = Instant::now();
        let wait = self.wait;
        let context = target.context()?.map(|context| context.name);
        if let (Some(name), None) = (&context, &self.cluster) {
            return Err(Failure::usage("`regrow down` stops one node, so run it on a node")
                .with_hint(format!("to stop the whole cluster, add --cluster {name}")));
        }
        self.stop(target, context.as_ref()).await?;
        // An agent that still ends would refuse the next one. That of another machine cannot be seen from here.
        let data = data_folder(target.data.as_deref(), false);
        while target.agent.is_none() && context.is_none() && is_in_use(&data) && start.elapsed() < wait {
            tokio::time::sleep(LOOK).await;
        }
        Ok(())
    }

    async fn stop(self, target: &Target, context: Option<&Name>) -> Result<(), Failure> {
        let client = target.client()?;
        let before: Status = client.get("/api/status").await?;
        let is_here =
            |name: &Name| context == Some(name) || before.cluster.as_ref().is_none_or(|cluster| cluster == name);
        match (&self.cluster, &before.node) {
            (Some(name), _) if !is_here(name) => {
                let cluster = before.cluster.as_ref().map(Name::to_string).unwrap_or_default();
                let message = format!("this agent runs cluster `{cluster}`, not `{name}`; nothing was stopped");
                return Err(Failure::new(Code::Refused, message));
            }
            (None, Some(here)) if before.nodes.len() > 1 => {
                node::order(&client, here, "stop", None).await?;
                let others = counted(before.nodes.len() - 1, "other node");
                say(format!("Moving the instances of node {here} to the {others}."));
                return node::until_gone(&client, here, true, self.wait).await;
            }
            _ => {}
        }
        let _: Applied = client.post("/api/halt", &()).await?;
        let stopping: usize = before.groups.iter().map(|group| group.instances.len()).sum();
        say(format!("Stopping {} in order.", counted(stopping, "instance")));
        for group in before.machine_groups.iter().filter(|group| !group.machines.is_empty()) {
            say(format!("Warning: the machines of group {} keep running in EC2, and cost money.", group.name));
        }
        let gone = async {
            let mut left = stopping;
            loop {
                match client.get::<Status>("/api/status").await {
                    Err(failure) if failure.code == Code::Unreachable => return Ok(()),
                    Err(failure) => return Err(failure),
                    Ok(status) => {
                        let now = status.groups.iter().flat_map(|group| &group.instances);
                        let now = now.filter(|instance| instance.pid.is_some()).count();
                        if now != left {
                            say(format!("{} still running", counted(now, "instance")));
                            left = now;
                        }
                    }
                }
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        match tokio::time::timeout(self.wait, gone).await {
            Ok(result) => result,
            Err(_) => Err(Failure::new(
                Code::TimedOut,
                format!(
                    "some instances are still running after {}; `regrow status` lists them",
                    humantime::format_duration(self.wait)
                ),
            )),
        }
    }
}
