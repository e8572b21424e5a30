//! Endpoints that Regrow does not run: registered from service files, or over Consul's API.
//!
//! A record holds what was registered together with the status of its checks, so one write changes both.

mod check;
mod id;
mod query;
mod table;

pub use check::{Check, Checks, Definition, Health, Probe, TlsHandshake};
pub use id::Id;
pub use query::PreparedQuery;
pub use table::Registrations;

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Most endpoints that are registered on one node, and most external nodes.
pub const ENTRIES_MAX: usize = 10_000;

/// Largest record, in bytes. Every agent keeps all of them in memory.
pub const RECORD_BYTES_MAX: usize = 128 << 10;

/// A registered endpoint: `/regrow/registry/service/<node>/<id>`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Registration {
    /// The name of its service. Case does not matter.
    pub service: Id,
    /// An IP address or a host name; `None`: the address of its node.
    pub address: Option<String>,
    /// 0 if it has none.
    pub port: u16,
    /// Labels that DNS, the API and templates select by.
    pub tags: Vec<String>,
    /// Labels with values.
    pub meta: BTreeMap<String, String>,
    /// Its weights in SRV records.
    pub weights: Weights,
    /// Fields that only Consul's clients use, such as `TaggedAddresses`. They are returned as they came.
    pub extra: BTreeMap<String, serde_json::Value>,
    /// Its checks. It is out of rotation while one is critical.
    pub checks: Checks,
    /// The name of the service file that defines it; `None`: it came over the API.
    pub file: Option<String>,
}

impl Registration {
    /// An endpoint at the address of its node, without port, labels and checks.
    pub fn new(service: Id) -> Registration {
        let (tags, meta, weights, extra, checks) = Default::default();
        Registration { service, address: None, port: 0, tags, meta, weights, extra, checks, file: None }
    }
}

/// The weights of an endpoint, by its health. Default: 1 for both.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Weights {
    /// While all checks pass.
    pub passing: u16,
    /// While a check warns.
    pub warning: u16,
}

impl Default for Weights {
    fn default() -> Weights {
        Weights { passing: 1, warning: 1 }
    }
}

/// What is registered for a whole node: `/regrow/registry/node/<node>`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RegisteredNode {
    /// Set for a machine without an agent.
    pub external: Option<Host>,
    /// Checks that count for all endpoints that are registered on it.
    pub checks: Checks,
    /// A network coordinate that a client has set, as Consul's API writes it. It replaces that of gossip.
    pub coordinate: Option<serde_json::Value>,
}

/// Where a node is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Host {
    /// An IP address or a host name.
    pub address: String,
    /// Its addresses in other networks, such as `wan`.
    pub tagged_addresses: BTreeMap<String, String>,
    /// Labels with values.
    pub meta: BTreeMap<String, String>,
}

/// Changes of a node's own registrations that it took while the store did not answer.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Unsaved {
    /// The node's record, if it has changed.
    pub node: Option<RegisteredNode>,
    /// The endpoints that have changed; `None`: removed.
    pub endpoints: std::collections::BTreeMap<Id, Option<Registration>>,
}

impl Unsaved {
    /// Whether the store has everything.
    pub fn is_empty(&self) -> bool {
        self.node.is_none() && self.endpoints.is_empty()
    }
}
