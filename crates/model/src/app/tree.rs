//! The files of a commit: as git has them, and as nodes get them.

use crate::Digest;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// In an upload, the script that runs a command with the app's dependencies.
pub const LAUNCHER: &str = ".regrow-run";

/// The spec's folder in a commit, by relative path.
pub type CommitFiles = BTreeMap<String, CommitFile>;

/// A file as git has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CommitFile {
    /// A regular file.
    File {
        /// Its bytes.
        content: Vec<u8>,
        /// Whether its mode is 755.
        executable: bool,
    },
    /// A symbolic link, with its target.
    Link(String),
}

/// A folder as nodes create it. For a commit, its id is the digest of its JSON, which is kept in the store like the content
/// of a file. For an upload, it is the digest of its manifest.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tree {
    /// By relative path. No path is inside another one.
    pub entries: BTreeMap<String, TreeEntry>,
    /// Folders that must exist in the deploy's `shared` folder, because links lead there.
    pub shared_folders: BTreeSet<String>,
    /// Processes of other users than the agent's run in it.
    pub has_other_users: bool,
    /// The id of the user and the group of its files, so that a sandbox may change its copies of them. `None`: the agent's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<u32>,
}

/// One file of a [`Tree`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TreeEntry {
    /// A file that is written as it is.
    File {
        /// The digest of its bytes.
        content: Digest,
        /// Whether its mode is 755.
        executable: bool,
    },
    /// A file that each node decrypts. Only its owner can read the result.
    Encrypted {
        /// The digest of its encrypted bytes.
        content: Digest,
        /// How it is encrypted.
        encryption: Encryption,
        /// `USER` or `USER:GROUP`. Default: the agent's user.
        owner: Option<String>,
    },
    /// A symbolic link, with its target.
    Link(String),
}

/// The program that has encrypted a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Encryption {
    /// `age`. The decrypted file has no `.age` in its name.
    Age,
    /// `sops`. The decrypted file has the same name.
    Sops,
}

/// An image in an upload.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BuiltImage {
    /// With a tag that no other image has.
    pub name: String,
    /// As `sha256:…`.
    pub id: String,
}

impl BuiltImage {
    /// The start of the paths of all images in a tree.
    pub const PREFIX: &str = ".regrow-image";
    /// The start of their names. The app's name follows.
    pub const REPOSITORY_PREFIX: &str = "regrow-app/";

    /// The folder with the unpacked archive of `docker save`, so that a layer is sent only once.
    ///
    /// `source`: its [`crate::spec::ImageSource::key`].
    pub fn folder(source: &str) -> String {
        match source {
            "" => BuiltImage::PREFIX.to_owned(),
            _ => format!("{}-{}", BuiltImage::PREFIX, Digest::of([source.as_bytes()]).short()),
        }
    }

    /// The file beside that folder, which has this as JSON.
    pub fn file(source: &str) -> String {
        BuiltImage::folder(source) + ".json"
    }

    /// Whether a path in a tree is such a file.
    pub fn is_file(path: &str) -> bool {
        path.starts_with(BuiltImage::PREFIX) && path.ends_with(".json") && !path.contains('/')
    }
}

impl Tree {
    /// The entry at a path, or all in a folder. The empty path is the whole tree.
    pub fn under<'a>(&'a self, path: &str) -> impl Iterator<Item = (&'a String, &'a TreeEntry)> + use<'a> {
        let prefix = if path.is_empty() { String::new() } else { format!("{path}/") };
        let inside = self.entries.range(prefix.clone()..).take_while(move |(path, _)| path.starts_with(&prefix));
        self.entries.get_key_value(path).into_iter().chain(inside)
    }

    /// The digests of its files.
    pub fn contents(&self) -> impl Iterator<Item = Digest> {
        self.entries.values().filter_map(|entry| match entry {
            TreeEntry::File { content, .. } | TreeEntry::Encrypted { content, .. } => Some(*content),
            TreeEntry::Link(_) => None,
        })
    }

    /// A path that would be written outside the folder or through a link. Git can store such paths.
    pub fn unsafe_path(&self) -> Option<&String> {
        let is_special = |part: &str| matches!(part, "" | "." | "..") || part.eq_ignore_ascii_case(".git");
        let special = self.entries.keys().chain(&self.shared_folders).find(|path| path.split('/').any(is_special));
        // If any path begins with an entry's own, the next one does.
        let neighbours = self.entries.keys().zip(self.entries.keys().skip(1));
        let prefixes = neighbours.filter(|(path, next)| next.starts_with(path.as_str())).map(|(path, _)| path);
        special.or_else(|| prefixes.chain(&self.shared_folders).find(|path| self.under(path).nth(1).is_some()))
    }
}

/// `path` from `folder` on, without `.` and `..`. `None`: it is absolute, or leaves the tree.
pub fn join(folder: &str, path: &str) -> Option<String> {
    let mut parts = Vec::new();
    for part in folder.split('/').chain(path.split('/')) {
        match part {
            "" | "." => {}
            ".." => _ = parts.pop()?,
            part => parts.push(part),
        }
    }
    (!folder.starts_with('/') && !path.starts_with('/')).then(|| parts.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_outside_the_folder_or_behind_a_link_are_unsafe() {
        for (paths, expected) in [
            (&["a", "a-b", "a.b/c", "ab/c"][..], None),
            (&["a", "a-b", "a.b/c", "a/c"], Some("a")),
            (&["a/b", "a/b/c"], Some("a/b")),
            (&["a", "b/../c"], Some("b/../c")),
            (&["a/.GIT/config"], Some("a/.GIT/config")),
        ] {
            let entries = paths.iter().map(|path| (path.to_string(), TreeEntry::Link("target".to_owned()))).collect();
            assert_eq!(Tree { entries, ..Tree::default() }.unsafe_path().map(String::as_str), expected);
        }
    }
}
