//! The single machines of one environment, for the commands that launch, list and terminate them.

use crate::client::Ec2;
use crate::client::single::{EnvironmentTags, SingleMachine};
use clap::Args;
use regrow_backoff::Backoff;
use regrow_client::connection::Client;
use regrow_client::exit::{Failure, say};
use regrow_control::status::Status;
use regrow_ec2_planner::machines::{CloudError, CloudErrorKind};
use regrow_model::Name;

const RETRY: Backoff = Backoff::secs(1, 10);
const RETRIES_MAX: u32 = 5;

#[derive(Args)]
pub(super) struct EnvironmentFlags {
    /// The environment, such as prod
    #[arg(long = "env", value_name = "NAME")]
    environment: Name,
    /// The region, such as eu-central-1
    #[arg(long, env = "AWS_REGION")]
    region: Name,
}

pub(super) struct Environment {
    pub(super) ec2: Ec2,
    pub(super) tags: EnvironmentTags,
}

impl EnvironmentFlags {
    /// Asks the agent for the cluster's name.
    pub(super) async fn open(&self, agent: &Client) -> Result<Environment, Failure> {
        let status: Status = agent.get("/api/status").await?;
        let unnamed = || Failure::usage("machines are tagged with the cluster's name, and it has none: apply a spec");
        let tags =
            EnvironmentTags { cluster: status.cluster.ok_or_else(unnamed)?, environment: self.environment.clone() };
        Ok(Environment { ec2: Ec2::new(self.region.as_str()), tags })
    }
}

impl Environment {
    pub(super) async fn machines(&self) -> Result<Vec<SingleMachine>, Failure> {
        retried("list the machines", || self.ec2.single_machines(&self.tags)).await
    }

    /// The machine of a name; a terminated one only if there is no other.
    pub(super) async fn find(&self, name: &Name) -> Result<Option<SingleMachine>, Failure> {
        let mut named = self.machines().await?;
        named.retain(|machine| machine.name == name.as_str());
        named.sort_by_key(SingleMachine::is_terminated);
        // EC2's console copies the tags when it clones a machine.
        if let [first, second, ..] = named.as_slice()
            && !second.is_terminated()
        {
            return Err(Failure::failed(format!(
                "{} and {} both have the tags of {name}: change those of one",
                first.id, second.id
            )));
        }
        Ok(named.into_iter().next())
    }
}

/// Makes a call that is safe to repeat. `purpose` follows "cannot".
pub(super) async fn retried<T, F>(purpose: &str, call: impl Fn() -> F) -> Result<T, Failure>
where
    F: Future<Output = Result<T, CloudError>>,
{
    let mut pauses = (1..=RETRIES_MAX).map(|failures| RETRY.after(failures));
    loop {
        let error = match call().await {
            Ok(result) => return Ok(result),
            Err(error) => error,
        };
        let message = format!("cannot {purpose}: {}", error.why);
        let may_pass =
            matches!(error.kind, CloudErrorKind::Transient | CloudErrorKind::Internal | CloudErrorKind::Lagging);
        let Some(pause) = pauses.next().filter(|_| may_pass) else { return Err(Failure::failed(message)) };
        say(format!("Trying again in {} s: {message}", pause.as_secs()));
        tokio::time::sleep(pause).await;
    }
}
