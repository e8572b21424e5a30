//! The files of apps on a node: uploaded [`blobs`], and the trees in a [`DeployFolder`].

pub(crate) mod blob_archive;
#[cfg(feature = "agent")]
pub mod blobs;
#[cfg(feature = "agent")]
pub(crate) mod carry_over;
pub(crate) mod compression;
#[cfg(feature = "agent")]
mod decrypt;
#[cfg(feature = "agent")]
pub(crate) mod edit_watcher;
#[cfg(feature = "agent")]
mod error;
#[cfg(feature = "agent")]
pub mod folder;
#[cfg(feature = "agent")]
pub(crate) mod folder_list;
#[cfg(feature = "agent")]
pub(crate) mod image_archive;
#[cfg(feature = "agent")]
mod layer_archive;
#[cfg(feature = "agent")]
pub(crate) mod layers;
pub mod pipe;
#[cfg(feature = "agent")]
pub(crate) mod scan;
#[cfg(feature = "agent")]
pub(crate) mod sites;
#[cfg(feature = "agent")]
pub(crate) mod working_folders;
#[cfg(feature = "agent")]
pub(crate) mod written;

#[cfg(feature = "agent")]
pub use decrypt::decrypt;
#[cfg(feature = "agent")]
pub use error::{FileError, cannot};
#[cfg(feature = "agent")]
pub use folder::DeployFolder;
