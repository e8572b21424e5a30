//! Adds, upgrades and expels nodes, and brings the cluster's keys to the nodes that need them.
//!
//! **Flow.** A machine becomes a node by `regrow node init` or `regrow node join`, which run on it. `regrow node add` only
//! installs Regrow over ssh and runs those two. `docs/design/0049-joining.md` has the protocol and the reasons.
//!
//! **Guarantees.** Every step can be repeated. A node's private key never leaves it. The master key and the authority's key
//! travel only between nodes, over TLS, and are never in the store.

mod api;
pub mod cli;
mod client;
mod decide;
mod tasks;
mod tokens;
mod wire;

pub use tokens::token_for_machine;

use regrow_agent::{Feature, Setup, source};

/// Starts the API for joining, and with `--share-keys` the tasks that fetch keys.
pub fn start(setup: &Setup) -> Feature {
    let (agent, retired) = (&setup.agent, tasks::Retired::default());
    Feature {
        tasks: if agent.shares_keys { tasks::all(agent, &retired).into() } else { Vec::new() },
        apis: vec![api::api(setup, retired)],
        findings: source(agent.clone(), api::findings),
        ..Feature::default()
    }
}
