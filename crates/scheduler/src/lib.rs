//! The scheduler: decides where instances run, when they start and stop, and which of them get requests.
//!
//! Each planner is a pure function of the view and the time, and leaves no choice to whoever carries its plan out. What must
//! be remembered is a record. [`group`] assigns instances to nodes, [`instance`] starts and stops them there, and the
//! [`governor`] says which planned changes may happen now. The planners of features build on these.

pub mod canary;
pub mod condition;
pub mod data;
pub mod data_slot;
pub mod exit;
pub mod governor;
pub mod group;
pub mod image;
pub mod instance;
pub mod lifecycle;
pub mod member;
pub mod network;
pub mod node_goal;
mod problems;
pub mod proxies;
pub mod registry;
pub mod release_files;
pub mod resize;
pub mod roster;
pub mod secret;
pub mod service;
pub mod store;
mod substitute;
pub mod unknown;
pub mod workload;

#[cfg(any(test, feature = "suite"))]
#[doc(hidden)]
pub mod world;

pub use problems::problems;
