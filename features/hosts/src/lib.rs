//! Hosts beside the cluster: inventories of them, and commands on many of them over ssh.

pub mod cli;
mod client;
pub mod decide;
