//! The files of a build that become part of the release.
//!
//! A build runs the code of all dependencies. It must neither change the spec, nor lead a container's mount to the node's files.

use crate::decide::files::prefixes;
use regrow_model::Digest;
use regrow_model::app::{LayerKind, Tree, TreeEntry, join};
use regrow_model::spec::Spec;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// `.npmrc` can have the token of a registry.
const NEVER_RELEASED: [&str; 3] = [".git", ".npmrc", "__pycache__"];

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct OutputRules {
    /// The paths of the app's data. A build that loads the app often creates an empty database there.
    data: BTreeSet<String>,
    /// The paths that containers mount.
    followed: BTreeSet<String>,
    /// The folders of caches, at any depth.
    pub(crate) discarded: BTreeSet<String>,
}

impl OutputRules {
    pub(super) fn of(spec: &Spec) -> OutputRules {
        let mut rules = OutputRules::default();
        let fixed_part = |folder: &str, path: &str| join(folder, crate::decide::watch::before_variable(path));
        for group in spec.groups.values() {
            let folder = group.directory.as_deref().unwrap_or_default();
            rules.data.extend(group.data.iter().filter_map(|path| fixed_part(folder, path)));
            for volume in group.volumes.iter().filter(|volume| volume.is_path()) {
                let paths = if volume.read_only { &mut rules.followed } else { &mut rules.data };
                paths.extend(fixed_part("", &volume.source));
            }
        }
        rules
    }

    /// Whether a build may add, change or remove this file.
    pub(crate) fn may_change(&self, path: &str) -> bool {
        let in_slashes = format!("/{path}/");
        let mut names = NEVER_RELEASED.into_iter().chain(self.discarded.iter().map(String::as_str));
        let is_discarded = names.any(|name| in_slashes.contains(&format!("/{name}/")));
        let is_regrows = path.starts_with(".regrow") || prefixes(path).next() == Some("regrow.yaml");
        let leads_to_data = self.data.iter().any(|data| is_within(path, data) || is_within(data, path));
        !is_discarded && !is_regrows && !leads_to_data
    }

    /// The source with the changes of its build. `is_left`: whether the build has left a file of the source in place.
    pub(crate) fn merge(&self, mut source: Tree, mut written: Tree, is_left: impl Fn(&str) -> bool) -> Tree {
        let is_followed = |link: &str| self.followed.iter().any(|path| is_within(path, link));
        written.entries.retain(|path, entry| !matches!(entry, TreeEntry::Link(_)) || !is_followed(path));
        source.entries.retain(|path, entry| {
            // A build does not get the encrypted files.
            let is_kept = is_left(path) || !self.may_change(path) || matches!(entry, TreeEntry::Encrypted { .. });
            let is_replaced = prefixes(path).any(|folder| written.entries.contains_key(folder));
            is_kept && !is_replaced && path.rsplit('/').next() != Some(".npmrc")
        });
        source.entries.extend(written.entries);
        source
    }
}

/// The files that nodes of another architecture get on top of the first build. All nodes then serve the same pages and
/// scripts, also if two builds name them differently.
pub(crate) fn binaries_of(other: &Tree, first: &Tree, is_machine_code: impl Fn(Digest) -> bool) -> Tree {
    let is_needed = |(path, entry): &(&String, &TreeEntry)| match (first.entries.get(*path), entry) {
        _ if path.starts_with(LayerKind::FOLDER) => false,
        (None, _) => true,
        (Some(known), TreeEntry::File { content, .. }) => known != *entry && is_machine_code(*content),
        (Some(_), TreeEntry::Link(_) | TreeEntry::Encrypted { .. }) => false,
    };
    let entries = other.entries.iter().filter(is_needed).map(|(path, entry)| (path.clone(), entry.clone()));
    Tree { entries: entries.collect(), ..Tree::default() }
}

fn is_within(path: &str, folder: &str) -> bool {
    prefixes(path).any(|prefix| prefix == folder)
}
