//! Adds names to containers that run: those of new groups, and those that were not served when they started.

use crate::Network;
use regrow_agent::Ticker;
use regrow_model::desired::Assignment;
use regrow_model::{Entry, InstanceId, Workload};
use regrow_node::links::Caller;
use std::collections::BTreeMap;
use std::sync::Arc;

pub(crate) async fn run(network: Arc<Network>, mut ticker: Ticker) {
    let (agent, mut routing) = (&network.agent, network.routing.subscribe());
    let (mut served, mut done) = (agent.world.links().served.subscribe(), BTreeMap::new());
    loop {
        let Ok(named) = agent.inspect(|it| with_names(it.view(), it.node())).await else { return };
        let (before, mut result) = (std::mem::take(&mut done), Ok(()));
        for (id, assignment) in named {
            let Workload::Docker(container) = &assignment.workload else { continue };
            // Names are only added, so their number says whether there are new ones.
            let (connectivity, version) =
                (&container.connectivity, (assignment.incarnation, container.connectivity.hosts.len()));
            let is_served = |address: &_| served.borrow().get(&(*address, Caller::Container)) == Some(&Ok(()));
            let added = match before.get(&id) == Some(&version) {
                true => Ok(()),
                false if !connectivity.links.keys().all(is_served) => continue,
                false => agent.world.containers().add_hosts(&id, assignment.incarnation, container).await,
            };
            match added {
                Ok(()) => _ = done.insert(id, version),
                Err(why) => result = Err(format!("{id} lacks new names: {why}")),
            }
        }
        ticker.report(&result);
        tokio::select! {
            () = ticker.tick() => {}
            _ = served.changed() => {}
            _ = routing.changed() => {}
        }
    }
}

/// The instances of a node that run, and have names.
fn with_names(view: &regrow_model::View, node: &regrow_model::Name) -> Vec<(InstanceId, Entry<Assignment>)> {
    let runs = |id, it: &Assignment| {
        view.instances.get(id).is_some_and(|seen| seen.incarnation == it.incarnation && seen.handle.is_some())
    };
    let named =
        view.assignments.on(node).filter(|(id, it)| !it.workload.connectivity().hosts.is_empty() && runs(*id, it));
    named.map(|(id, it)| (id.clone(), it.clone())).collect()
}
