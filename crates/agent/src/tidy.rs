//! Removes the leftovers of instances, templates and services that were removed.

use super::Agent;
use crate::background::{Task, Ticker};
use regrow_model::Key;
use regrow_scheduler::service::removed::unused_indexes;
use regrow_store::{Compare, CompareOp, CompareTarget, DeleteRangeRequest, Op, Revision, TxnRequest};
use std::collections::BTreeSet;
use std::time::Duration;

/// Time until the first clean-up: an agent that starts has other work first.
const FIRST: Duration = Duration::from_secs(1);
/// Interval between two clean-ups.
const PERIOD: Duration = Duration::from_secs(60);

pub(super) fn task(agent: &Agent) -> Task {
    Task::new("clean-up", agent.clone(), run)
}

async fn run(agent: Agent, mut ticker: Ticker) {
    let (world, mut wait) = (&agent.world, FIRST);
    loop {
        ticker.tick_within(std::mem::replace(&mut wait, PERIOD)).await;
        let wanted = agent.inspect(|reconciler| {
            let view = reconciler.view();
            let instances: BTreeSet<_> = view.assignments.keys().chain(view.instances.keys()).cloned().collect();
            let templates: BTreeSet<_> =
                view.templates.keys().chain(view.template_status.keys().map(|(name, _)| name)).cloned().collect();
            let has_docker = view.images.get(reconciler.node()).is_some_and(|known| known.no_docker.is_none());
            // A record that is not understood can be of any folder.
            view.unknown.is_empty().then_some((instances, templates, has_docker))
        });
        let Ok(wanted) = wanted.await else { return };
        let Some((instances, templates, has_docker)) = wanted else { continue };
        if has_docker {
            world.containers().remove_leftovers().await;
        }
        let world = world.clone();
        let _ = tokio::task::spawn_blocking(move || world.tidy(&instances, &templates)).await;
        ticker.report(&remove_service_indexes(&agent).await);
    }
}

async fn remove_service_indexes(agent: &Agent) -> Result<(), regrow_store::Error> {
    let unused = agent.inspect(|reconciler| reconciler.leads().then(|| unused_indexes(reconciler.view()))).await;
    for (service, revision) in unused.ok().flatten().unwrap_or_default() {
        tracing::debug!("removing the index of the removed service/{service}");
        let key = Key::Service(service).to_string();
        // A new endpoint writes the index too.
        let unchanged = Compare::new(key.clone(), CompareOp::Equal, CompareTarget::ModRevision(Revision(revision.0)));
        let success = vec![Op::DeleteRange(DeleteRangeRequest::key(key))];
        agent.store.txn(TxnRequest { compare: vec![unchanged], success, failure: Vec::new() }).await?;
    }
    Ok(())
}
