//! The archive of one node's logs.
//!
//! **Flow.** The output of each [`Source`] goes to its [`Log`] in the [`Archive`]: the [`Collector`] copies that of
//! instances from their files, and the agent appends that of jobs. A log numbers its lines and
//! compresses them in chunks. A [`Search`] scans the chunks for a [`Query`] on several threads. [`ship`] reads them in
//! order and encodes them for other servers.
//!
//! **Guarantees.** A line keeps its number, so a reader's position is one number for each source, and what it has missed
//! is a difference of two numbers.
//!
//! Calls block on the disk, and none uses the network. Times are milliseconds since 1970.
//! Why so: `docs/design/0064-logs.md`.

pub mod api;
mod archive;
mod chunk;
pub mod cli;
mod client;
mod file;
mod found;
mod head;
pub mod histogram;
mod index;
mod json;
mod line;
mod log;
mod query;
mod search;
pub mod ship;
mod source;
mod tail;
pub mod tasks;

pub use archive::{Archive, Positions, Retention, Usage};
pub use found::{Found, Hit};
pub use line::{Line, Lines, Stream, rfc3339};
pub use log::Log;
pub use query::{Query, QueryError};
pub use search::Search;
pub use source::Source;
pub use tail::Collector;
