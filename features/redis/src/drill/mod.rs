//! Stops, kills or pauses a node of a cluster under load, and measures what clients notice.
//!
//! One drill: clients write numbered keys and log which writes were acknowledged ([`WriteLog`]). A node is stopped, killed or
//! paused. Another node is watched for when it suspects the node, marks it as failed, and promotes a replica. The node is started
//! again. When the cluster is redundant again, each acknowledged write is looked up; a missing one is lost.
//!
//! Guarantees: starts only on a healthy cluster. Its keys begin with `regrow:drill:` and are removed at the end. Assumes that the
//! given commands ([`FaultCommands`]) can stop and start the node. Caveat: times are as exact as the watching (every 10 ms) and
//! the load (one write of a client after the other).

mod fault;
mod load;
mod report;
mod run;
mod watch;
mod write_log;

pub use fault::{Fault, FaultCommandError, FaultCommands};
pub use load::LoadPlan;
pub use report::{DrillReport, Limits, html};
pub use run::{Drill, DrillError};
pub use write_log::{Outage, Write, WriteLog};
