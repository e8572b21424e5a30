//! Learns from the kernel whether a deployed file may have changed, so that an idle node need not look at each one.
//!
//! Source: inotify(7). All trees share one instance, because a user has only 128. All methods block.

use regrow_sys::lock;
use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use rustix::io::Errno;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::{Arc, Mutex};

/// The most folders that all programs of a user can watch.
const LIMIT_FILE: &str = "/proc/sys/fs/inotify/max_user_watches";

/// Watches the trees of an agent. Clones share the watches.
#[derive(Clone, Default)]
pub(crate) struct EditWatcher(Arc<Mutex<State>>);

/// The watch of one tree. It ends when it is dropped.
pub(crate) struct Watch {
    watcher: EditWatcher,
    number: u64,
}

#[derive(Default)]
struct State {
    inotify: Option<OwnedFd>,
    trees: HashMap<u64, WatchedTree>,
    last_number: u64,
}

#[derive(Default)]
struct WatchedTree {
    /// The watch descriptors of its folders.
    folders: HashSet<i32>,
    /// The [`entry_hash`] of each deployed file and folder. A log that a program writes beside them is no edit.
    entries: HashSet<u64>,
    has_changed: bool,
}

impl EditWatcher {
    /// Watches the files with these paths below `root`.
    pub(crate) fn watch<'a>(&self, root: &Path, paths: impl Iterator<Item = &'a str>) -> io::Result<Watch> {
        let folders = names_by_folder(paths);
        let mut tree = WatchedTree::default();
        let mut state = lock(&self.0);
        let added = state.add_folders(root, &folders, &mut tree);
        state.last_number += 1;
        let watch = Watch { watcher: self.clone(), number: state.last_number };
        state.trees.insert(watch.number, tree);
        drop(state);
        added.map(|()| watch)
    }
}

impl Watch {
    /// Whether a file may have changed since the watch began.
    pub(crate) fn has_changed(&self) -> bool {
        let mut state = lock(&self.watcher.0);
        state.read_events();
        state.trees[&self.number].has_changed
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        let state = &mut *lock(&self.watcher.0);
        let Some((tree, inotify)) = state.trees.remove(&self.number).zip(state.inotify.as_ref()) else { return };
        for folder in tree.folders {
            // Two watches of one folder have the same descriptor.
            if !state.trees.values().any(|other| other.folders.contains(&folder)) {
                let _ = inotify::remove_watch(inotify, folder);
            }
        }
    }
}

impl State {
    fn add_folders(
        &mut self,
        root: &Path,
        folders: &BTreeMap<&str, BTreeSet<&str>>,
        tree: &mut WatchedTree,
    ) -> io::Result<()> {
        let limit: usize = std::fs::read_to_string(LIMIT_FILE)?.trim().parse().map_err(io::Error::other)?;
        let watched: usize = self.trees.values().map(|tree| tree.folders.len()).sum();
        if watched + folders.len() > limit / 2 {
            return Err(io::Error::other("that would take more than half of fs.inotify.max_user_watches"));
        }
        let inotify = match &self.inotify {
            Some(inotify) => inotify,
            None => self.inotify.insert(inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?),
        };
        let edits = WatchFlags::MODIFY | WatchFlags::ATTRIB | WatchFlags::CREATE | WatchFlags::DELETE;
        let flags = edits | WatchFlags::MOVE | WatchFlags::MOVE_SELF;
        for (folder, names) in folders {
            let descriptor = match inotify::add_watch(inotify, root.join(folder), flags) {
                // The folder above reports when this one is back.
                Err(Errno::NOENT | Errno::NOTDIR) => continue,
                added => added?,
            };
            tree.folders.insert(descriptor);
            tree.entries.extend(names.iter().map(|name| entry_hash(descriptor, name.as_bytes())));
        }
        Ok(())
    }

    fn read_events(&mut self) {
        let Some(inotify) = &self.inotify else { return };
        let mut buffer = [MaybeUninit::uninit(); 4_096];
        let mut reader = inotify::Reader::new(inotify, &mut buffer);
        while let Ok(event) = reader.next() {
            for tree in self.trees.values_mut() {
                tree.has_changed |= match event.file_name() {
                    Some(name) => tree.entries.contains(&entry_hash(event.wd(), name.to_bytes())),
                    None => tree.folders.contains(&event.wd()) || event.events().contains(ReadFlags::QUEUE_OVERFLOW),
                };
            }
        }
    }
}

fn names_by_folder<'a>(paths: impl Iterator<Item = &'a str>) -> BTreeMap<&'a str, BTreeSet<&'a str>> {
    let mut folders = BTreeMap::<_, BTreeSet<_>>::new();
    for mut path in paths {
        while !path.is_empty() {
            let (folder, name) = path.rsplit_once('/').unwrap_or(("", path));
            if !folders.entry(folder).or_default().insert(name) {
                break;
            }
            path = folder;
        }
    }
    folders
}

/// It takes less memory than the name, and a collision only costs one comparison of the files.
fn entry_hash(folder: i32, name: &[u8]) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one((folder, name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changes_of_deployed_files_count() {
        let watcher = EditWatcher::default();
        for (script, is_edit) in [
            ("cp a/b/file a/b/log; mkdir a/cache; touch file", false),
            ("echo more >>a/b/file", true),
            ("chmod +x a/b/file", true),
            ("touch new; mv new a/b/file", true),
            ("rm a/b/file", true),
            ("mv a other", true),
            ("mkdir missing", true),
        ] {
            let root = tempfile::tempdir().unwrap();
            let run = |script| std::process::Command::new("sh").args(["-ec", script]).current_dir(&root).status();
            assert!(run("mkdir -p a/b; touch a/b/file").unwrap().success());
            let start = || watcher.watch(root.path(), ["a/b/file", "missing/file"].into_iter()).unwrap();
            let watch = start();
            drop(start());
            assert!(run(script).unwrap().success());
            assert_eq!(watch.has_changed(), is_edit, "{script}");
        }
    }
}
