//! The routes for users (`backups`), for the leader (`orders`), and for restic (`repositories`).

pub(crate) mod backups;
mod download;
pub(crate) mod orders;
pub(crate) mod repositories;
mod repository_files;
