//! The Redis toolbox: clusters, migrations, backups and a proxy. It knows no other crate of ours but the client
//! (`regrow-redis-client`) and `regrow-text`.
//!
//! - [`topology`] compares what every node of a cluster says about it, and lists the problems. [`plan`] turns that and a request into
//!   moves of slots, and [`admin`] carries the moves out.
//! - [`upgrade`] restarts the nodes of a cluster one by one. [`drill`] stops nodes on purpose and measures what clients notice, through
//!   a [`router`].
//! - [`replication`] follows a master as a replica does, [`rdb`] reads its snapshot, and [`rebuild`] turns values into commands.
//! - [`migrate`] moves a data set with all of that, and [`backup`] keeps one in files. Both compare by [`compare`].
//! - [`proxy`] is one address in front of a cluster, for clients that do not know clusters. [`monitor`] reports health and metrics.
//! - [`cli`] has the commands.
//!
//! Pure, with no socket and no clock: [`slot`], [`slot_set`], [`keys`], [`topology`], [`plan`], [`rdb`], [`rebuild`].

pub mod admin;
pub mod backup;
pub mod cli;
pub mod compare;
pub mod disk;
pub mod drill;
pub mod keys;
pub mod migrate;
pub mod monitor;
pub mod plan;
pub mod proxy;
pub mod rdb;
pub mod rebuild;
pub mod replication;
pub mod router;
pub mod slot;
pub mod slot_set;
pub mod topology;
pub mod upgrade;

/// [`cli::Launch`] has addresses in its signature.
pub use regrow_redis_client::address;
