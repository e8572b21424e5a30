//! The world: files, processes, exec, checks. Interprets actions, decides nothing.
//!
//! [`LocalNode`] does what an [`regrow_model::Action`] says and tells what came of it as an [`regrow_model::Outcome`];
//! what happens unasked comes as an [`regrow_model::Observation`] through a bounded channel.
//!
//! - Instances are processes that outlive the agent; each has a shim beside it ([`shim_main`]).
//!   Or they are [`Containers`] of the node's Docker.
//! - Runs of jobs are carried out ([`run`]), each under a supervisor ([`supervisor_main`]) that ends it with its worker.
//! - Commits are fetched and checked out ([`deploy`]).
//! - Cloud machines and their addresses are managed ([`ec2`]).
//! - Files are put in place as whole sets, and kept.
//! - Everything has a bound: time, output, connections, processes. Every refusal has a name
//!   ([`regrow_model::observed::WorldErrorKind`]) and a text that says what, to what, and why.

pub mod allocator;
mod checks;
pub mod child;
pub mod clock;
pub mod data;
pub mod disk_use;
pub mod doctor;
pub mod durable;
pub mod error;
pub mod exec;
pub mod fence;
pub mod files;
mod handler;
pub mod haproxy;
pub mod host_keys;
pub mod http;
pub mod interface;
pub mod links;
mod logs;
pub mod lookup;
mod notify;
pub mod one_off;
pub mod open_files;
pub mod output;
mod own_usage;
pub mod owner;
pub mod pidfd;
pub mod port;
mod probe;
mod proc;
pub mod program;
pub mod provider;
pub mod release;
pub mod replaced;
pub mod sandbox;
pub mod secrets;
mod shim;
pub mod signal;
mod signal_handler;
pub mod supervisor;
mod tidy;
mod usage;
mod walk;
mod world;

pub use checks::protocol::look as look_protocol;
pub use checks::registered::Prober;
pub use checks::request::look as look_request;
pub use checks::site::{SiteError, visit as visit_site};
pub use handler::{Handled, Script, handle};
pub use logs::Reader;
pub use open_files::raise as raise_open_files;
pub use own_usage::OwnUsage;
pub use proc::load;
pub use provider::ShimCommand;
pub use provider::docker::{ContainerChanges, Containers, EarlierFiles, LocalImage, Login, SavedImage, WrittenPaths};
pub use secrets::SecretReader;
pub use shim::{SandboxLauncher, shim_main};
pub use supervisor::{end_marked, supervisor_main};
pub use world::LocalNode;

use regrow_model::observed::{WorldError, WorldErrorKind};

/// This machine's architecture, as `uname -m` prints it.
pub fn architecture() -> String {
    rustix::system::uname().machine().to_string_lossy().into_owned()
}

/// Runs what may block the thread where that is no harm.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, WorldError> {
    let ended = tokio::task::spawn_blocking(work).await;
    ended.map_err(|source| error::error(WorldErrorKind::Other, format!("the agent is ending: {source}")))
}
