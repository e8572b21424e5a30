//! The I/O of deploys: a [`Mirror`] of the repository, its files in a [`DeployFolder`], and the [`forge`].
//!
//! `git`, `ssh`, `gpg`, `age` and `sops` do the work. Errors are sentences for people, without secrets.

pub(crate) mod blobs;
pub(crate) mod build;
pub(crate) mod carry_over;
mod decrypt;
pub(crate) mod edit_watcher;
pub mod folder;
pub(crate) mod folder_list;
pub mod forge;
mod mirror;
mod objects;
pub(crate) mod pipe;
mod remote;
pub(crate) mod scan;
mod signature;

pub use decrypt::decrypt;
pub use folder::DeployFolder;
pub use mirror::Mirror;
pub use objects::ReadError;
pub use remote::Remote;

use std::path::Path;

/// `cannot VERB PATH: why`.
fn cannot<'a>(verb: &'a str, path: &'a Path) -> impl Fn(std::io::Error) -> String + 'a {
    move |source| regrow_node::error::io_error(format!("cannot {verb} {}", path.display()), &source).text
}
