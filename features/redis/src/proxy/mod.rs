//! One address for clients that do not know clusters, and the switch between two backends.
//!
//! [`Proxy`] listens and gives each client to one of its threads (`worker`). A `session` reads a client's commands (`request`),
//! finds each in the server's own list (`command_table`, `keys`), and sends it to the master of its slot (`slot_map`) on a
//! connection that all clients of the thread share (`shared_connection`). A command with keys of several slots is sent in parts
//! (`split`, `merge`). Answers are forwarded by their length, without decoding (`frame`), and put in order (`client`). After a
//! refusal or a broken connection, `retry` decides whether a command is sent again, redirected, or answered with the error.
//! `admin_api` serves metrics, health and the switch; `admin_client` calls it.
//!
//! Guarantees: a client's answers come in the order of its commands. A write whose outcome is unknown is never sent again and never
//! reported as successful. A slow client delays no other. All memory and time is bounded by [`Limits`]. While the proxy is paused, commands
//! wait and none is in flight; only then the backend may be changed.
//!
//! Caveats: the commands of a pipeline are in flight together. If one is refused for the moment and the next is not, they are executed in
//! another order, as with any client of a cluster. A command that is split over several slots is not atomic.

mod admin_api;
mod admin_client;
mod backend;
mod backend_info;
mod client;
mod client_access;
mod command_table;
mod control;
mod denied_commands;
mod frame;
pub(crate) mod http;
mod keys;
mod limits;
mod merge;
mod metrics;
mod request;
mod retry;
mod server_connection;
mod session;
mod shared_connection;
mod slot_map;
mod split;
mod start;
mod worker;

pub use admin_client::{AdminClient, AdminClientError};
pub use backend_info::OpenError;
pub use client_access::Password;
pub use control::{ControlError, Status, Switched};
pub use limits::Limits;
pub use start::{Config, Proxy, StartError};
