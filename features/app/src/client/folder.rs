//! The folder of a deploy on a node.
//!
//! ```text
//! releases/TREE/       the files of a commit; complete or not there
//! releases/TREE.json   size and time of each file as it was written; its own time is the last use of the tree
//! shared/              what services and templates write
//! written/TREE/        what sandboxed processes write into that tree: a [`Layer`]
//! saved/TIME-TREE/     files that somebody else has written into a tree
//! ```
//!
//! Only files that are still as they were written are ever deleted. Others are moved to `saved`. All methods block.

use super::folder_list::entries;
use super::{FileError, cannot};
use regrow_model::Digest;
use regrow_model::app::{Tree, TreeEntry, WantedApp};
use regrow_node::data::LinkedFile;
use regrow_node::release::{DECRYPTED_MODE, Stamp, Stamps};
use regrow_node::sandbox::{BuiltLayers, Layer, LinkPolicy};
use regrow_node::{durable, owner};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder, File, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, fchown, symlink};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// So many of the last used trees are searched for the files of a new one.
const TREES_SEARCHED: usize = 5;

/// Writes the plain bytes of the content with this digest.
pub type Fill<'a> = &'a dyn Fn(Digest, &mut File) -> io::Result<()>;

/// The folder, locked against other agents on the same machine.
#[derive(Debug)]
pub struct DeployFolder<'a> {
    deploy: &'a WantedApp,
    folder: File,
    _lock: File,
}

