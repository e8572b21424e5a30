//! From the files of a commit to its release. Everything that can be wrong with them is found here.
//!
//! Each object runs in the folder of the last commit that changed it or a file that it watches (`watch`). What
//! objects write to is moved to a folder that all commits share (`shared`).

pub mod built;
pub(crate) mod carry_over;
mod copy;
#[cfg(test)]
mod database_tests;
#[cfg(test)]
mod default_domain_tests;
pub mod default_spec;
#[cfg(feature = "agent")]
pub(crate) mod disk_reserve;
pub mod error;
pub mod files;
pub mod manifest;
#[cfg(test)]
mod preview_tests;
pub(crate) mod project;
pub(crate) mod pulled;
mod release;
#[cfg(test)]
mod release_tests;
pub(crate) mod retention;
#[cfg(test)]
mod rollout_tests;
mod sandbox;
#[cfg(feature = "agent")]
pub(crate) mod server_build;
#[cfg(test)]
mod settings_tests;
mod shared;
mod spec_cache;
pub(crate) mod spec_files;
#[cfg(test)]
mod split_tests;
pub(crate) mod state_warnings;
pub(crate) mod tail;
#[cfg(test)]
mod tests;
mod watch;
#[cfg(feature = "agent")]
pub(crate) mod written;
#[cfg(test)]
mod written_tests;

pub use error::SourceError;
pub use spec_cache::SpecCache;

use regrow_app_planner::ReleaseInputs;
use regrow_model::app::{AppSettings, CommitFile, CommitFiles, Privileges, Tree};
use regrow_model::{Digest, Name, Ref};
use regrow_plan::Resolved;
use std::collections::{BTreeMap, BTreeSet};
use std::io;

/// Returns the text of the file with this path and content.
pub type ReadText<'a> = &'a dyn Fn(&str, Digest) -> io::Result<String>;

/// A commit that was read and checked.
#[derive(Clone, Debug)]
pub struct Build {
    /// Its spec, in the folder of its tree. The caller looks up its images.
    pub resolved: Resolved,
    /// The settings of its release.
    pub settings: AppSettings,
    /// Its files as nodes get them.
    pub tree: Tree,
    /// Trees of the current release that no node has. Their objects move to the new tree, even if they are unchanged.
    pub lost_trees: BTreeSet<Digest>,
    /// The groups whose images are looked up again.
    pub pulled_groups: BTreeSet<Name>,
    /// For each object that needs a folder, the digest of each path that it watches.
    watched: BTreeMap<Ref, BTreeMap<String, Digest>>,
    tree_id: Digest,
    preview_privileges: Option<Privileges>,
}

impl Build {
    /// Reads the spec's folder of a commit.
    ///
    /// Errors: why the commit is refused. The first line stands alone.
    pub fn read(inputs: ReleaseInputs, files: &CommitFiles) -> Result<Build, SourceError> {
        let read = |path: &str, _| match files.get(path) {
            Some(CommitFile::File { content, .. }) => decode(content),
            Some(CommitFile::Link(_)) | None => Err(io::Error::other("it is not a file")),
        };
        Build::of_tree(inputs, &SpecCache::default(), files::tree(files)?, &read)
    }

    /// The same for files that are not in memory.
    pub fn of_tree(
        mut inputs: ReleaseInputs,
        cache: &SpecCache,
        received: Tree,
        read: ReadText<'_>,
    ) -> Result<Build, SourceError> {
        // Owners and shared folders follow from the spec, whatever a client has sent.
        let mut tree = Tree { entries: received.entries, ..Tree::default() };
        files::keep_own_encrypted(&inputs.wanted, &mut tree)?;
        files::check_links(&tree)?;
        let mut resolved = spec_files::take(&mut inputs, cache, &mut tree, read)?;
        let wanted = &inputs.wanted;
        built::connect(wanted.is_built(), &mut resolved, &tree, read)?;
        sandbox::resolve(&inputs, &mut resolved.spec, &mut tree)?;
        inputs.settings.build = built::record(&resolved.spec, &tree, read)?;
        let pulled_groups = built::take_pulled(&mut resolved.spec);
        shared::link(wanted, &mut resolved.spec, &mut tree)?;
        let definitions = resolved.definitions();
        files::check_secrets(wanted, &definitions, &tree)?;
        let paths = watch::paths(&definitions, &tree)?;
        files::set_owners(&resolved.spec, &definitions, &paths, &mut tree);
        if let Some(path) = tree.unsafe_path() {
            return Err(SourceError::UnsafePath(path.clone()));
        }
        let watched = watch::digests(paths, &resolved, &tree);
        let tree_id = if wanted.is_built() { manifest::Manifest::of(&tree).id } else { Digest::of_json(&tree) };
        resolved.root = wanted.tree_folder(tree_id);
        let ReleaseInputs { settings, preview_privileges, .. } = inputs;
        Ok(Build {
            resolved,
            settings,
            tree,
            lost_trees: BTreeSet::new(),
            pulled_groups,
            watched,
            tree_id,
            preview_privileges,
        })
    }

    /// The id of [`Build::tree`].
    pub fn tree_id(&self) -> Digest {
        self.tree_id
    }
}

/// The text of a file in any encoding that editors save, with the same line ends.
pub(crate) fn decode(bytes: &[u8]) -> io::Result<String> {
    regrow_text::decode_exact(bytes.to_vec()).map_err(io::Error::other)
}
