//! Finds the releases that processes still run in.

use super::folder_list::entries;
use regrow_node::sandbox::Layer;
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// `/app` in a sandbox, as the node sees it.
const BUILT_RELEASE: &str = "/sandbox/app";

/// The working directories of the processes that run in a release, and the folders above those.
pub(crate) struct WorkingFolders(BTreeSet<(u64, u64)>);

impl WorkingFolders {
    /// Reads all processes of the node. Blocks.
    pub(crate) fn read() -> WorkingFolders {
        let mut all = BTreeSet::new();
        for process in entries(Path::new("/proc")) {
            let mut folder = process.join("cwd");
            // Other folders are not opened, because one on a network file system could hang.
            let is_in_release = fs::read_link(&folder)
                .is_ok_and(|path| path.starts_with(BUILT_RELEASE) || path.iter().any(|part| part == "releases"));
            while is_in_release && inode(&folder).is_some_and(|found| all.insert(found)) {
                folder.push("..");
            }
        }
        WorkingFolders(all)
    }

    /// Whether a process runs in a checkout, with or without a sandbox.
    pub(crate) fn is_in_use(&self, tree: &Path) -> bool {
        [tree, &Layer::over(tree).merged()].into_iter().filter_map(inode).any(|folder| self.0.contains(&folder))
    }
}

/// The device and the inode of a folder. Its path can be another one in each mount namespace.
fn inode(folder: &Path) -> Option<(u64, u64)> {
    folder.metadata().ok().map(|found| (found.dev(), found.ino()))
}
