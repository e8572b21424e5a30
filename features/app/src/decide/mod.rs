//! From the files of a commit to its release. Everything that can be wrong with them is found here.
//!
//! Each object runs in the folder of the last commit that changed it or a file that it watches (`watch`). What
//! objects write to is moved to a folder that all commits share (`shared`).

pub mod built;
pub(crate) mod carry_over;
mod copy;
pub mod default_spec;
pub mod error;
pub mod files;
pub mod manifest;
#[cfg(test)]
mod preview_tests;
pub(crate) mod project;
#[cfg(test)]
mod release_tests;
pub(crate) mod retention;
#[cfg(test)]
mod rollout_tests;
mod shared;
mod spec_files;
pub(crate) mod state_warnings;
#[cfg(test)]
mod tests;
mod watch;

pub use error::SourceError;

use regrow_control::apply::{self, Resolved};
use regrow_control::features::app::{Deploy, ReleaseError};
use regrow_model::app::{CommitFile, CommitFiles, Release, ReleaseObject, Tree, UsedFiles};
use regrow_model::limits::RELEASE_BYTES_MAX;
use regrow_model::{Definition, Digest, Kind, Name, Ref, desired};
use std::collections::{BTreeMap, BTreeSet};
use std::io;

/// Returns the text of the file with this path and content.
pub type ReadText<'a> = &'a dyn Fn(&str, Digest) -> io::Result<String>;

/// A commit that was read and checked.
#[derive(Clone, Debug)]
pub struct Build {
    /// Its spec, in the folder of its tree. The caller looks up its images.
    pub resolved: Resolved,
    /// Its files as nodes get them.
    pub tree: Tree,
    /// Trees of the current release that no node has. Their objects move to the new tree, even if they are unchanged.
    pub lost_trees: BTreeSet<Digest>,
    /// For each object that needs a folder, [`UsedFiles::watched`].
    watched: BTreeMap<Ref, BTreeMap<String, Digest>>,
    tree_id: Digest,
}

impl Build {
    /// Reads the spec's folder of a commit.
    ///
    /// Errors: why the commit is refused. The first line stands alone.
    pub fn read(cluster: &Name, wanted: &desired::Deploy, files: &CommitFiles) -> Result<Build, SourceError> {
        let read = |path: &str, _| match files.get(path) {
            Some(CommitFile::File { content, .. }) => decode(content),
            Some(CommitFile::Link(_)) | None => Err(io::Error::other("it is not a file")),
        };
        Build::of_tree(Some(cluster), wanted, files::tree(files)?, &read)
    }

    /// The same for files that are not in memory. `cluster` is `None` until the cluster has a spec of its own.
    pub fn of_tree(
        cluster: Option<&Name>,
        wanted: &desired::Deploy,
        mut tree: Tree,
        read: ReadText<'_>,
    ) -> Result<Build, SourceError> {
        files::keep_own_encrypted(wanted, &mut tree)?;
        files::check_links(&tree)?;
        let mut resolved = spec_files::take(cluster, wanted, &mut tree, read)?;
        built::connect(wanted.is_built(), &mut resolved, &tree, read)?;
        shared::link(wanted, &mut resolved.spec, &mut tree)?;
        let definitions = resolved.definitions();
        files::check_secrets(&wanted.spec, &definitions, &tree)?;
        let paths = watch::paths(&definitions, &tree)?;
        files::set_owners(&resolved.spec, &definitions, &paths, &mut tree);
        if let Some(path) = tree.unsafe_path() {
            return Err(SourceError::UnsafePath(path.clone()));
        }
        let watched = watch::digests(paths, &resolved, &tree);
        let tree_id = if wanted.is_built() { manifest::Manifest::of(&tree).id } else { Digest::of_json(&tree) };
        resolved.root = wanted.tree_folder(tree_id);
        Ok(Build { resolved, tree, lost_trees: BTreeSet::new(), watched, tree_id })
    }

    /// The id of [`Build::tree`].
    pub fn tree_id(&self) -> Digest {
        self.tree_id
    }

    /// The release that follows the deploy's current one.
    ///
    /// Errors: it is too large for the store.
    pub fn release(&self, deploy: Deploy<'_>) -> Result<Release, ReleaseError> {
        let groups = &self.resolved.spec.groups;
        let is_command =
            |object: &Ref| object.kind == Kind::Group && groups.get(&object.name).is_some_and(|group| group.once);
        let all = self.resolved.definitions().into_iter().map(|(object, mut definition)| {
            // The commands are gone by the time that the other groups are applied.
            if let Definition::Group { spec, .. } = &mut definition
                && !spec.once
            {
                spec.after.retain(|first| !is_command(first));
            }
            let released = self.object(deploy, &object, definition);
            (object, released)
        });
        let (commands, objects) = all.partition(|(object, _)| is_command(object));
        let release = Release { objects, commands };
        match serde_json::to_vec(&release).map_or(0, |json| json.len()) {
            0..=RELEASE_BYTES_MAX => Ok(release),
            bytes => Err(ReleaseError::TooLarge(bytes)),
        }
    }

    fn object(&self, deploy: Deploy<'_>, object: &Ref, mut definition: Definition) -> ReleaseObject {
        let old = deploy.current().get(object);
        if let Definition::Group { spec, pinned, .. } = &mut definition {
            let known = match old.map(|old| &old.definition) {
                Some(Definition::Group { spec: old, pinned, .. }) if old.image == spec.image => pinned.as_ref(),
                _ => spec.image.as_ref().and_then(|image| apply::pinned(deploy.view, &object.name, image)),
            };
            *pinned = known.cloned().or(pinned.take());
        }
        let Some(watched) = self.watched.get(object) else {
            return ReleaseObject { definition: definition.moved_to(deploy.wanted.folder.clone()), files: None };
        };
        let same = old.filter(|old| version(deploy, &old.definition) == version(deploy, &definition));
        let unchanged = same.and_then(|old| old.files.as_ref()).filter(|old| old.watched == *watched);
        let unchanged = unchanged.filter(|old| !self.lost_trees.contains(&old.tree));
        let (tree, built) = unchanged.map_or((self.tree_id, deploy.wanted.spec.build), |old| (old.tree, old.built));
        let files = Some(UsedFiles { tree, built, watched: watched.clone() });
        ReleaseObject { definition: definition.moved_to(deploy.wanted.tree_folder(tree)), files }
    }
}

/// The text of a file in any encoding that editors save, with the same line ends.
pub(crate) fn decode(bytes: &[u8]) -> io::Result<String> {
    regrow_text::decode_exact(bytes.to_vec()).map_err(io::Error::other)
}

/// A digest whose change moves an object to the newest files. For a group, only settings that replace instances count.
fn version(deploy: Deploy<'_>, definition: &Definition) -> Digest {
    match definition.clone().moved_to(String::new()) {
        Definition::Group { spec, folder, pinned } => {
            let cause = deploy.wanted.cause.clone();
            desired::Group {
                spec: *spec,
                root: folder.root,
                real_root: None,
                pinned,
                replace: 0,
                cause,
                secrets: Default::default(),
            }
            .version()
        }
        other => Digest::of_json(&other),
    }
}
