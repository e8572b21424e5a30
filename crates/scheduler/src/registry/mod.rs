//! The service registry: the endpoints of groups and registered ones, as DNS and Consul's API serve them.
//!
//! Flow: a [`Request`] becomes one transaction of records and events. [`targets`] lists the checks that a node runs;
//! their results are requests too. The [`Catalog`] follows the view, and the listeners read only the catalog.
//!
//! Guarantees:
//! - The store has the only copy of a registration, so any node can remove it and no agent writes it back.
//! - Registering the same again writes nothing, and a check that is edited keeps its status.
//! - The health of a node is derived from the verdict on it, so its failure takes no write for each endpoint.
//!
//! Why so: `docs/design/0060-registry.md`.

mod catalog;
mod checks;
mod edit;
mod endpoint;
mod error;
mod node;
mod query;
mod reach;
mod record;
mod request;
mod services;
#[cfg(test)]
mod tests;
mod worker;

pub use catalog::{Catalog, ProxyTargets, SERVERS, Service, Stale};
pub use checks::{CheckRef, Streak, target_inputs, targets};
pub use endpoint::{Endpoint, Origin, in_rotation, registered};
pub use error::RegistryError;
pub use node::{AGENT_CHECK, Node};
pub use query::template_pattern;
pub use reach::Reach;
pub use record::EndpointRecord;
pub use request::{Definitions, Operation, Request};
pub use services::Services;
pub use worker::may_register;
