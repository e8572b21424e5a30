//! The commands that Serf has.

pub mod event;
pub mod gossip;
pub mod join;
pub mod members;
pub mod monitor;
pub mod query;
pub mod rtt;
pub mod tags;