impl DeployFolder<'_> {
    /// Creates the folder for this user alone, or checks that no other user can change what runs from it.
    pub fn open(deploy: &WantedApp) -> Result<DeployFolder<'_>, FileError> {
        let path = Path::new(&deploy.folder);
        let open = || {
            path.parent().map(create_folders).transpose()?;
            DirBuilder::new().recursive(true).mode(0o700).create(path)?;
            File::open(path).and_then(|folder| Ok((folder.metadata()?, folder)))
        };
        let (found, folder) = open().map_err(cannot("create", path))?;
        if found.uid() != rustix::process::geteuid().as_raw() || found.mode() & 0o022 != 0 {
            return Err(FileError::OpenToOthers(deploy.folder.clone()));
        }
        let file = path.join(".lock");
        let locked = File::options()
            .append(true)
            .create(true)
            .mode(0o600)
            .open(&file)
            .and_then(|lock| lock.lock().map(|()| lock));
        let lock = locked.map_err(cannot("lock", &file))?;
        // The last holder of the lock has removed the folder.
        if !file.exists() {
            return DeployFolder::open(deploy);
        }
        Ok(DeployFolder { deploy, folder, _lock: lock })
    }

    /// The files of a tree that were changed or removed; `None` if the tree is not there. Counts as a use of it.
    pub fn edited(&self, id: Digest) -> Option<BTreeSet<String>> {
        let stamps = self.stamps(id).filter(|_| self.mark_used(id))?;
        Some(self.differing(id, stamps))
    }

    /// Counts as a use of a tree, and returns whether it is there.
    pub(crate) fn mark_used(&self, id: Digest) -> bool {
        let Ok(file) = File::open(self.stamps_file(id)) else { return false };
        let _ = file.set_modified(SystemTime::now());
        self.tree(id).is_dir()
    }

    /// The files of a tree that differ from their stamps.
    pub(crate) fn differing(&self, id: Digest, stamps: Stamps) -> BTreeSet<String> {
        let folder = self.tree(id);
        let differing = stamps.into_iter().filter(|(path, known)| stamp(&folder.join(path)).ok() != Some(*known));
        differing.map(|(path, _)| path).collect()
    }

    /// The contents that the last used trees have under the same paths, so that they need not be downloaded.
    pub fn known_contents(&self, tree: &Tree) -> BTreeMap<Digest, Vec<u8>> {
        let others: Vec<PathBuf> =
            by_last_use(&self.deploy.folder).into_iter().take(TREES_SEARCHED).map(|(_, id)| self.tree(id)).collect();
        let find = |(path, entry): (&String, &TreeEntry)| {
            let TreeEntry::File { content, .. } = entry else { return None };
            let mut copies = others.iter().filter_map(|other| fs::read(other.join(path)).ok());
            Some((*content, copies.find(|bytes| Digest::of([bytes.as_slice()]) == *content)?))
        };
        tree.entries.iter().filter_map(find).collect()
    }

    /// The trees that are there, the last used first.
    pub fn trees(&self) -> Vec<Digest> {
        by_last_use(&self.deploy.folder).into_iter().map(|(_, id)| id).collect()
    }

    /// The tree that was created last.
    pub fn newest(&self) -> Option<Digest> {
        self.trees().into_iter().max_by_key(|id| self.tree(*id).metadata().and_then(|folder| folder.modified()).ok())
    }

    /// Checks out a tree, or restores its edited files. Files that `base` has too, unedited, become hard links to those.
    pub fn install(
        &self,
        id: Digest,
        tree: &Tree,
        base: Option<(Digest, Tree)>,
        fill: Fill<'_>,
    ) -> Result<(), FileError> {
        if let Some(path) = tree.unsafe_path() {
            return Err(FileError::UnsafePath(path.clone()));
        }
        let folder = self.tree(id);
        let staging = Path::new(&self.deploy.trees_folder()).join(".new");
        let edited = self.edited(id);
        let wanted =
            tree.entries.iter().filter(|(path, _)| edited.as_ref().is_none_or(|edited| edited.contains(*path)));
        let base = base.filter(|(_, base)| base.owner == tree.owner);
        let base = base.and_then(|(id, tree)| Some(Base { folder: self.tree(id), stamps: self.stamps(id)?, tree }));
        let install = || {
            self.prepare(tree)?;
            create_folders(&staging)?;
            let mut stamps = self.stamps(id).unwrap_or_default();
            let parents: BTreeSet<_> = wanted.clone().filter_map(|(path, _)| Some(path.rsplit_once('/')?.0)).collect();
            parents.iter().try_for_each(|parent| create_folders(&staging.join(parent)))?;
            for (path, entry) in wanted.clone() {
                let target = staging.join(path);
                let linked = base.as_ref().and_then(|base| base.link(path, entry, &target));
                stamps.insert(path.clone(), linked.map_or_else(|| write(&target, entry, fill), Ok)?);
            }
            if let Some(owner) = tree.owner {
                give_to(owner, &staging, wanted.clone())?;
            }
            rustix::fs::syncfs(&self.folder)?;
            self.write_stamps(id, &stamps)?;
            if !folder.exists() {
                // A layer that is still mounted lies on the lost folder.
                self.reset_layer(id)?;
                return fs::rename(&staging, &folder);
            }
            let saved = self.saved(id);
            wanted.clone().try_for_each(|(path, _)| restore(&staging.join(path), &folder.join(path), &saved.join(path)))
        };
        let _ = fs::remove_dir_all(&staging);
        let installed = install().and_then(|()| regrow_sys::file::sync_folder_of(&folder));
        let _ = fs::remove_dir_all(&staging);
        Ok(installed.map_err(cannot("write to", Path::new(&self.deploy.folder)))?)
    }

    /// Removes a tree, unless it was used after `unused_at`.
    pub(crate) fn remove_unused(&self, id: Digest, unused_at: SystemTime) -> io::Result<()> {
        match regrow_sys::file::if_exists(self.stamps_file(id).metadata())? {
            Some(stamps) if stamps.modified()? < unused_at => self.remove(id),
            _ => Ok(()),
        }
    }

    /// Removes an interrupted checkout, and Regrow's own folders if they are empty.
    pub(crate) fn remove_empty_parts(&self) {
        let _ = fs::remove_dir_all(Path::new(&self.deploy.trees_folder()).join(".new"));
        for part in ["releases", "saved", "shared", Layer::FOLDER] {
            let _ = fs::remove_dir(Path::new(&self.deploy.folder).join(part));
        }
    }

    /// Removes the folder if it has only its lock.
    pub(crate) fn remove_if_empty(self) {
        let folder = Path::new(&self.deploy.folder);
        if entries(folder).count() == 1 {
            let _ = fs::remove_file(folder.join(".lock")).and_then(|()| fs::remove_dir(folder));
        }
    }

    /// Makes a tree look to sandboxes as it was shipped.
    pub(crate) fn reset_layer(&self, id: Digest) -> io::Result<()> {
        self.remove_layer(id)?;
        Layer::over(&self.tree(id)).await_start()
    }

    fn remove_layer(&self, id: Digest) -> io::Result<()> {
        Layer::over(&self.tree(id)).remove(&self.saved(id).with_added_extension("sandbox"))
    }

    fn remove(&self, id: Digest) -> io::Result<()> {
        self.remove_layer(id)?;
        let saved = self.saved(id);
        if self.tree(id).exists() {
            rename(&self.tree(id), &saved)?;
            if !remove_shipped(&saved, "", &self.stamps(id).unwrap_or_default())? {
                tracing::warn!(
                    "kept files that were written into a deployed folder in {}; use `data` for them",
                    saved.display()
                );
            }
        }
        BuiltLayers::of(&self.tree(id)).remove()?;
        fs::remove_file(self.stamps_file(id))
    }

    fn prepare(&self, tree: &Tree) -> io::Result<()> {
        if tree.has_other_users {
            self.folder.set_permissions(Permissions::from_mode(self.folder.metadata()?.mode() | 0o011))?;
        }
        let links = if tree.owner.is_some() { LinkPolicy::RootOwned } else { LinkPolicy::Any };
        let mut shared = tree.shared_folders.iter().map(String::as_str).chain([""]);
        shared.try_for_each(|folder| create_shared(&self.shared(folder), links))
    }

    pub(crate) fn tree(&self, id: Digest) -> PathBuf {
        self.deploy.tree_folder(id).into()
    }

    pub(super) fn shared(&self, path: &str) -> PathBuf {
        self.deploy.shared(path).into()
    }

    fn saved(&self, id: Digest) -> PathBuf {
        format!("{}/saved/{:.3}-{}", self.deploy.folder, jiff::Timestamp::now(), id.short()).into()
    }

    fn stamps_file(&self, id: Digest) -> PathBuf {
        self.tree(id).with_extension("json")
    }

    pub(super) fn write_stamps(&self, id: Digest, stamps: &Stamps) -> io::Result<()> {
        durable::write_json(&self.stamps_file(id), stamps)
    }

    pub(crate) fn stamps(&self, id: Digest) -> Option<Stamps> {
        serde_json::from_slice(&fs::read(self.stamps_file(id)).ok()?).ok()
    }
}

