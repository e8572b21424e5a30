//! A spec is often below a folder that only root may enter, such as `/root` or the workspace of a job. The unprivileged user
//! must still reach its working directory and its data by their whole paths, which interpreters use.

use super::error::{SandboxError, cannot};
use super::mount::{BindMount, MountMode, mount_empty};
use nix::sched::{CloneFlags, unshare};
use rustix::fs::Mode;
use rustix::mount::{MountPropagationFlags, mount_change};
use rustix::process::{geteuid, umask};
use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Replaces each closed folder above the given ones, for this process alone, with one that has nothing but those.
pub(crate) fn open_paths_to<'a>(folders: impl Iterator<Item = &'a Path>) -> Result<(), SandboxError> {
    let (hidden, closed): (Vec<&Path>, BTreeSet<&Path>) =
        folders.filter_map(|folder| Some((folder, highest_closed_above(folder)?))).unzip();
    if hidden.is_empty() || !geteuid().is_root() {
        return Ok(());
    }
    unshare(CloneFlags::CLONE_NEWNS).map_err(cannot("create", "a mount namespace"))?;
    let follows_the_node = MountPropagationFlags::DOWNSTREAM | MountPropagationFlags::REC;
    mount_change("/", follows_the_node).map_err(cannot("unshare", "/"))?;
    let mounts = hidden.iter().map(|folder| BindMount::open(folder, folder, MountMode::Writable));
    let mounts: Vec<BindMount> = mounts.collect::<Result<_, _>>()?;
    closed.into_iter().try_for_each(mount_empty)?;

    let inherited = umask(Mode::WGRP | Mode::WOTH);
    // One that is inside an earlier one is there already.
    let mut missing = hidden.iter().zip(&mounts).filter(|(folder, _)| !folder.exists());
    let attached = missing.try_for_each(|(_, mount)| mount.attach());
    umask(inherited);
    attached
}

/// Whether only its owner and its group may enter a folder.
pub(crate) fn is_closed(folder: &Path) -> bool {
    folder.metadata().is_ok_and(|it| it.mode() & Mode::XOTH.bits() == 0)
}

fn highest_closed_above(folder: &Path) -> Option<&Path> {
    folder.ancestors().skip(1).filter(|parent| is_closed(parent)).last()
}
