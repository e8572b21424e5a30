//! The agent: it connects the reconciler with the store, this machine, the listeners and the clock.
//!
//! **Flow.** [`ListeningAgent::new`] opens the data folder and binds the listeners, so that an agent fails before it has started anything.
//! [`ListeningAgent::join`] takes the node's place in the cluster and starts the loop. Features then get the [`Setup`], and each hands back
//! a [`Feature`]. [`Setup::serve`] starts their tasks and serves their routes, and [`Runtime::run`] waits for the end.

pub mod access;
pub mod agent;
pub mod api;
pub mod background;
mod backups;
mod beside_loop;
mod claim;
mod condition;
pub mod config;
pub mod daemon;
mod data_slots;
mod docker;
mod doctor;
mod driver;
pub mod events;
pub mod expulsion;
mod failover;
mod feature;
pub mod folder;
mod follower;
pub mod gossip;
mod group_commit;
pub(crate) mod handlers;
mod hangup;
mod inbox;
pub mod issued;
mod joining;
pub mod json_key;
mod last_runs;
mod leadership;
mod listeners;
mod loaded_store_keys;
pub mod logging;
mod lookups;
mod member_keys;
mod memory;
mod metrics;
mod node_address;
pub mod other_agents;
pub mod output;
mod peers;
mod published;
pub mod queue;
mod quota;
pub mod record_store;
mod renewal;
mod requests;
mod revocation;
mod runtime;
pub mod samples;
pub mod secrets;
mod service_manager;
mod setup;
mod split_store;
mod staged_commits;
mod start;
mod store_contact;
pub mod store_location;
mod store_members;
pub mod task;
mod tidy;
mod tls_reload;
pub mod uplink;
mod usage;
mod workers;
pub use agent::Agent;
pub use background::{Memo, Task, Ticker};
pub use feature::{Feature, Phase, SpecCheck, source};
pub use folder::is_in_use;
pub use inbox::StopReason;
pub use joining::DirectStore;
pub use revocation::exchange as publish_revocations;
pub use runtime::Runtime;
pub(crate) use service_manager::NOTIFY_SOCKET;
pub use service_manager::is_there as has_service_manager;
pub use setup::Setup;
pub use start::ListeningAgent;
pub use store_location::SOCKET as STORE_SOCKET;
pub use store_members::RECOVERY_REQUEST;
pub use store_members::addresses as store_addresses;

/// Regrow's own program, also when its file was replaced by an upgrade meanwhile (proc(5)).
pub const OWN_PROGRAM: &str = "/proc/self/exe";
