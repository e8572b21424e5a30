//! Carries out the calls of a controller.

use crate::client::{Ec2, prometheus};
use regrow_agent::Agent;
use regrow_api::AgentError;
use regrow_control::job::order::RunRequest;
use regrow_ec2_planner::machines::{BootJob, Call, CloudError, CloudErrorKind, Reply, hook_parameters};
use regrow_jobs::api::Jobs;
use regrow_model::Name;
use regrow_model::machines::MachineGroupState;
use regrow_model::run::State;
use regrow_model::spec::Join;
use regrow_node::clock::now;
use regrow_text::Secret;
use std::sync::Arc;

/// The context of the calls for one committed state.
#[derive(Clone)]
pub(super) struct Caller {
    pub(super) agent: Agent,
    pub(super) jobs: Arc<dyn Jobs>,
    pub(super) ec2: Ec2,
    pub(super) group: Name,
    /// The folder of the spec.
    pub(super) root: String,
    pub(super) state: Arc<MachineGroupState>,
}

impl Caller {
    pub(super) async fn make(&self, call: Call) -> Result<Reply, CloudError> {
        let (Caller { ec2, group, state, .. }, spec) = (self, self.state.spec());
        let queue = || spec.ec2.queue.as_deref().ok_or_else(|| transient("the group has no queue"));
        Ok(match call {
            Call::Launch(name) => {
                let token = self.join_token(&name).await.map_err(transient)?;
                Reply::Launched(ec2.launch(group, state, &name, token.as_ref()).await?)
            }
            Call::Terminate(id) => Reply::Terminated(ec2.terminate(&id).await?),
            Call::Register(target_group, ids) => ec2.register(&target_group, &ids).await.map(|()| Reply::Done)?,
            Call::Deregister(target_group, ids) => ec2.deregister(&target_group, &ids).await.map(|()| Reply::Done)?,
            Call::List(page) => {
                let (instances, next_page) = ec2.list(&state.cluster, group, page.as_deref()).await?;
                Reply::Listed(instances, next_page)
            }
            Call::Health(target_group) => Reply::Health(ec2.health(&target_group).await?),
            Call::Status(_, ids) => Reply::Status(ec2.statuses(&ids).await?),
            Call::Receive => Reply::Received(ec2.receive(queue()?).await?),
            Call::Acknowledge(receipts) => ec2.acknowledge(queue()?, &receipts).await.map(|()| Reply::Done)?,
            Call::Zones => Reply::Zones(ec2.zones(&spec.ec2.subnets).await?),
            Call::Prices => Reply::Prices(ec2.spot_prices(&spec.ec2.types, now()).await?),
            Call::Load => Reply::Load(self.load().await.map_err(transient)?),
            Call::SetUp(name) => Reply::SetUp(self.set_up(&name).await.map_err(transient)?),
        })
    }

    async fn join_token(&self, name: &Name) -> Result<Option<Secret>, AgentError> {
        let spec = self.state.spec_of(&self.state.machines[name]);
        let Some(join) = spec.join.as_ref().filter(|join| Join::is_by_token(join)) else { return Ok(None) };
        regrow_cluster::token_for_machine(&self.agent, name, spec.boot_within.0, !join.control).await.map(Some)
    }

    async fn load(&self) -> Result<f64, String> {
        let scaling = self.state.spec().scaling.as_ref();
        let load = scaling.and_then(|scaling| scaling.prometheus.as_ref()).ok_or("the group has no query")?;
        let token = match &load.token {
            Some(token) => Some(self.agent.secrets.one("token", token, &self.root).await?),
            None => None,
        };
        prometheus::query(&load.url, &load.query, token).await
    }

    /// The run has the machine's name as its key, so that submitting it again finds the first one.
    async fn set_up(&self, name: &Name) -> Result<BootJob, AgentError> {
        let machine = &self.state.machines[name];
        let Some(hook) = &self.state.spec().hooks.on_boot else { return Ok(BootJob::Succeeded) };
        let (by, deadline) = (format!("hook/{name}"), machine.since.after(hook.within.0));
        let parameters = hook_parameters(hook, &self.group, name, machine);
        let request =
            RunRequest { parameters, deadline: Some(deadline), key: Some(by.clone()), ..RunRequest::default() };
        let id = match self.jobs.submit(hook.job.clone(), request, by.clone()).await {
            Ok(id) => id,
            Err(error @ AgentError::Unavailable(_)) => return Err(error),
            Err(refusal) => return Ok(BootJob::Failed(refusal.to_string())),
        };
        Ok(match self.jobs.run(id.clone()).await? {
            Some(run) if run.state == State::Succeeded => BootJob::Succeeded,
            Some(run) if run.state.is_final() => BootJob::Failed(format!("run {id}: {}, {}", run.state, run.why)),
            _ if now() > deadline => {
                self.jobs.cancel(id.clone(), by).await?;
                BootJob::Failed(format!("run {id} has not ended within {}", hook.within))
            }
            _ => BootJob::Running,
        })
    }
}

fn transient(why: impl ToString) -> CloudError {
    CloudError { kind: CloudErrorKind::Transient, why: why.to_string() }
}
