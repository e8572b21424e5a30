//! The size limit: entries that were not used for the longest time are removed first.

use super::{Cache, CacheError};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::SystemTime;

/// The limit where none was set: 10 GiB.
const BYTES_MAX_DEFAULT: u64 = 10 << 30;

const LIMIT_FILE: &str = "max-size";

/// The number and size of a cache's entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Results and blobs.
    pub entries: usize,
    /// Their size on the disk.
    pub bytes: u64,
}

impl Cache {
    /// The size limit, in bytes.
    pub fn limit(&self) -> u64 {
        let text = fs::read(self.root().join(LIMIT_FILE)).unwrap_or_default();
        String::from_utf8_lossy(&text).trim().parse().unwrap_or(BYTES_MAX_DEFAULT)
    }

    /// Sets the size limit for all users of the folder.
    pub fn set_limit(&self, bytes: u64) -> Result<(), CacheError> {
        self.write(&self.root().join(LIMIT_FILE), format!("{bytes}\n").as_bytes())
    }

    /// The number and size of the cache's entries.
    pub fn usage(&self) -> Usage {
        let entries = self.entries();
        Usage { entries: entries.len(), bytes: entries.iter().map(|(_, bytes, _)| bytes).sum() }
    }

    /// Removes entries until the rest has at most `bytes_max`, and returns what was removed.
    pub fn trim(&self, bytes_max: u64) -> Usage {
        let mut entries = self.entries();
        entries.sort();
        let total: u64 = entries.iter().map(|(_, bytes, _)| bytes).sum();
        let mut removed = Usage::default();
        for (_, bytes, path) in entries {
            if total - removed.bytes <= bytes_max {
                break;
            }
            if fs::remove_file(path).is_ok() {
                removed = Usage { entries: removed.entries + 1, bytes: removed.bytes + bytes };
            }
        }
        removed
    }

    fn entries(&self) -> Vec<(SystemTime, u64, PathBuf)> {
        let files = ["ac", "cas"].into_iter().flat_map(|name| fs::read_dir(self.root().join(name))).flatten().flatten();
        let entry = |file: fs::DirEntry| {
            let metadata = file.metadata().ok()?;
            Some((metadata.modified().ok()?, metadata.blocks().max(1) * 512, file.path()))
        };
        files.filter_map(entry).collect()
    }
}
