//! The service registry of an agent: its catalog, its checks, its service files, and the sessions of Consul's API.

mod api;
mod checks;
mod files;
mod publisher;
mod settings;

pub(super) use api::RegistryApi;
pub(super) use files::wrong_files;
pub(super) use publisher::Publisher;
pub use settings::DNS_DEFAULT;
pub(crate) use settings::{RegistryFlags, RegistrySettings};

use super::task::TaskSet;
use regrow_api::consul::{self, ConsulBackend};
use regrow_api::membership::Membership;
use regrow_node::{Prober, World};
use std::sync::Arc;

/// Starts the tasks of a registry.
pub(super) fn start(
    registry: &Arc<RegistryApi>,
    world: World,
    membership: Option<&dyn Membership>,
    datacenter: String,
    tasks: &mut TaskSet,
) -> ConsulBackend {
    tasks.spawn(checks::run(registry.clone(), Prober::new(world)));
    tasks.spawn(files::follow(registry.clone()));
    tasks.spawn(reap_while_leading(registry.clone()));
    let events = consul::Events::default();
    if let Some(membership) = membership {
        tasks.spawn(events.clone().follow(membership.events(), registry.clone()));
    }
    ConsulBackend { datacenter, store: registry.store.clone(), events }
}

async fn reap_while_leading(registry: Arc<RegistryApi>) {
    let mut leads = registry.published.leads.clone();
    while leads.wait_for(|leads| *leads).await.is_ok() && leads.has_changed().is_ok() {
        tokio::select! {
            () = consul::reap_sessions(&*registry.store, &*registry) => {}
            _ = leads.changed() => {}
        }
    }
}
