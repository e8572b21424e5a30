//! The runtimes, tools and dependencies on this node. Releases and builds link to them.
//!
//! ```text
//! ID/files/     a layer; complete or not there, and never changed. The time of ID/ is its last use
//! ID/archive    on the node that has built it, for the next app that needs it
//! keys/KEY      the layer that this node has built from the inputs with this digest
//! incoming/     layers that are being unpacked or removed
//! ```
//!
//! The id of a shipped layer follows from its content, and only this node's own builds write keys. So an upload cannot change
//! the runtime of another app. All methods block.

use super::blobs::Blobs;
use super::folder_list::entries;
use super::{FileError, layer_archive};
use crate::decide::retention::GRACE;
use regrow_model::Digest;
use regrow_model::app::{BuildRecord, LayerKind, Tree, TreeEntry};
use regrow_node::sandbox::BuiltLayers;
use regrow_sys::file::if_exists;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::SystemTime;
use tempfile::TempDir;

/// Held while a layer is taken away, so that none is found and then removed.
static SWEEP: Mutex<()> = Mutex::new(());

/// The folder with all layers.
#[derive(Clone)]
pub(crate) struct LayerStore(pub(crate) PathBuf);

/// A layer on this node.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct StoredLayer {
    id: Digest,
    /// `None`: it is not shipped.
    pub(crate) archive: Option<Digest>,
}

impl LayerStore {
    pub(crate) fn files(&self, layer: StoredLayer) -> PathBuf {
        self.folder(layer).join("files")
    }

    /// Unpacks the layers that a tree has for this node, links its checkout to them, and takes their archives out of it.
    pub(crate) fn link_to(&self, links: &BuiltLayers, tree: &mut Tree, blobs: &Blobs) -> Result<(), FileError> {
        if !tree.entries.contains_key(BuildRecord::FILE) {
            return Ok(());
        }
        let architecture = regrow_node::architecture();
        let has_files_in = |folder: &str| tree.under(folder).next().is_some();
        if has_files_in(LayerKind::FOLDER) && !has_files_in(&format!("{}/{architecture}", LayerKind::FOLDER)) {
            return Err(FileError::OtherArchitecture(architecture));
        }
        links.link(&BTreeMap::new())?;
        for kind in LayerKind::SHIPPED {
            let Some(TreeEntry::File { content, .. }) = tree.entries.get(&kind.path(&architecture)) else { continue };
            let layer = self.unpack(blobs, *content, tree.owner.filter(|_| kind != LayerKind::Runtime));
            let layer = layer.map_err(|error| FileError::Keep { folder: self.0.clone(), error })?;
            // At once: the next layer can take longer than an unlinked one is kept.
            links.link(&[(kind, self.files(layer))].into())?;
        }
        tree.entries.retain(|path, _| !path.starts_with(LayerKind::FOLDER));
        Ok(())
    }

    /// `owner`: `None` for a layer that apps share.
    pub(crate) fn unpack(&self, blobs: &Blobs, archive: Digest, owner: Option<u32>) -> io::Result<StoredLayer> {
        let layer = StoredLayer::shipped(archive, owner);
        if !self.mark_used(layer)? {
            let new = self.temporary()?;
            layer_archive::unpack(blobs.open_verified(archive)?, &new.path().join("files"), owner)?;
            self.commit(&new, layer)?;
        }
        Ok(layer)
    }

    /// Moves the result of a build here, for builds on this node alone.
    pub(crate) fn add_local(&self, files: &Path) -> io::Result<StoredLayer> {
        let new = self.temporary()?;
        let layer = StoredLayer { id: Digest::of_json(&regrow_sys::random::random()), archive: None };
        fs::rename(files, new.path().join("files"))?;
        self.commit(&new, layer).map(|()| layer)
    }

    /// Moves the result of a build here, and adds its archive to the files of an app.
    pub(crate) fn add_shipped(&self, files: &Path, owner: Option<u32>, blobs: &Blobs) -> io::Result<StoredLayer> {
        let new = self.temporary()?;
        let archive = new.path().join("archive");
        layer_archive::pack(files, File::create(&archive)?)?;
        let layer = StoredLayer::shipped(blobs.add_link(&archive)?, owner);
        fs::rename(files, new.path().join("files"))?;
        self.commit(&new, layer).map(|()| layer)
    }

