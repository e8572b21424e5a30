//! The resource usage of this process.

use crate::proc::{self, TICKS_PER_SECOND};
use rustix::process::{Resource, getrlimit};
use std::{fs, io};

/// The resource usage of the calling process.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct OwnUsage {
    /// Time on processors since it started, in seconds.
    pub cpu_seconds: f64,
    /// Resident memory, in bytes.
    pub resident_bytes: u64,
    /// Address space, in bytes.
    pub virtual_bytes: u64,
    /// Open files.
    pub open_files: usize,
    /// How many files it may have open; `None`: as many as it likes.
    pub open_files_max: Option<u64>,
    /// When it started, in seconds since 1970.
    pub started: f64,
}

impl OwnUsage {
    /// Reads `/proc`. Errors: it is not mounted, or no more files can be opened.
    pub fn read() -> io::Result<OwnUsage> {
        let pid = std::process::id();
        let stat = proc::stat(pid)?.ok_or_else(|| io::Error::other("/proc is not mounted"))?;
        let ticks = |ticks: u64| ticks as f64 / TICKS_PER_SECOND as f64;
        Ok(OwnUsage {
            cpu_seconds: ticks(stat.cpu_ticks),
            resident_bytes: proc::resident_bytes(pid),
            virtual_bytes: proc::virtual_bytes(pid),
            // One is the folder that is read.
            open_files: fs::read_dir("/proc/self/fd")?.count().saturating_sub(1),
            open_files_max: getrlimit(Resource::Nofile).current,
            started: proc::booted_at()? as f64 + ticks(stat.id.start_ticks),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::{SystemTime, UNIX_EPOCH};

    /// The numbers are of this process: it has just started, and a file that it opens counts.
    #[test]
    fn own_usage() {
        let before = OwnUsage::read().expect("readable");
        let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_secs_f64();
        assert!((0.0..600.0).contains(&(now - before.started + 1.0)), "{before:?} at {now}");
        assert!(before.resident_bytes > 100_000 && before.virtual_bytes >= before.resident_bytes, "{before:?}");
        let files: Vec<_> = (0..50).map(|_| fs::File::open("/dev/null").expect("opened")).collect();
        let after = OwnUsage::read().expect("readable");
        assert!(after.open_files >= files.len() && after.cpu_seconds >= before.cpu_seconds, "{after:?}");
        assert!(after.open_files_max.is_none_or(|most| most > after.open_files as u64), "{after:?}");
    }
}
