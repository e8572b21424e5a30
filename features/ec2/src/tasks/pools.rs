//! On the leader, keeps EC2's elastic IPs in line with the claims of pools. `ec2_planner::pool` decides.

use crate::client::Ec2;
use regrow_agent::{Agent, Ticker};
use regrow_api::AgentError;
use regrow_backoff::Backoff;
use regrow_control::reconcile::Command;
use regrow_ec2_planner::machines::{CloudError, CloudErrorKind};
use regrow_ec2_planner::pool::{Request, Survey, steps};
use regrow_model::Name;
use regrow_model::desired::Cluster;
use regrow_model::pool::{ClaimPhase, PoolState};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Time between two rounds while a claim is on its way, and otherwise.
const BUSY: Backoff = Backoff::secs(2, 16);
const IDLE_INTERVAL: Duration = Duration::from_secs(15);
/// Transient failures in a row that make a problem.
const FAILURES_REPORTED: u32 = 4;
/// Addresses that are changed in one round.
const STEPS_MAX: usize = 4;

/// The task of one pool.
struct PoolTask {
    agent: Agent,
    name: Name,
    ec2: Ec2,
    /// Why the last step for an address failed.
    errors: BTreeMap<IpAddr, String>,
}

pub(crate) async fn run(agent: Agent, cluster: Arc<Cluster>, ticker: Ticker) {
    let elastic =
        cluster.pools.iter().filter_map(|(name, pool)| Some((name.clone(), Ec2::new(pool.elastic.as_ref()?))));
    let tasks = elastic.map(|(name, ec2)| PoolTask { agent: agent.clone(), name, ec2, errors: BTreeMap::new() });
    futures_util::future::join_all(tasks.map(|task| task.run(ticker.clone()))).await;
}

impl PoolTask {
    async fn run(mut self, mut ticker: Ticker) {
        let (mut asked_at, mut failures) = (None::<Instant>, 0_u32);
        while let Ok(state) = self.state().await {
            let is_busy = state.claims.values().any(|claim| claim.phase != ClaimPhase::Held && claim.problem.is_none());
            let interval = if is_busy || failures > 0 { BUSY.after(failures.saturating_add(1)) } else { IDLE_INTERVAL };
            if asked_at.is_none_or(|at| at.elapsed() >= interval) {
                let holders: Vec<String> = state.claims.values().map(|claim| claim.holder.clone()).collect();
                let survey = self.ec2.survey(&holders).await;
                failures = if survey.is_ok() { 0 } else { failures.saturating_add(1) };
                let result = match survey {
                    Ok(survey) => self.follow(survey).await,
                    Err(CloudError { kind: CloudErrorKind::Transient | CloudErrorKind::Internal, .. })
                        if failures < FAILURES_REPORTED =>
                    {
                        Ok(())
                    }
                    Err(error) => self.record(Request::Failed(error.why)).await,
                };
                if let Err(error) = result {
                    tracing::debug!("pool/{} waits: {error}", self.name);
                }
                asked_at = Some(Instant::now());
            }
            ticker.tick().await;
        }
    }

    /// Records a survey, and makes the calls that the claims then need.
    async fn follow(&mut self, survey: Survey) -> Result<(), AgentError> {
        self.record(Request::Surveyed(Survey { errors: self.errors.clone(), ..survey.clone() })).await?;
        let mut steps = steps(&self.state().await?, &survey);
        self.errors.retain(|address, _| steps.iter().any(|(other, _)| other == address));
        // Addresses that fail again and again must not hold up the others.
        steps.sort_by_key(|(address, _)| self.errors.contains_key(address));
        for (address, step) in steps.into_iter().take(STEPS_MAX) {
            match self.ec2.change_address(&step).await {
                Ok(()) => self.errors.remove(&address),
                Err(error) => self.errors.insert(address, error.why),
            };
        }
        Ok(())
    }

    async fn record(&self, request: Request) -> Result<(), AgentError> {
        self.agent.command(Command::Pool(self.name.clone(), Box::new(request))).await.map(drop)
    }

    async fn state(&self) -> Result<PoolState, AgentError> {
        let name = self.name.clone();
        self.agent
            .inspect(move |it| it.view().pools.get(&name).map(|state| PoolState::clone(state)).unwrap_or_default())
            .await
    }
}
