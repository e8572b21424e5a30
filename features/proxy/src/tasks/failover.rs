//! Closes the open connections to failed endpoints, in the current worker and in the old ones.

use crate::Proxy;
use crate::client::haproxy::{SocketError, Sockets};
use crate::decide::backend_id::BackendId;
use crate::decide::failover::{FailedEndpoint, Failover};
use crate::decide::rotation::{endpoint_of, server_id};
use regrow_agent::Ticker;
use regrow_node::clock::now;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// Interval between two rounds while a failure is pending.
const POLL: Duration = Duration::from_millis(250);

pub(crate) async fn run(proxy: Arc<Proxy>, mut ticker: Ticker) {
    let mut catalogs = proxy.agent.published.catalogs.clone();
    let mut attached = proxy.sockets.subscribe();
    let mut failover = Failover::default();
    loop {
        let sockets = attached.borrow_and_update().clone();
        match &sockets {
            Some(sockets) => {
                let catalog = catalogs.borrow_and_update().clone();
                failover.follow(&catalog, now());
                let result = close_due(&proxy, sockets, &mut failover).await;
                if let Some(why) = ticker.report(&result) {
                    tracing::warn!("cannot close the connections to a failed endpoint yet: {why}");
                }
            }
            None => failover = Failover::default(),
        }
        tokio::select! {
            Ok(()) = catalogs.changed(), if sockets.is_some() => {}
            Ok(()) = attached.changed() => {}
            () = tokio::time::sleep(POLL), if !failover.is_idle() => {}
            () = ticker.tick() => {}
        }
    }
}

async fn close_due(proxy: &Proxy, sockets: &Sockets, failover: &mut Failover) -> Result<(), SocketError> {
    let due = failover.due(now());
    if due.is_empty() {
        return Ok(());
    }
    let names: BTreeSet<&str> = due.iter().map(|endpoint| endpoint.name.as_str()).collect();
    {
        // The lock keeps a server from returning to the rotation meanwhile.
        let rotation = proxy.rotation.lock().await;
        let Some(rotation) = &*rotation else { return Ok(()) };
        let parked = rotation.parked().filter(|(_, server)| names.contains(endpoint_of(server)));
        let servers: Vec<String> = parked.map(|(backend, server)| server_id(backend, server)).collect();
        sockets.close_sessions(&servers).await?;
    }
    let replacements = servers_in_rotation(proxy, &due);
    sockets.close_old_sessions(|server| names.contains(endpoint_of(server)) && !replacements.contains(server)).await?;
    due.iter().for_each(|endpoint| failover.settle(endpoint));
    Ok(())
}

/// The names of all servers that the services of these endpoints have now.
fn servers_in_rotation(proxy: &Proxy, failed: &[FailedEndpoint]) -> BTreeSet<String> {
    let resolve = |host: &str| proxy.resolver.addresses(host);
    let sources = proxy.sources(&resolve);
    let mut names = BTreeSet::new();
    for service in BTreeSet::from_iter(failed.iter().map(|endpoint| &endpoint.service)) {
        for backend in [BackendId::Service(service.clone()), BackendId::Containers(service.clone())] {
            names.extend(sources.servers(&backend, service).into_keys());
        }
    }
    names
}
