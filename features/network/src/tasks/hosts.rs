//! Keeps the names of containers that run up to date: groups come and go, and a name may not be served when a container starts.

use crate::Network;
use crate::client::ip;
use crate::error::NetworkError;
use regrow_agent::Ticker;
use regrow_model::container::Container;
use regrow_model::desired::Assignment;
use regrow_model::link::CallOrigin;
use regrow_model::{Digest, Entry, InstanceId, Workload};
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
            let (connectivity, version) =
                (&container.connectivity, (assignment.incarnation, Digest::of_json(&container.connectivity.hosts)));
            let is_served = |address: &_| served.borrow().get(&(*address, CallOrigin::Container)) == Some(&Ok(()));
            let updated = match before.get(&id) == Some(&version) {
                true => Ok(()),
                false if !connectivity.links.keys().all(is_served) => continue,
                false => update(&network, &id, assignment.incarnation, container).await,
            };
            match updated {
                Ok(()) => _ = done.insert(id, version),
                Err(why) => result = Err(format!("{id} has outdated names: {why}")),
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

async fn update(
    network: &Network,
    id: &InstanceId,
    incarnation: u64,
    container: &Container,
) -> Result<(), NetworkError> {
    let containers = network.agent.world.containers();
    let ports = containers.set_hosts(id, incarnation, container).await?;
    let calls_itself = container.connectivity.links.values().any(|link| link.members.contains_key(&id.group));
    if calls_itself && !ports.is_empty() { ip::hairpin(&ports).await } else { Ok(()) }
}

/// The instances of a node that run, and have names.
fn with_names(view: &regrow_model::View, node: &regrow_model::Name) -> Vec<(InstanceId, Entry<Assignment>)> {
    let runs = |id, it: &Assignment| {
        view.instances.get(id).is_some_and(|seen| seen.incarnation == it.incarnation && seen.handle.is_some())
    };
    let named = view
        .assignments
        .on(node)
        .filter(|(id, it)| it.workload.is_bridged() && !it.workload.connectivity().links.is_empty() && runs(*id, it));
    named.map(|(id, it)| (id.clone(), it.clone())).collect()
}
