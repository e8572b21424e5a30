//! A private tree of mounts in which root can read an app's data by path.

use super::error::{SandboxError, cannot};
use super::mount::{BindMount, MountMode, mount_empty};
use nix::sched::{CloneFlags, unshare};
use rustix::fs::Mode;
use rustix::mount::{MountPropagationFlags, mount_change};
use std::io;
use std::path::{Path, PathBuf};

/// The kernel follows no link inside its mounts. So an app that swaps a folder for a link, between a program's look at it
/// and the read, cannot make that program read the node's files. Source: mount(2), `MS_NOSYMFOLLOW`, since Linux 5.14 here.
pub struct DataTree {
    root: PathBuf,
}

impl DataTree {
    /// Gives this thread mounts of its own, with an empty folder at `root`. That path must have no link.
    pub fn enter(root: &Path) -> io::Result<DataTree> {
        let entered = || -> Result<(), SandboxError> {
            unshare(CloneFlags::CLONE_NEWNS).map_err(io::Error::from).map_err(cannot("create", "a mount namespace"))?;
            let private = MountPropagationFlags::PRIVATE | MountPropagationFlags::REC;
            mount_change("/", private).map_err(cannot("separate", "its mounts"))?;
            // The owners of the data must get through the folders above it.
            rustix::process::umask(Mode::WGRP | Mode::WOTH);
            mount_empty(root)
        };
        entered().map_err(io::Error::other)?;
        Ok(DataTree { root: root.to_owned() })
    }

    /// Its top folder.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Mounts a file or a folder at a new path of the tree, and returns the whole path. `source` must have no link.
    pub fn add(&self, source: &Path, at: impl AsRef<Path>) -> io::Result<PathBuf> {
        let target = self.root.join(at);
        let mount = BindMount::without_links(source, &target, MountMode::NoLinks);
        mount.and_then(|mount| mount.attach()).map_err(io::Error::other)?;
        Ok(target)
    }

    /// Hides a file of the data behind another file. It creates nothing in the data.
    pub fn cover(&self, target: &Path, source: &Path) -> io::Result<()> {
        let mount = BindMount::without_links(source, target, MountMode::NoLinks);
        mount.and_then(|mount| mount.attach_to_existing()).map_err(io::Error::other)
    }
}
