//! confd's trees on this machine, without an agent: their files, their backends, and the installation of the results.
//!
//! Errors are sentences for people.

pub(crate) mod consul;
mod destination;
pub(crate) mod etcd2;
pub(crate) mod redis;
mod tree;

pub(crate) use destination::Destination;
pub(crate) use tree::{read_key_files, read_resource, resource_files};
