//! The files of apps on a node: uploaded [`blobs`], and the trees in a [`DeployFolder`].

pub mod blobs;
pub(crate) mod carry_over;
pub(crate) mod compression;
mod decrypt;
pub(crate) mod edit_watcher;
mod error;
pub mod folder;
pub(crate) mod folder_list;
pub(crate) mod image_archive;
mod layer_archive;
pub(crate) mod layers;
pub mod pipe;
pub(crate) mod scan;
pub(crate) mod sites;
pub(crate) mod working_folders;

pub use decrypt::decrypt;
pub use error::{FileError, cannot};
pub use folder::DeployFolder;