/// The trees in the folder of a deploy with the time of their last use, the last used first. It needs no lock.
pub fn by_last_use(folder: impl AsRef<Path>) -> Vec<(SystemTime, Digest)> {
    let tree = |file: PathBuf| {
        let id = Digest::parse(file.file_name()?.to_str()?.strip_suffix(".json")?)?;
        Some((file.metadata().ok()?.modified().ok()?, id))
    };
    let mut all: Vec<_> = entries(&folder.as_ref().join("releases")).filter_map(tree).collect();
    all.sort_by(|one, other| other.cmp(one));
    all
}

/// Creates a temporary folder with the files of a tree, apart from the encrypted ones.
pub(crate) fn write_tree(tree: &Tree, folder: &Path, fill: Fill<'_>) -> io::Result<()> {
    if let Some(path) = tree.unsafe_path() {
        return Err(io::Error::other(FileError::UnsafePath(path.clone())));
    }
    create_folders(folder)?;
    let plain = tree.entries.iter().filter(|(_, entry)| !matches!(entry, TreeEntry::Encrypted { .. }));
    for (path, entry) in plain.clone() {
        let target = folder.join(path);
        target.parent().map(create_folders).transpose()?;
        super::blobs::check_room(folder, 0)?;
        write(&target, entry, fill)?;
    }
    tree.owner.map_or(Ok(()), |owner| give_to(owner, folder, plain))
}

/// A tree that is checked out already.
struct Base {
    folder: PathBuf,
    stamps: Stamps,
    tree: Tree,
}

impl Base {
    fn link(&self, path: &str, entry: &TreeEntry, target: &Path) -> Option<Stamp> {
        let source = self.folder.join(path);
        let known = *self.stamps.get(path)?;
        let is_same = self.tree.entries.get(path) == Some(entry) && stamp(&source).ok() == Some(known);
        (is_same && fs::hard_link(source, target).is_ok()).then_some(known)
    }
}

pub(super) fn stamp(path: &Path) -> io::Result<Stamp> {
    path.symlink_metadata().map(|file| (file.len(), file.mode(), file.mtime(), file.mtime_nsec()))
}

fn write(path: &Path, entry: &TreeEntry, fill: Fill<'_>) -> io::Result<Stamp> {
    let (content, mode, owner) = match entry {
        TreeEntry::Link(target) => return symlink(target, path).and_then(|()| stamp(path)),
        TreeEntry::File { content, executable } => (content, if *executable { 0o755 } else { 0o644 }, None),
        TreeEntry::Encrypted { content, owner, .. } => (content, DECRYPTED_MODE, owner.as_deref()),
    };
    let mut file = durable::create_private(path)?;
    fill(*content, &mut file)?;
    file.set_permissions(Permissions::from_mode(mode))?;
    // A node that does not have the user does not run its group.
    let uid = |user: &str| user.parse().ok().or_else(|| Some(owner::user(user).ok()?.uid.as_raw()));
    fchown(&file, owner.and_then(|owner| uid(owner.split(':').next()?)), None)?;
    stamp(path)
}

