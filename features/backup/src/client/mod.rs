//! restic, the node's folder for backups, and the agents of other nodes.

pub(crate) mod access;
pub(crate) mod dispatch;
pub(crate) mod folder;
pub(crate) mod install;
pub(crate) mod local;
pub(crate) mod restic;
pub(crate) mod room;
pub(crate) mod staging;