    pub(crate) fn remember(&self, key: Digest, layer: StoredLayer) -> io::Result<()> {
        regrow_node::durable::write_json(&self.create("keys")?.join(key.to_string()), &layer)
    }

    /// The layer of an earlier build with the same inputs. Its archive becomes a file of this app too.
    pub(crate) fn find(&self, key: Digest, blobs: &Blobs) -> Option<StoredLayer> {
        let layer = read_key(&self.0.join(format!("keys/{key}")))?;
        let is_intact =
            |archive| blobs.has(archive) || blobs.add_link(&self.folder(layer).join("archive")).ok() == Some(archive);
        (self.mark_used(layer).ok()? && layer.archive.is_none_or(is_intact)).then_some(layer)
    }

    /// Removes the layers whose files are not among the `linked` folders, as they were at `linked_at`.
    pub(crate) fn sweep(&self, linked: &BTreeSet<PathBuf>, linked_at: SystemTime) -> io::Result<()> {
        let linked_ids: BTreeSet<_> = linked.iter().filter_map(|files| files.parent()?.file_name()).collect();
        let is_unlinked = |folder: &PathBuf| {
            folder.join("files").exists() && !folder.file_name().is_some_and(|id| linked_ids.contains(id))
        };
        for folder in entries(&self.0).filter(is_unlinked) {
            let sweep = regrow_sys::lock(&SWEEP);
            if folder.metadata()?.modified()? + GRACE < linked_at {
                tracing::debug!("removing the unused layer {}", folder.display());
                let removed = self.create("incoming")?.join(folder.file_name().unwrap_or_default());
                fs::rename(&folder, &removed)?;
                drop(sweep);
                fs::remove_dir_all(removed)?;
            }
        }
        let is_dangling = |key: &PathBuf| read_key(key).is_some_and(|layer| !self.folder(layer).exists());
        entries(&self.0.join("keys")).filter(is_dangling).try_for_each(fs::remove_file)
    }

    /// Removes the unfinished layers of an earlier agent.
    pub(crate) fn remove_incoming(&self) {
        let _ = fs::remove_dir_all(self.0.join("incoming"));
    }

    /// Returns whether the layer is here.
    fn mark_used(&self, layer: StoredLayer) -> io::Result<bool> {
        let _no_sweep = regrow_sys::lock(&SWEEP);
        let Some(folder) = if_exists(File::open(self.folder(layer)))? else { return Ok(false) };
        folder.set_modified(SystemTime::now()).map(|()| true)
    }

    fn commit(&self, new: &TempDir, layer: StoredLayer) -> io::Result<()> {
        let folder = File::open(new.path())?;
        rustix::fs::syncfs(&folder)?;
        folder.set_modified(SystemTime::now())?;
        match fs::rename(new.path(), self.folder(layer)) {
            // Another app has needed it at the same time.
            Err(_) if self.mark_used(layer)? => Ok(()),
            renamed => renamed.and_then(|()| regrow_sys::file::sync_folder_of(&self.folder(layer))),
        }
    }

    fn temporary(&self) -> io::Result<TempDir> {
        tempfile::tempdir_in(self.create("incoming")?)
    }

    fn create(&self, name: &str) -> io::Result<PathBuf> {
        let path = self.0.join(name);
        DirBuilder::new().recursive(true).mode(0o700).create(&path).map(|()| path)
    }

    fn folder(&self, layer: StoredLayer) -> PathBuf {
        self.0.join(layer.id.to_string())
    }
}

impl StoredLayer {
    fn shipped(archive: Digest, owner: Option<u32>) -> StoredLayer {
        StoredLayer { id: Digest::of_json(&(archive, owner)), archive: Some(archive) }
    }
}

fn read_key(file: &Path) -> Option<StoredLayer> {
    serde_json::from_slice(&fs::read(file).ok()?).ok()
}
