//! Backups of the instances' data, and restores from them.
//!
//! **Flow.** The leader asks [`schedule`] for the steps that are due, has nodes carry them out, and records each result in
//! the slot's catalog with a [`Request`]. A [`restore`] is planned from the catalogs, and goes through its phases in the same way.
//! The [`cluster`] itself has backups too, and [`recovery`] prepares one of them for new machines.
//!
//! **Guarantees.** All decisions follow from the records, so a new leader continues where the last one stopped. A backup
//! leaves the catalog before it is deleted. A restore stops nothing until all its files are on their nodes.
//!
//! **Caveats.** A snapshot whose result was never recorded is neither listed nor deleted. Design: `docs/design/0078-backups.md`.

mod catalog;
pub mod cluster;
mod error;
pub mod method;
mod problems;
pub mod recovery;
mod repository;
mod request;
pub mod restore;
mod retention;
pub mod schedule;
mod selection;
mod status;
mod stop;
mod work;

pub use catalog::{StepReport, StepResult, TemporarySnapshot};
pub use error::BackupError;
pub use problems::problems;
pub use repository::{Relay, may_use_repository};
pub use request::Request;
pub use selection::Selection;
pub use status::{BackupListing, BackupState, DataBackupStatus, cluster_state, explained, listing, statuses};
pub use stop::StopProgress;
pub use work::StepDetails;
