//! Data follows the `user` of its group.

use crate::error::{error, io_error};
use crate::release::Release;
use crate::sandbox::LinkPolicy;
use crate::walk;
use regrow_model::Workload;
use regrow_model::data::{DataKind, DataLocation, ExpectedData, JOURNAL_SUFFIXES};
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_scheduler::data::verdict::Content;
use rustix::fs::{AtFlags, CWD, Gid, Mode, Uid, chmod, chown, chownat, lstat, stat};
use rustix::process::geteuid;
use std::io;
use std::ops::ControlFlow;
use std::path::Path;

/// The user and the group that an instance runs as.
#[derive(Clone, Copy, Debug)]
pub(super) struct Owner {
    pub(super) user: Uid,
    group: Option<Gid>,
    links: LinkPolicy,
}

impl Owner {
    pub(super) fn of(workload: &Workload) -> Result<Owner, WorldError> {
        let links = LinkPolicy::of(workload);
        match workload {
            Workload::Process(process) if let Some(sandbox) = &process.sandbox => Ok(Owner {
                user: Uid::from_raw(sandbox.user_id()),
                group: Some(Gid::from_raw(sandbox.app_id())),
                links,
            }),
            Workload::Process(process) => {
                let Some(name) = &process.user else { return Ok(Owner { user: geteuid(), group: None, links }) };
                let user = crate::owner::user(name)?;
                Ok(Owner {
                    user: Uid::from_raw(user.uid.as_raw()),
                    group: Some(Gid::from_raw(user.gid.as_raw())),
                    links,
                })
            }
            // Names of users have a meaning only inside a container.
            Workload::Docker(container) => {
                let parts = container.user.as_deref().unwrap_or_default().split(':');
                let mut ids = parts.map(|id| id.parse().ok().filter(|id| *id != u32::MAX));
                let user = ids.next().flatten().map_or(Uid::ROOT, Uid::from_raw);
                Ok(Owner { user, group: ids.next().flatten().map(Gid::from_raw), links })
            }
        }
    }

    /// Becomes the owner of one file or folder.
    pub(super) fn take(self, path: &Path) -> io::Result<()> {
        if self.needs_permissions() {
            chown(self.links.pin(path)?.path(), Some(self.user), self.group)?;
        }
        Ok(())
    }

    /// The same, but for a link it changes the link itself.
    fn take_entry(self, path: &Path) -> io::Result<()> {
        let (folder, name) = path.parent().zip(path.file_name()).ok_or(io::ErrorKind::InvalidInput)?;
        let folder = self.links.pin(folder)?;
        Ok(chownat(CWD, folder.path().join(name), Some(self.user), self.group, AtFlags::SYMLINK_NOFOLLOW)?)
    }

    /// Gets the permission to create files in a folder, as SQLite does for its journal. The sticky bit protects the others' files.
    pub(super) fn admit_to(self, folder: &Path) -> io::Result<()> {
        if self.needs_permissions() {
            let pinned = self.links.pin(folder)?;
            let folder = pinned.path();
            chown(folder, None, self.group)?;
            chmod(folder, Mode::from_raw_mode(stat(folder)?.st_mode) | Mode::RWXG | Mode::SVTX)?;
        }
        Ok(())
    }

    /// Root can write everywhere, and only root can give files away.
    fn needs_permissions(self) -> bool {
        geteuid().is_root() && !self.user.is_root()
    }

    /// The top comes last, so that an interrupted change is not taken for a complete one.
    fn take_all_of(self, previous: Uid, top: &Path) -> io::Result<()> {
        let _ = walk::below(self.links.pin(top)?.path(), |entry| {
            if entry.stat.st_uid == previous.as_raw() {
                chownat(entry.parent, entry.name, Some(self.user), self.group, AtFlags::SYMLINK_NOFOLLOW)?;
            }
            Ok(ControlFlow::Continue(()))
        })?;
        for suffix in JOURNAL_SUFFIXES.iter().filter(|_| top.is_file()) {
            let journal = format!("{}{suffix}", top.display());
            if lstat(&journal).is_ok_and(|file| file.st_uid == previous.as_raw()) {
                self.take_entry(journal.as_ref())?;
            }
        }
        if stat(top)?.st_uid == previous.as_raw() { self.take(top) } else { Ok(()) }
    }
}

/// Gives an instance's new user the files of its previous one, and the empty folders of root.
pub(super) fn follow_user(
    path: &Path,
    location: &DataLocation,
    workload: &Workload,
    owner: Owner,
    expected: &ExpectedData,
    content: Content,
) -> Result<(), WorldError> {
    if content == Content::Missing || !owner.needs_permissions() {
        return Ok(());
    }
    let cannot = |source: io::Error| io_error(format!("cannot change the owner of its {location}"), &source);
    let top = stat(path).map_err(|source| cannot(source.into()))?;
    // An operator has set it up for several users.
    if Mode::from_raw_mode(top.st_mode).intersects(Mode::WGRP | Mode::WOTH) {
        return Ok(());
    }
    // Docker gives an empty volume the owner that the image has for it.
    if content == Content::Empty && location.kind != DataKind::Volume {
        owner.take_all_of(Uid::ROOT, path).map_err(cannot)?;
    }
    let Some(dataset) = expected.dataset() else { return Ok(()) };
    let Some(previous) = dataset.user.filter(|previous| *previous != owner.user.as_raw()) else { return Ok(()) };
    if dataset.began_empty || location.kind == DataKind::Volume || is_of_app(path, workload) {
        tracing::info!("the {location} changes its owner from user {previous} to {}", owner.user.as_raw());
        // While an instance runs as root, its data stays with the user before that.
        let earlier = std::collections::BTreeSet::from([previous, top.st_uid]);
        let mut earlier = earlier.into_iter().filter(|user| *user != owner.user.as_raw());
        return earlier.try_for_each(|user| owner.take_all_of(Uid::from_raw(user), path)).map_err(cannot);
    }
    // An adopted folder can be anything, also a home folder. A container may only read it.
    if top.st_uid == previous && workload.image().is_none() {
        let user = owner.user.as_raw();
        let text = format!("its {location} belongs to its previous user: change that with `chown -R {user}`");
        return Err(error(WorldErrorKind::Permission, text));
    }
    Ok(())
}

/// Whether a path is in the `shared` folder of the app that a workload belongs to. A link may lead out of it.
pub(super) fn is_of_app(path: &Path, workload: &Workload) -> bool {
    let Ok(path) = path.canonicalize() else { return false };
    let releases = workload.node_paths().into_iter().filter_map(|path| Release::around(path));
    releases.filter_map(|release| release.shared_folder().ok()).any(|shared| path.starts_with(shared))
}
