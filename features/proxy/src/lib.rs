//! Domains and HTTPS, and the calls of instances to services.
//!
//! **Flow.** On each node of `proxy`, and on each whose instances call services, the supervisor runs HAProxy. It reloads
//! it when routes or these services change. Domains, endpoints and certificates go
//! through its runtime socket. The node reports its problems and its draining instances to the store. The leader obtains the
//! certificates, and keeps the domains in DNS. Design: `docs/design/0067-proxy.md` and `0081-public-dns.md`.
//!
//! **Guarantees.** HAProxy outlives the agent. A route, port or certificate that cannot be used leaves the last good one in place,
//! and affects no other.

// The client uses only a part of the shared modules.
#![cfg_attr(not(feature = "agent"), allow(dead_code))]

#[cfg(feature = "agent")]
mod api;
#[cfg(feature = "agent")]
pub mod buffer;
pub mod cli;
#[cfg(feature = "agent")]
mod client;
mod decide;
#[cfg(feature = "agent")]
mod doctor;
#[cfg(feature = "agent")]
mod metrics;
#[cfg(feature = "agent")]
mod start;
#[cfg(feature = "agent")]
mod state;
#[cfg(feature = "agent")]
mod tasks;
mod wire;

pub use decide::history::{HISTORY_MINUTES, History, HistoryRequest, Window};
pub use decide::latency::Latencies;
pub use decide::traffic::{Counts, RECENT_MINUTES, RouteTraffic, Series, Traffic};
#[cfg(feature = "agent")]
pub use start::start;
#[cfg(feature = "agent")]
pub use state::Proxy;
