//! The files that sandboxed processes write into a release. All processes of that release on a node share them.
//!
//! ```text
//! written/TREE/files/     new and changed files: the upper folder of an overlay on releases/TREE
//!              work/      the overlay's own
//!              merged/    where the overlay is mounted
//!              tmp/       /tmp and /var/tmp
//!              home-ID/   the home folder of each user
//!              start.json the files that the release has written before its first request; empty until then
//! ```
//!
//! Source: the kernel's "Overlay Filesystem". All methods block.

use super::built_layers::BuiltLayers;
use crate::{durable, walk};
use regrow_model::app::LayerKind;
use regrow_model::sandbox::Sandbox;
use rustix::fs::FileType;
use rustix::mount::{MountFlags, UnmountFlags, mount, unmount};
use std::ffi::CString;
use std::fs::{self, DirBuilder, File, Permissions};
use std::io;
use std::ops::ControlFlow;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};

/// The writable layer over one release.
#[derive(Debug)]
pub struct Layer {
    release: PathBuf,
    folder: PathBuf,
}

impl Layer {
    /// The folder with all layers, in the folder of an app.
    pub const FOLDER: &str = "written";

    /// The layer of the release in this folder. It need not exist.
    pub fn over(release: &Path) -> Layer {
        let all = release.parent().unwrap_or(release).with_file_name(Layer::FOLDER);
        Layer { release: release.to_owned(), folder: all.join(release.file_name().unwrap_or_default()) }
    }

    /// The folder with the new and the changed files.
    pub fn files(&self) -> PathBuf {
        self.folder.join("files")
    }

    /// The home folders of its users.
    pub fn homes(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(&self.folder).into_iter().flatten().flatten();
        let homes = entries.filter(|entry| entry.file_name().as_encoded_bytes().starts_with(b"home-"));
        homes.map(|home| home.path()).collect()
    }

    /// The list of the files that its release has written before the first request.
    pub fn start_list(&self) -> PathBuf {
        self.folder.join("start.json")
    }

    /// Creates an empty [`Layer::start_list`], for a release that has not run yet.
    pub fn await_start(&self) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.folder)?;
        File::create(self.start_list()).map(drop)
    }

    /// The folder in which root may change [`Layer::files`] now.
    pub(crate) fn changeable_files(&self) -> PathBuf {
        if self.is_mounted() { self.merged() } else { self.files() }
    }

    /// Removes the layer. If it has files other than Python's caches, they become the folder `saved`.
    pub fn remove(&self, saved: &Path) -> io::Result<()> {
        if !self.folder.exists() {
            return Ok(());
        }
        let _lock = self.lock()?;
        self.unmount()?;
        if self.files().exists() && self.has_written_files()? {
            saved.parent().map(durable::create_folder).transpose()?;
            fs::set_permissions(self.files(), Permissions::from_mode(0o700))?;
            fs::rename(self.files(), saved)?;
            durable::sync_folder_of(saved)?;
            tracing::warn!(
                "kept files that were written into a deployed folder in {}; use `data` for them",
                saved.display()
            );
        }
        fs::remove_dir_all(&self.folder)
    }

    /// Makes a folder outside the new layer the home of a sandbox, so that its caches outlive the layer.
    pub fn link_home(&self, sandbox: &Sandbox, folder: &Path) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.folder)?;
        std::os::unix::fs::symlink(folder, self.home(sandbox))
    }

    /// Its files stay, and the next process mounts it again.
    pub fn unmount(&self) -> io::Result<()> {
        if self.is_mounted() {
            unmount(self.merged(), UnmountFlags::DETACH)?;
        }
        Ok(())
    }

    /// Creates the layer and mounts it, unless another process has. Changes the working directory.
    pub(super) fn mount(&self, sandbox: &Sandbox) -> io::Result<()> {
        let built = BuiltLayers::of(&self.release);
        let from_top =
            [built.folder(LayerKind::Binaries), Some(self.release.clone()), built.folder(LayerKind::Dependencies)];
        let lower = from_top.iter().flatten().map(File::open).collect::<io::Result<Vec<File>>>()?;
        DirBuilder::new().recursive(true).mode(0o700).create(&self.folder)?;
        let _lock = self.lock()?;
        create(&self.home(sandbox), 0o700, sandbox.user_id(), sandbox.app_id())?;
        if self.is_mounted() {
            return Ok(());
        }
        create(&self.files(), 0o755, sandbox.app_id(), sandbox.app_id())?;
        create(&self.tmp(), 0o1777, 0, 0)?;
        fs::create_dir_all(self.folder.join("work"))?;
        fs::create_dir_all(self.merged())?;
        // The real paths can have the commas and colons that separate the options.
        std::env::set_current_dir(&self.folder)?;
        let lower_paths = Vec::from_iter(lower.iter().map(|folder| format!("/proc/self/fd/{}", folder.as_raw_fd())));
        let folders = format!("lowerdir={},upperdir=files,workdir=work", lower_paths.join(":"));
        // An app can rename a shipped folder. A build copies it, because its result is all that `files` has.
        let mode = if sandbox.build.is_some() { "redirect_dir=off,volatile" } else { "redirect_dir=on" };
        // A changed file is whole in `files`.
        let options = CString::new(format!("{folders},{mode},index=off,metacopy=off"))?;
        Ok(mount("regrow", self.merged(), "overlay", MountFlags::NOSUID | MountFlags::NODEV, options.as_c_str())?)
    }

    /// The release as sandboxes see it.
    pub fn merged(&self) -> PathBuf {
        self.folder.join("merged")
    }

    pub(crate) fn tmp(&self) -> PathBuf {
        self.folder.join("tmp")
    }

    pub(super) fn home(&self, sandbox: &Sandbox) -> PathBuf {
        self.folder.join(format!("home-{}", sandbox.user_id()))
    }

    fn lock(&self) -> io::Result<File> {
        let folder = File::open(&self.folder)?;
        folder.lock()?;
        Ok(folder)
    }

    fn is_mounted(&self) -> bool {
        matches!((self.merged().metadata(), self.folder.metadata()), (Ok(merged), Ok(above)) if merged.dev() != above.dev())
    }

    fn has_written_files(&self) -> io::Result<bool> {
        let search = walk::below(&self.files(), |entry| {
            let is_written = entry.file_type() == FileType::RegularFile && !entry.name.to_bytes().ends_with(b".pyc");
            Ok(if is_written { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        });
        Ok(search?.is_break())
    }
}

fn create(folder: &Path, mode: u32, user: u32, group: u32) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    chown(folder, Some(user), Some(group))?;
    fs::set_permissions(folder, Permissions::from_mode(mode))
}
