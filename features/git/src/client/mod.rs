//! A [`Mirror`] of each repository, and the [`forge`]. `git`, `ssh` and `gpg` do the work.

mod build;
mod error;
pub(crate) mod forge;
mod mirror;
mod objects;
mod remote;
mod signature;

pub(crate) use build::BuildFolder;
pub(crate) use error::GitError;
pub(crate) use mirror::Mirror;
pub(crate) use remote::Remote;
