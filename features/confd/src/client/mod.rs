//! confd's trees on this machine, without an agent: their files, their backends, and the installation of the results.
//!
//! Errors are sentences for people.

mod destination;
pub mod etcd2;
pub mod redis;
mod tree;

pub use destination::Destination;
pub use tree::{read_key_files, read_resource, resource_files};
