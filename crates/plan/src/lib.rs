//! The types that all planners share. Pure, and without a planner of its own.
//!
//! A spec is [`Resolved`] before it is applied. [`Applied`] collects its writes, each with a [`Difference`] for people.
//! The writes of a plan or a command reach the store as a [`Transaction`]. What is wrong with an object is a [`Problem`].

mod applied;
mod data_risk;
mod define;
mod difference;
mod problem;
mod protection;
mod resolved;
mod step;
mod transaction;
mod unconfirmed;

pub use applied::Applied;
pub use data_risk::DataRisk;
pub use define::{keep_folder, pinned, pins};
pub use difference::{Difference, Verb};
pub use problem::{Problem, ProblemKind, ProblemSeverity};
pub use protection::Protection;
pub use resolved::Resolved;
pub use step::{cluster_ref, record, span};
pub use transaction::{StoreChange, Transaction};
pub use unconfirmed::Unconfirmed;
