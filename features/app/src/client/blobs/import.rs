//! Adds the results of a build on this node to the files of its app. All methods block.

use super::{Blobs, check_room, invalid};
use crate::decide::manifest::Manifest;
use regrow_model::Digest;
use regrow_model::app::{Tree, TreeEntry};
use regrow_model::limits::{UPLOAD_FILE_BYTES_MAX, UPLOAD_FILES_MAX};
use regrow_node::sandbox::{WrittenFile, read_written};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Seek};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

impl Blobs {
    /// Adds the manifest of a tree whose files are here, and returns its id. Counts as a use of the tree.
    pub(crate) fn add_tree(&self, tree: &Tree) -> io::Result<Digest> {
        let manifest = Manifest::of(tree);
        self.keep(manifest.id)?;
        manifest.blobs.iter().try_for_each(|(blob, json)| self.add(*blob, json))?;
        Ok(manifest.id)
    }

    /// Adds a file that never changes, by a hard link.
    pub(crate) fn add_link(&self, path: &Path) -> io::Result<Digest> {
        let file = File::open(path)?;
        let blob = digest_of(&file, path)?;
        let incoming = tempfile::tempdir_in(self.create("incoming")?)?;
        let link = incoming.path().join(blob.to_string());
        // An operator may have put the uploads on another disk.
        fs::hard_link(path, &link).or_else(|_| fs::copy(path, &link).map(drop))?;
        self.commit(incoming.path(), &[blob].into()).map(|()| blob)
    }

    /// Adds a tree of another app, whose files are all on this node.
    pub(crate) fn add_tree_of(&self, other: &Blobs, tree: &Tree) -> io::Result<Digest> {
        for entry in tree.entries.values() {
            if let TreeEntry::File { content, .. } = entry {
                self.add_link(&other.path(*content))?;
            }
        }
        self.add_tree(tree)
    }

    /// Adds the wanted files that a sandbox has written below `folder`, and returns them with its links.
    pub(crate) fn add_written(&self, folder: &Path, is_wanted: impl Fn(&str) -> bool) -> io::Result<Tree> {
        let incoming = tempfile::tempdir_in(self.create("incoming")?)?;
        let mut added = BTreeSet::new();
        let mut tree = Tree::default();
        read_written(folder, |path, file| {
            let entry = match file {
                _ if !is_wanted(&path.to_string_lossy()) => return Ok(()),
                WrittenFile::Folder => return Ok(()),
                WrittenFile::Link(target) => TreeEntry::Link(as_text(&target)?),
                WrittenFile::Regular(file) => {
                    let content = digest_of(&file, path)?;
                    if !self.has(content) && added.insert(content) {
                        copy_unchanged(&file, content, incoming.path())?;
                    }
                    TreeEntry::File { content, executable: file.metadata()?.mode() & 0o100 != 0 }
                }
            };
            tree.entries.insert(as_text(path)?, entry);
            if tree.entries.len() > UPLOAD_FILES_MAX {
                return Err(invalid(format!("the build has written more than {UPLOAD_FILES_MAX} files")));
            }
            Ok(())
        })?;
        self.commit(incoming.path(), &added).map(|()| tree)
    }

    /// Whether a blob is a program or a library for one architecture.
    pub(crate) fn is_machine_code(&self, blob: Digest) -> bool {
        let mut magic = [0; 4];
        let read = File::open(self.path(blob)).and_then(|mut file| io::Read::read_exact(&mut file, &mut magic));
        read.is_ok() && magic == *b"\x7fELF"
    }
}

fn digest_of(file: &File, path: &Path) -> io::Result<Digest> {
    match file.metadata()?.len() {
        length @ 0..=UPLOAD_FILE_BYTES_MAX => Digest::copy(file, length, io::sink()),
        _ => Err(invalid(format!("{path:?} is larger than {}", regrow_text::size(UPLOAD_FILE_BYTES_MAX)))),
    }
}

/// `file` was just read to its end.
fn copy_unchanged(mut file: &File, blob: Digest, folder: &Path) -> io::Result<()> {
    let length = file.stream_position()?;
    file.rewind()?;
    check_room(folder, length)?;
    if Digest::copy(file, length, File::create(folder.join(blob.to_string()))?)? != blob {
        return Err(invalid("a file has changed after the build".to_owned()));
    }
    Ok(())
}

fn as_text(path: &Path) -> io::Result<String> {
    path.to_str().map(str::to_owned).ok_or_else(|| invalid(format!("the name {path:?} is not UTF-8")))
}
