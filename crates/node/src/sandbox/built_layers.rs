//! The runtime and the dependencies of a release that the nodes have built: links in the folder `releases/TREE.layers`.

use regrow_model::app::LayerKind;
use regrow_sys::file::{if_exists, sync_folder_of};
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

/// The links of one release. They are outside of it, so that no upload can name a folder of the node. All methods block.
#[derive(Debug)]
pub struct BuiltLayers(PathBuf);

impl BuiltLayers {
    /// Those of the release in this folder. They need not exist.
    pub fn of(release: &Path) -> BuiltLayers {
        BuiltLayers(release.with_extension("layers"))
    }

    /// Sets a link to each folder.
    pub fn link(&self, folders: &BTreeMap<LayerKind, PathBuf>) -> io::Result<()> {
        fs::create_dir_all(&self.0)?;
        for (kind, folder) in folders {
            let link = self.0.join(kind.name());
            let new = link.with_extension("new");
            if_exists(fs::remove_file(&new))?;
            symlink(folder, &new)?;
            fs::rename(&new, &link)?;
            sync_folder_of(&link)?;
        }
        Ok(())
    }

    /// The folders that the release needs.
    pub fn targets(&self) -> io::Result<Vec<PathBuf>> {
        let links = if_exists(fs::read_dir(&self.0))?.into_iter().flatten();
        links.filter_map(|link| if_exists(link.and_then(|link| fs::read_link(link.path()))).transpose()).collect()
    }

    /// Removes the links.
    pub fn remove(&self) -> io::Result<()> {
        if_exists(fs::remove_dir_all(&self.0)).map(drop)
    }

    pub(super) fn exist(&self) -> bool {
        self.0.exists()
    }

    pub(super) fn folder(&self, kind: LayerKind) -> Option<PathBuf> {
        fs::read_link(self.0.join(kind.name())).ok()
    }
}
