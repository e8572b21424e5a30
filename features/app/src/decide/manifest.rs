//! A tree as it is shipped: pages of entries, and an index of the pages. A changed file changes one page.

use regrow_model::Digest;
use regrow_model::app::{Tree, TreeEntry};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The mean number of entries on a page. Their paths decide where pages end, so a new entry moves no others.
const PAGE_ENTRIES: u64 = 256;

/// Some entries of a tree.
pub type Page = BTreeMap<String, TreeEntry>;

/// The digest of its JSON is the id of the tree.
#[derive(Serialize, Deserialize)]
pub struct Index {
    /// In the order of their paths.
    pub pages: Vec<Digest>,
    /// See [`Tree::shared_folders`].
    pub shared_folders: BTreeSet<String>,
    /// See [`Tree::has_other_users`].
    pub has_other_users: bool,
    /// See [`Tree::owner`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<u32>,
}

/// The index and the pages of a tree.
pub struct Manifest {
    /// The digest of the index.
    pub id: Digest,
    /// Each as JSON.
    pub blobs: BTreeMap<Digest, Vec<u8>>,
}

impl Manifest {
    /// Splits a tree.
    pub fn of(tree: &Tree) -> Manifest {
        let entries = Vec::from_iter(&tree.entries);
        let mut blobs = BTreeMap::new();
        let pages =
            entries.split_inclusive(|(path, _)| Digest::of([path.as_bytes()]).number().is_multiple_of(PAGE_ENTRIES));
        let pages = pages.map(|page| add(&mut blobs, &page.iter().copied().collect::<BTreeMap<_, _>>())).collect();
        let index = Index {
            pages,
            shared_folders: tree.shared_folders.clone(),
            has_other_users: tree.has_other_users,
            owner: tree.owner,
        };
        Manifest { id: add(&mut blobs, &index), blobs }
    }
}

fn add(blobs: &mut BTreeMap<Digest, Vec<u8>>, value: &impl Serialize) -> Digest {
    let json = serde_json::to_vec(value).expect("model types always serialise");
    let digest = Digest::of([json.as_slice()]);
    blobs.insert(digest, json);
    digest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_file_changes_one_page_and_the_index() {
        let entry = |number| (format!("file-{number}"), TreeEntry::Link("target".to_owned()));
        let mut tree = Tree { entries: (1..5_000).map(entry).collect(), ..Tree::default() };
        let before = Manifest::of(&tree).blobs;
        tree.entries.extend([entry(0)]);
        assert!(before.len() > 10);
        assert_eq!(Manifest::of(&tree).blobs.keys().filter(|blob| !before.contains_key(blob)).count(), 2);
    }
}
