//! All logs of a node, within the limits of each group and job.

mod chunk;
mod context;
pub(crate) mod file;
mod head;
pub(crate) mod log;
pub(crate) mod search;
pub(crate) mod tail;

use crate::{Log, Source};
use regrow_sys::file::if_exists;
use regrow_sys::lock;
use schemars::JsonSchema;

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fs, io};

/// Lines expire by whole chunks, so a quiet source gets a new chunk after this time.
const HEAD_AGE_MAX: Duration = Duration::from_secs(3600);

/// The number of the next line to read of each source; 0 for a source that is missing.
pub type Positions = BTreeMap<Source, u64>;

/// A folder with a [`Log`] for each source. Only one process may have it open.
#[derive(Debug)]
pub struct Archive {
    pub(crate) folder: PathBuf,
    /// Held while a cursor is written: a replaced shipper may still be writing when its successor starts.
    pub(crate) cursors: Mutex<()>,
    logs: Mutex<BTreeMap<Source, Arc<Log>>>,
}

/// How much is kept of a group or a job. Default: 256 MiB and 7 days.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    /// Of all its files.
    pub bytes: u64,
    /// Of a line.
    pub age: Duration,
}

/// The archive usage of a group or a job on one node.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ArchiveUsage")]
pub struct Usage {
    /// Lines that are kept.
    pub lines: u64,
    /// The size of their files.
    pub bytes: u64,
    /// Lines that were dropped because of the [`Retention`], or with a file that was removed.
    pub dropped: u64,
    /// Times that output files were rotated away before they were copied.
    pub gaps: u64,
}

impl Archive {
    /// Opens the logs in a folder, which need not exist yet.
    pub fn open(folder: PathBuf) -> io::Result<Archive> {
        let entries = if_exists(fs::read_dir(&folder))?.into_iter().flatten().flatten();
        let archive = Archive { folder, cursors: Mutex::default(), logs: Mutex::default() };
        for source in entries.filter_map(|entry| Source::try_from(entry.file_name().into_string().ok()?).ok()) {
            // One log that cannot be opened must not hide the others. Its writer tries again, and gets the error.
            let _ = archive.log(&source);
        }
        Ok(archive)
    }

    /// The log of a source, which is created if necessary.
    pub fn log(&self, source: &Source) -> io::Result<Arc<Log>> {
        let mut logs = lock(&self.logs);
        if !logs.contains_key(source) {
            logs.insert(source.clone(), Arc::new(Log::open(self.folder.join(source.to_string()))?));
        }
        Ok(logs[source].clone())
    }

    /// The logs of some sources, in their order.
    pub fn logs(&self, is_wanted: impl Fn(&Source) -> bool) -> Vec<(Source, Arc<Log>)> {
        let logs = lock(&self.logs);
        logs.iter().filter(|(source, _)| is_wanted(source)).map(|(source, log)| (source.clone(), log.clone())).collect()
    }

    /// The archive usage, by `group/NAME` and `job/NAME`.
    pub fn usage(&self) -> BTreeMap<String, Usage> {
        self.by_owner().into_iter().map(|(owner, logs)| (owner, Usage::of(&logs))).collect()
    }

    /// The logs by `group/NAME` and `job/NAME`.
    fn by_owner(&self) -> BTreeMap<String, Vec<Arc<Log>>> {
        let mut owners: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (source, log) in self.logs(|_| true) {
            let (kind, name) = source.owner();
            owners.entry(format!("{kind}/{name}")).or_default().push(log);
        }
        owners
    }

    /// Drops the oldest lines beyond the limits of their owner. An owner that is not in `limits` keeps its last ones.
    pub fn expire(&self, limits: &BTreeMap<String, Retention>, now: u64) -> io::Result<()> {
        let path = self.folder.join("retention.json");
        let last: BTreeMap<String, Retention> = file::read_json(&path)?.unwrap_or_default();
        let (mut applied, mut result) = (BTreeMap::new(), Ok(()));
        for (owner, logs) in self.by_owner() {
            let retention = limits.get(&owner).or(last.get(&owner)).copied().unwrap_or_default();
            result = result.and(retention.apply(&logs, now));
            applied.insert(owner, retention);
        }
        if applied != last {
            file::replace(&path, &serde_json::to_vec(&applied)?)?;
        }
        result
    }
}

impl Retention {
    fn apply(self, logs: &[Arc<Log>], now: u64) -> io::Result<()> {
        let age = |time| Duration::from_millis(now.saturating_sub(time));
        // Uncompressed lines get half of the room at most.
        let (head_bytes, head_age) = (self.bytes / 2 / logs.len() as u64, self.age.min(HEAD_AGE_MAX));
        // Sealing fails on a full disk, where dropping matters most.
        let sealed = logs
            .iter()
            .try_for_each(|log| log.seal_if(|head| head.bytes > head_bytes || age(head.span.oldest) > head_age));
        let oldest =
            || logs.iter().filter_map(|log| Some((log, log.first_chunk()?))).min_by_key(|(_, chunk)| chunk.span.newest);
        let mut bytes = Usage::of(logs).bytes;
        while let Some((log, chunk)) = oldest()
            && (bytes > self.bytes || age(chunk.span.newest) > self.age)
        {
            log.drop_first_chunk()?;
            bytes = bytes.saturating_sub(chunk.bytes);
        }
        sealed
    }
}

impl Default for Retention {
    fn default() -> Retention {
        Retention { bytes: 256 << 20, age: Duration::from_hours(7 * 24) }
    }
}

impl Usage {
    /// The sum over some logs.
    fn of(logs: &[Arc<Log>]) -> Usage {
        let mut usage = Usage::default();
        for log in logs {
            let (kept, appended) = log.counts();
            usage.lines += kept;
            usage.dropped += appended.saturating_sub(kept);
            usage.gaps += tail::gaps(log);
            usage.bytes += log.bytes();
        }
        usage
    }
}
