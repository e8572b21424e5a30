//! Moves a data set to another server or cluster while clients write to it.
//!
//! Each master of the source is a feed ([`replication_feed`]). Its snapshot is saved on disk ([`snapshot`]) and loaded into the
//! target ([`load`]). Live writes are queued on disk ([`disk_queue`]) and then applied ([`live`]), in order within each
//! [`partition`]. [`write_route`] decides what a write means on a target with slots, and [`deferred_expiry`] how expiries are
//! written meanwhile. [`client`] sends the commands and retries them. [`journal`] is the state on disk. After the [`cut_over`],
//! writes can be replicated back to the source ([`reverse`]). Where the source refuses replication, keys are read by `SCAN`
//! instead ([`by_scan`]).
//!
//! Guarantees: every write of the source is applied to the target exactly once, in order for each key, whatever process is killed and
//! however often. At the end expiries are those of the source to the millisecond. Nothing is written to the source. Assumes that nobody
//! else writes to the target, and that the slots of a source cluster are not moved.
//!
//! Caveat: until the end, expiries on the target are deferred, so clients must not use it.

mod all_keys;
pub mod audit;
mod big_value;
mod by_scan;
pub(crate) mod client;
pub mod cut_over;
pub(crate) mod deferred_expiry;
pub mod deployment;
mod disk_queue;
mod error;
mod expiry_query;
pub mod journal;
mod live;
pub(crate) mod load;
pub mod options;
pub(crate) mod partition;
pub mod progress;
pub mod release;
mod replication_feed;
pub mod reverse;
pub mod run;
mod scan;
pub(crate) mod snapshot;
pub mod verify;
mod watermark;
mod write_route;

pub use error::MigrateError;
