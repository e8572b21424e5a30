//! The folders of one app's builds on this node.
//!
//! ```text
//! home/             the caches of package managers and compilers
//! STAGE.layers/     links to the layers that the last build has used, which keep them for the next
//! work/ID/          one stage while it runs, laid out like the folder of an app
//! ```
//!
//! All methods block.

use crate::client::blobs::Blobs;
use crate::client::folder::write_tree;
use crate::client::folder_list::entries;
use regrow_model::app::{LayerKind, Tree};
use regrow_node::sandbox::{BuiltLayers, Layer};
use regrow_sys::file::if_exists;
use std::collections::BTreeMap;
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Package managers never shrink their caches.
const CACHE_AGE_MAX: Duration = Duration::from_secs(30 * 24 * 3_600);
const SOURCE: &str = "releases/source";

#[derive(Clone)]
pub(crate) struct BuildFolder(pub(crate) PathBuf);

/// The files of one stage. They are removed in the background when this is dropped.
pub(super) struct Workspace {
    pub(super) folder: PathBuf,
}

impl BuildFolder {
    /// A workspace with these files.
    pub(super) fn workspace(&self, files: &Tree, blobs: &Blobs) -> io::Result<Workspace> {
        let workspace = Workspace { folder: self.0.join(format!("work/{:x}", regrow_sys::random::random())) };
        DirBuilder::new().recursive(true).mode(0o700).create(workspace.folder.join("shared"))?;
        write_tree(files, &workspace.source(), &|content, file| blobs.copy(content, file))?;
        Ok(workspace)
    }

    pub(super) fn home(&self) -> io::Result<PathBuf> {
        let home = self.0.join("home");
        fs::create_dir_all(&home).map(|()| home)
    }

    pub(super) fn keep_layers(&self, stage: &str, layers: &BTreeMap<LayerKind, PathBuf>) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.0)?;
        BuiltLayers::of(&self.0.join(stage)).link(layers)
    }

    /// The workspaces of killed builds, and old caches. They may be removed while no build of the app runs.
    pub(crate) fn leftovers(&self) -> Vec<PathBuf> {
        let home = self.0.join("home");
        let age = home.metadata().and_then(|folder| folder.created()).ok().and_then(|created| created.elapsed().ok());
        entries(&self.0.join("work")).chain((age > Some(CACHE_AGE_MAX)).then_some(home)).collect()
    }

    /// Removes one of the leftovers, or the whole folder.
    pub(crate) fn remove(&self, part: &Path) -> io::Result<()> {
        entries(&self.0.join("work"))
            .filter(|workspace| workspace.starts_with(part))
            .try_for_each(|workspace| remove_workspace(&workspace))?;
        if_exists(fs::remove_dir_all(part)).map(drop)
    }
}

impl Workspace {
    pub(super) fn source(&self) -> PathBuf {
        self.folder.join(SOURCE)
    }

    pub(super) fn overlay(&self) -> Layer {
        Layer::over(&self.source())
    }
}

impl Drop for Workspace {
    fn drop(&mut self) {
        let folder = self.folder.clone();
        // The clean-up of releases repeats this if it fails.
        std::thread::spawn(move || remove_workspace(&folder));
    }
}

fn remove_workspace(folder: &Path) -> io::Result<()> {
    Layer::over(&folder.join(SOURCE)).unmount()?;
    if_exists(fs::remove_dir_all(folder)).map(drop)
}
