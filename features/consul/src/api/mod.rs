//! Consul's HTTP API, below `/v1`.
//!
//! **Flow.** Reads of nodes, services and checks are answered from the agent's catalog, and changes go to the
//! [`ServiceRegistry`]. Keys and sessions are in the store. Members, events and coordinates come from gossip.
//!
//! **Guarantees.** An index is a revision of the store, so it means the same on every agent and after a restart. A
//! change is in this agent's answers when its request returns.
//!
//! Why so: `docs/design/0060-registry.md`.

mod agent;
mod blocking;
mod call;
mod catalog;
mod coordinate;
mod error;
mod event;
mod filter;
mod health;
mod kv;
mod operator;
mod query;
mod register;
mod routes;
mod session;
mod wire;

pub use event::Events;
pub use routes::api;
pub use session::reap as reap_sessions;

use crate::registry::RegistryApi;
use regrow_agent::Agent;
use regrow_agent::config::dns::DnsConfig;
use regrow_agent::gossip::GossipHandle;

use regrow_store::Store;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// The dependencies that only this API uses.
pub struct ConsulBackend {
    /// The names that clients know the cluster by.
    pub dns: DnsConfig,
    /// The store.
    pub store: Arc<dyn Store>,
    /// The last user events.
    pub events: Events,
}

/// The state of the handlers.
pub struct Consul {
    dns: DnsConfig,
    store: Arc<dyn Store>,
    events: Events,
    registry: Arc<RegistryApi>,
    agent: Agent,
    membership: Option<GossipHandle>,
    responses: blocking::ResponseCache,
    waking: Semaphore,
}

impl Consul {
    pub(crate) fn new(
        ConsulBackend { dns, store, events }: ConsulBackend,
        registry: Arc<RegistryApi>,
        agent: Agent,
        membership: Option<GossipHandle>,
    ) -> Consul {
        let (responses, waking) = (blocking::ResponseCache::default(), Semaphore::new(blocking::WAKING_MAX));
        Consul { dns, store, events, registry, agent, membership, responses, waking }
    }
}
