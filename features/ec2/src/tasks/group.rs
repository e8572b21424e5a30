//! Drives the controller of one group: decide, commit, call.

use super::calls::Caller;
use crate::client::Ec2;
use regrow_agent::Agent;
use regrow_agent::task::TaskSet;

use regrow_control::reconcile::Command;
use regrow_ec2_planner::machines::{Controller, GroupView, Request};
use regrow_jobs::api::Jobs;
use regrow_model::Name;
use regrow_node::clock::now;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Time between two rounds.
const TICK: Duration = Duration::from_millis(500);
/// The wait for the view to show a commit. Without it, the next one would be refused as stale.
const VIEW_WAIT: Duration = Duration::from_millis(50);

/// Runs while this agent leads and the group exists.
pub(crate) async fn run(agent: Agent, jobs: Arc<dyn Jobs>, group: Name) {
    let (mut controller, mut calls, mut regions) = (Controller::default(), TaskSet::new(), BTreeMap::new());
    while let Some(facts) = facts(&agent, &group).await {
        while let Some(Ok((call, result))) = calls.try_join_next() {
            controller.answered(call, result, now());
        }
        let state = match controller.decide(&facts, now()) {
            None => facts.state.as_ref().map(|state| state.value.clone()),
            Some(update) => {
                let state = update.state.clone().map(Arc::from);
                let answer = agent.command(Command::Machines(Box::new(Request::Update(group.clone(), update)))).await;
                if let Err(error) = &answer {
                    tracing::debug!("group/{group} waits: {error}");
                }
                tokio::time::sleep(VIEW_WAIT).await;
                state.filter(|_| answer.is_ok())
            }
        };
        // An agent that is cut off from the store may have lost the leadership.
        if let Some(state) = state.filter(|_| agent.check_store().is_ok()) {
            let ec2 = regions.entry(state.spec().ec2.region.clone()).or_insert_with_key(|region| Ec2::new(region));
            let root = facts.wanted.as_ref().map(|wanted| wanted.root.clone()).unwrap_or_default();
            let caller = Caller {
                agent: agent.clone(),
                jobs: jobs.clone(),
                ec2: ec2.clone(),
                group: group.clone(),
                root,
                state,
            };
            for call in controller.calls(&caller.state, now()) {
                let caller = caller.clone();
                calls.spawn(async move { (call.clone(), caller.make(call).await) });
            }
        }
        tokio::time::sleep(TICK).await;
    }
}

async fn facts(agent: &Agent, group: &Name) -> Option<GroupView> {
    let group = group.clone();
    agent.inspect(move |it| GroupView::of(it.view(), &group, now()).filter(|_| it.leads())).await.ok()?
}