/// Changes the owner of new files, and of the folders above them. Decrypted files have their own owners.
fn give_to<'a>(owner: u32, top: &Path, entries: impl Iterator<Item = (&'a String, &'a TreeEntry)>) -> io::Result<()> {
    // Containers run without root, and the start of a process says what it lacks.
    if !rustix::process::geteuid().is_root() {
        return Ok(());
    }
    let mut paths = BTreeSet::new();
    for (path, entry) in entries {
        paths.extend(Path::new(path).ancestors().skip(1));
        if matches!(entry, TreeEntry::File { .. }) {
            paths.insert(Path::new(path));
        }
    }
    paths.iter().try_for_each(|path| std::os::unix::fs::lchown(top.join(path), Some(owner), Some(owner)))
}

/// Saves an edited file, and puts the original in its place. It keeps its inode if it can: a container may have mounted it.
fn restore(original: &Path, edited: &Path, saved: &Path) -> io::Result<()> {
    let wanted = original.symlink_metadata()?;
    // The app may have saved a file of its data in the place of the link.
    if let Some(data) = fs::read_link(original).ok().as_deref().and_then(Path::to_str).and_then(LinkedFile::at) {
        data.collect()?;
    }
    let found = edited.symlink_metadata().ok();
    let is_plain = found.as_ref().is_some_and(|file| file.is_file() && file.nlink() == 1 && file.uid() == wanted.uid());
    let opened = (is_plain && wanted.is_file()).then(|| File::options().write(true).open(edited).ok());
    let Some(mut file) = opened.flatten() else {
        found.map(|_| rename(edited, saved)).transpose()?;
        return rename(original, edited);
    };
    saved.parent().map(create_folders).transpose()?;
    fs::copy(edited, saved)?;
    rustix::fs::syncfs(&file)?;
    file.set_permissions(wanted.permissions())?;
    let length = io::copy(&mut File::open(original)?, &mut file)?;
    file.set_len(length)?;
    file.set_modified(wanted.modified()?)?;
    file.sync_all()
}

/// With mode 755, whatever the agent's umask is.
fn create_folders(path: &Path) -> io::Result<()> {
    let missing: Vec<&Path> = path.ancestors().take_while(|folder| !folder.exists()).collect();
    DirBuilder::new().recursive(true).mode(0o755).create(path)?;
    missing.iter().try_for_each(|folder| fs::set_permissions(folder, Permissions::from_mode(0o755)))
}

/// A new folder inside an app's data belongs to the owner of that data.
pub(super) fn create_shared(path: &Path, links: LinkPolicy) -> io::Result<()> {
    let missing: Vec<&Path> = path.ancestors().take_while(|folder| !folder.exists()).collect();
    let Some(existing) = missing.last().and_then(|top| top.parent()) else { return Ok(()) };
    let above = existing.metadata()?;
    links.create_folder(path)?;
    let changes_owner = path.metadata()?.uid() == 0 && above.uid() != 0;
    for folder in missing {
        fs::set_permissions(links.pin(folder)?.path(), Permissions::from_mode(0o755))?;
        if changes_owner && let Some((parent, name)) = folder.parent().zip(folder.file_name()) {
            // An app without a sandbox can also replace the new folder by a link.
            std::os::unix::fs::lchown(links.pin(parent)?.path().join(name), Some(above.uid()), Some(above.gid()))?;
        }
    }
    Ok(())
}

fn rename(from: &Path, to: &Path) -> io::Result<()> {
    to.parent().map(create_folders).transpose()?;
    fs::rename(from, to)
}

/// Removes unchanged files, empty folders and Python's caches, and returns whether nothing is left. It follows no link.
///
/// `prefix`: the folder's path in its tree, with a slash at the end.
fn remove_shipped(folder: &Path, prefix: &str, stamps: &Stamps) -> io::Result<bool> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let in_tree = format!("{prefix}{}", entry.file_name().display());
        match entry.file_type()?.is_dir() {
            true if entry.file_name() == "__pycache__" => fs::remove_dir_all(entry.path())?,
            true => _ = remove_shipped(&entry.path(), &format!("{in_tree}/"), stamps)?,
            false if stamps.get(&in_tree) == Some(&stamp(&entry.path())?) => fs::remove_file(entry.path())?,
            false => {}
        }
    }
    Ok(fs::remove_dir(folder).is_ok())
}
