//! Lets go of what is left of instances and templates that were removed.

use super::Handle;
use regrow_node::World;
use std::collections::BTreeSet;
use std::time::Duration;

/// The first look: what runs has been found, and an agent that starts has other things to do first.
const FIRST: Duration = Duration::from_secs(1);
/// How often it is looked.
const LOOK: Duration = Duration::from_secs(60);

/// Looks for as long as the agent runs.
pub(super) async fn run(agent: Handle, world: World) {
    let mut wait = FIRST;
    loop {
        tokio::time::sleep(std::mem::replace(&mut wait, LOOK)).await;
        let wanted = agent.look(|reconciler| {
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
