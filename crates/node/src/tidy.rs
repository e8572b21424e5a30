//! Cleans up the folders of instances and templates that are no longer wanted.
//!
//! The folders stay for a while, so that users can find out why a removed version failed: no longer than [`KEPT_FOR`],
//! and no more than [`KEPT_MAX`] of each kind with [`KEPT_BYTES_MAX`] together. The oldest are removed first. Nothing
//! of an instance that has a process, or a shim, is touched.

use crate::provider::process::record::Folder;
use regrow_model::{InstanceId, Name};
use rustix::fs::FlockOperation;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// Longest that a folder stays.
const KEPT_FOR: Duration = Duration::from_secs(7 * 24 * 3600);
/// Most folders that stay.
const KEPT_MAX: usize = 30;
/// Most that they may take on disk, bytes.
const KEPT_BYTES_MAX: u64 = 256 << 20;

/// Removes what need not stay. `instances`, `templates`: those that somebody wants, or that still have records.
pub(crate) fn tidy(data: &Path, instances: &BTreeSet<InstanceId>, templates: &BTreeSet<Name>) {
    let is_instance = |name: &str| name.parse().is_ok_and(|id| !instances.contains(&id));
    for path in old(&data.join("instances"), is_instance) {
        remove_instance(&path);
    }
    let is_template = |name: &str| Name::new(name).is_ok_and(|name| !templates.contains(&name));
    for path in old(&data.join("templates"), is_template) {
        // A removal that fails is retried the next time.
        let _ = fs::remove_dir_all(path);
    }
}

/// Those of the unwanted folders that need not stay.
fn old(folder: &Path, is_unwanted: impl Fn(&str) -> bool) -> Vec<PathBuf> {
    let mut unwanted: Vec<(SystemTime, u64, PathBuf)> = Vec::new();
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        if entry.file_name().to_str().is_some_and(&is_unwanted) {
            let mut use_of = Use { last: SystemTime::UNIX_EPOCH, bytes: 0 };
            use_of.add(&entry.path());
            unwanted.push((use_of.last, use_of.bytes, entry.path()));
        }
    }
    unwanted.sort_by(|one, other| other.cmp(one));
    let (now, mut bytes) = (SystemTime::now(), 0);
    let goes = unwanted.into_iter().enumerate().filter(|(number, (last, size, _))| {
        bytes += size;
        // A time in the future is one of a clock that was wrong.
        let age = now.duration_since(*last).unwrap_or_default();
        *number >= KEPT_MAX || bytes > KEPT_BYTES_MAX || age > KEPT_FOR
    });
    goes.map(|(_, (_, _, path))| path).collect()
}

/// When something below a folder was last written, and how much there is.
struct Use {
    last: SystemTime,
    bytes: u64,
}

impl Use {
    fn add(&mut self, path: &Path) {
        let Ok(data) = fs::symlink_metadata(path) else { return };
        self.last = self.last.max(data.modified().unwrap_or(SystemTime::UNIX_EPOCH));
        self.bytes += data.blocks() * 512;
        if data.is_dir() {
            fs::read_dir(path).into_iter().flatten().flatten().for_each(|entry| self.add(&entry.path()));
        }
    }
}

/// Removes an instance's folder, unless something runs there or nobody can say that nothing does.
fn remove_instance(path: &Path) {
    let folder = Folder::at(path.to_owned());
    let lock = File::open(folder.lock());
    let is_free = match &lock {
        Ok(lock) => rustix::fs::flock(lock, FlockOperation::NonBlockingLockExclusive).is_ok(),
        Err(source) => source.kind() == std::io::ErrorKind::NotFound,
    };
    let is_over = folder.state().is_ok_and(|state| state.is_none_or(|state| state.alive().is_none()));
    if is_free && is_over && crate::provider::docker::record::is_over(&folder) {
        let _ = fs::remove_dir_all(path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count(folder: &Path) -> usize {
        fs::read_dir(folder).expect("a folder").count()
    }

    /// Shows that what is wanted stays, however old, that of the rest only the newest stay, and that a folder whose shim
    /// lives is not touched.
    #[test]
    fn the_oldest_go() {
        let data = tempfile::tempdir().expect("a folder");
        let instances = data.path().join("instances");
        let long_ago = SystemTime::now() - KEPT_FOR * 2;
        let make = |name: &str, at: SystemTime| {
            let folder = instances.join(name);
            fs::create_dir_all(folder.join("logs")).expect("a folder");
            let lock = File::create(folder.join("lock")).expect("a file");
            for path in [folder.join("lock"), folder.join("logs"), folder] {
                File::open(path).and_then(|file| file.set_modified(at)).expect("its time");
            }
            lock
        };
        make("wanted-0", long_ago);
        make("old-0", long_ago);
        let held = make("held-0", long_ago);
        rustix::fs::flock(&held, FlockOperation::NonBlockingLockExclusive).expect("free");
        for number in 0..KEPT_MAX + 5 {
            let age = Duration::from_secs(u64::try_from(number).expect("small") * 60);
            make(&format!("web-{number}"), SystemTime::now() - age);
        }
        fs::write(instances.join("note"), "not ours").expect("a file");
        tidy(data.path(), &["wanted-0".parse().expect("an id")].into(), &BTreeSet::new());
        let is_there = |name: &str| instances.join(name).exists();
        assert!(is_there("wanted-0") && is_there("held-0") && is_there("web-0") && is_there("note"));
        assert!(!is_there("old-0") && !is_there(&format!("web-{}", KEPT_MAX + 4)));
        assert_eq!(count(&instances), KEPT_MAX + 3);
    }
}
