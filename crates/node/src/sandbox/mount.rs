//! Mounts that are taken from the node's files, and attached in the root of a sandbox. Source: open_tree(2), mount_setattr(2).

use super::error::{SandboxError, cannot};
use nix::libc::{self, MOUNT_ATTR_NODEV, MOUNT_ATTR_NOSUID, MOUNT_ATTR_NOSYMFOLLOW, MOUNT_ATTR_RDONLY};
use rustix::fs::{CWD, Mode, OFlags, ResolveFlags, openat2};
use rustix::mount::{MountFlags, MoveMountFlags, OpenTreeFlags, mount, move_mount, open_tree};
use std::ffi::CStr;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

/// The restrictions of a mount. The permissions of its files apply too.
#[derive(Clone, Copy, Debug)]
pub(super) enum MountMode {
    ReadOnly,
    Writable,
    Device,
    /// Writable, and no link in it is followed.
    NoLinks,
}

/// A file or folder of the node with the mounts below it, not yet attached.
pub(super) struct BindMount {
    source: File,
    target: PathBuf,
}

impl BindMount {
    /// For a path that no app can change.
    pub(super) fn open(
        source: impl AsRef<Path>,
        target: impl AsRef<Path>,
        mode: MountMode,
    ) -> Result<BindMount, SandboxError> {
        let real = fs::canonicalize(&source).map_err(cannot("open", &source))?;
        BindMount::without_links(&real, target.as_ref(), mode)
    }

    /// Fails if a part of `source` is a link, also one that an app swaps in meanwhile.
    pub(super) fn without_links(source: &Path, target: &Path, mode: MountMode) -> Result<BindMount, SandboxError> {
        let opened = openat2(CWD, source, OFlags::PATH | OFlags::CLOEXEC, Mode::empty(), ResolveFlags::NO_SYMLINKS);
        let flags = OpenTreeFlags::OPEN_TREE_CLONE
            | OpenTreeFlags::OPEN_TREE_CLOEXEC
            | OpenTreeFlags::AT_EMPTY_PATH
            | OpenTreeFlags::AT_RECURSIVE;
        let copy = File::from(opened.and_then(|path| open_tree(path, "", flags)).map_err(cannot("open", source))?);
        restrict(&copy, mode).map_err(cannot("restrict", source))?;
        Ok(BindMount { source: copy, target: target.to_owned() })
    }

    pub(super) fn attach(&self) -> Result<(), SandboxError> {
        self.create_target().map_err(cannot("create", &self.target))?;
        self.attach_to_existing()
    }

    pub(super) fn attach_to_existing(&self) -> Result<(), SandboxError> {
        let flags = MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH | MoveMountFlags::MOVE_MOUNT_T_SYMLINKS;
        move_mount(&self.source, "", CWD, &self.target, flags).map_err(cannot("mount", &self.target))
    }

    fn create_target(&self) -> io::Result<()> {
        if self.target.exists() {
            return Ok(());
        }
        if self.source.metadata()?.is_dir() {
            return fs::create_dir_all(&self.target);
        }
        self.target.parent().map(fs::create_dir_all).transpose()?;
        File::create_new(&self.target).map(drop)
    }
}

/// Mounts a new file system of the kernel, such as `proc`.
pub(super) fn mount_new(
    kind: &str,
    target: impl AsRef<Path>,
    flags: MountFlags,
    options: &CStr,
) -> Result<(), SandboxError> {
    let target = target.as_ref();
    fs::create_dir_all(target).map_err(cannot("create", target))?;
    mount(kind, target, kind, flags | MountFlags::NOSUID, options).map_err(cannot("mount", target))
}

/// Mounts an empty folder of root.
pub(super) fn mount_empty(target: impl AsRef<Path>) -> Result<(), SandboxError> {
    mount_new("tmpfs", target, MountFlags::NODEV, c"mode=755")
}

#[expect(unsafe_code, reason = "neither rustix nor nix has mount_setattr, and a remount leaves out the mounts below")]
fn restrict(mount: &File, mode: MountMode) -> io::Result<()> {
    let attr_set = match mode {
        MountMode::ReadOnly => MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV | MOUNT_ATTR_RDONLY,
        MountMode::Writable => MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV,
        MountMode::Device => MOUNT_ATTR_NOSUID,
        MountMode::NoLinks => MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV | MOUNT_ATTR_NOSYMFOLLOW,
    };
    let attributes = libc::mount_attr { attr_set, attr_clr: 0, propagation: 0, userns_fd: 0 };
    let flags = libc::AT_EMPTY_PATH | libc::AT_RECURSIVE;
    let size = size_of_val(&attributes);
    // SAFETY: the kernel only reads the path and `size` bytes of the attributes, and both outlive the call.
    let result = unsafe {
        libc::syscall(libc::SYS_mount_setattr, mount.as_raw_fd(), c"".as_ptr(), flags, &raw const attributes, size)
    };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}
