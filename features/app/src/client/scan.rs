//! Finds the edited files of a tree, at a cost for an idle node that does not depend on their number. All methods block.

use super::DeployFolder;
use super::edit_watcher::{EditWatcher, Watch};
use regrow_model::Digest;
use regrow_node::sandbox::BuiltLayers;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// A tree with up to so many files is compared each time.
const SMALL_FILES_MAX: usize = 200;

/// A larger tree is compared when the kernel reports a change, and otherwise after this time for each file: the kernel
/// does not report a write through a hard link in another folder.
const PAUSE_PER_FILE: Duration = Duration::from_millis(50);

/// The last comparison of a tree's files with their stamps.
pub(crate) struct TreeScan {
    /// The files that were changed or removed.
    pub(crate) edited: BTreeSet<String>,
    expires: Instant,
    watch: Option<Watch>,
}

impl TreeScan {
    /// The `last` scan if it still holds, or a new one; `None` if the tree is not there. Counts as a use of the tree.
    pub(crate) fn of(
        folder: &DeployFolder<'_>,
        id: Digest,
        last: Option<TreeScan>,
        watcher: &EditWatcher,
    ) -> Option<TreeScan> {
        let has_layers = BuiltLayers::of(&folder.tree(id)).targets().iter().flatten().all(|layer| layer.exists());
        if !folder.mark_used(id) || !has_layers {
            return None;
        }
        if let Some(last) = last.filter(TreeScan::still_holds) {
            return Some(last);
        }
        let stamps = folder.stamps(id)?;
        let mut expires = Instant::now();
        let mut watch = None;
        if stamps.len() > SMALL_FILES_MAX {
            let root = folder.tree(id);
            tracing::debug!("comparing the {} files of {}", stamps.len(), root.display());
            expires += PAUSE_PER_FILE * u32::try_from(stamps.len()).unwrap_or(u32::MAX);
            // The watch begins first, so that no edit is missed.
            match watcher.watch(&root, stamps.keys().map(String::as_str)) {
                Ok(started) => watch = Some(started),
                Err(error) => tracing::warn!("cannot watch {}, so edits there are found late: {error}", root.display()),
            }
        }
        Some(TreeScan { edited: folder.differing(id, stamps), expires, watch })
    }

    fn still_holds(&self) -> bool {
        Instant::now() < self.expires && !self.watch.as_ref().is_some_and(Watch::has_changed)
    }
}
