//! Removes the leftovers of instances and templates that were removed.

use super::Agent;
use crate::background::{Task, Ticker};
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
    }
}
