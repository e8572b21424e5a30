//! A week of this node's traffic on disk: `DATA/traffic/ROUTE`.
//!
//! A file is a ring with a slot for each minute of a week, so it has at most 158 KiB. A slot has four numbers of 32 bits, little-endian:
//! the minute since the Unix epoch, requests, errors, and the sum of their milliseconds. Nothing is synced: a power cut loses the last minute.

use crate::decide::history::{HISTORY_MINUTES, History, HistoryRequest, MINUTE_MS};
use crate::decide::traffic::Counts;
use regrow_model::{Name, Time};
use regrow_sys::file::if_exists;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

const SLOT_BYTES: usize = 16;

/// Its methods block.
#[derive(Clone)]
pub(crate) struct HistoryFiles(PathBuf);

struct Slot {
    minute: u64,
    counts: Counts,
}

impl HistoryFiles {
    pub(crate) fn of(data: &Path) -> HistoryFiles {
        HistoryFiles(data.join("traffic"))
    }

    pub(crate) fn add(&self, route: &Name, mut counts: Counts, now: Time) -> io::Result<()> {
        fs::create_dir_all(&self.0)?;
        let file = File::options().read(true).write(true).create(true).truncate(false).open(self.path(route))?;
        let minute = now.0 / MINUTE_MS;
        let offset = minute % HISTORY_MINUTES * SLOT_BYTES as u64;
        // Behind the end of the file, the slot stays empty.
        let mut bytes = [0; SLOT_BYTES];
        file.read_at(&mut bytes, offset)?;
        let before = Slot::decode(&bytes);
        if before.minute == minute {
            counts += before.counts;
        }
        file.write_all_at(&Slot { minute, counts }.encode(), offset)
    }

    pub(crate) fn read(&self, request: &HistoryRequest) -> io::Result<History> {
        let mut history = History::empty(request.window);
        for route in &request.routes {
            let bytes = if_exists(fs::read(self.path(route)))?.unwrap_or_default();
            for Slot { minute, counts } in bytes.as_chunks().0.iter().map(Slot::decode) {
                history.count(request.window, minute, counts);
            }
        }
        Ok(history)
    }

    /// Removes the files of the routes that have had no request for a week.
    pub(crate) fn remove_unused(&self) -> io::Result<()> {
        let week = Duration::from_millis(HISTORY_MINUTES * MINUTE_MS);
        for entry in if_exists(fs::read_dir(&self.0))?.into_iter().flatten() {
            let entry = entry?;
            if entry.metadata()?.modified()?.elapsed().is_ok_and(|age| age > week) {
                fs::remove_file(entry.path())?;
            }
        }
        Ok(())
    }

    fn path(&self, route: &Name) -> PathBuf {
        self.0.join(route.as_str())
    }
}

impl Slot {
    fn decode(bytes: &[u8; SLOT_BYTES]) -> Slot {
        let (numbers, _) = bytes.as_chunks();
        let [minute, requests, errors, response_ms] = std::array::from_fn(|at| u32::from_le_bytes(numbers[at]).into());
        Slot { minute, counts: Counts { requests, errors, response_ms } }
    }

    fn encode(&self) -> Vec<u8> {
        let numbers = [self.minute, self.counts.requests, self.counts.errors, self.counts.response_ms];
        numbers.into_iter().flat_map(|number| u32::try_from(number).unwrap_or(u32::MAX).to_le_bytes()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::history::Window;
    use std::time::SystemTime;

    /// A multiple of an hour, in 2027.
    const START_MINUTE: u64 = 30_000_000;
    const ONE: Counts = Counts { requests: 1, errors: 0, response_ms: 7 };

    fn at(minute: u64) -> Time {
        Time((START_MINUTE + minute) * MINUTE_MS)
    }

    fn requests(files: &HistoryFiles, routes: &[&Name], window: Window) -> Vec<u64> {
        let request = HistoryRequest { routes: routes.iter().copied().cloned().collect(), window };
        files.read(&request).expect("read").steps.iter().map(|counts| counts.requests).collect()
    }

    #[test]
    fn minutes_add_up_in_their_steps_over_all_routes() {
        let data = tempfile::tempdir().expect("a folder");
        let [web, api, quiet] = ["web", "api", "quiet"].map(|name| Name::new(name).expect("a name"));
        for (route, minute) in [(&web, 0), (&web, 0), (&api, 59), (&web, 120)] {
            // As after a restart, nothing is in memory.
            HistoryFiles::of(data.path()).add(route, ONE, at(minute)).expect("written");
        }
        let files = HistoryFiles::of(data.path());
        assert_eq!(requests(&files, &[&web, &api, &quiet], Window::until(at(130), 60, 3)), [3, 0, 1]);
        assert_eq!(requests(&files, &[&web], Window::until(at(130), 60, 2)), [0, 1]);
    }

    #[test]
    fn a_file_holds_one_week_and_is_removed_after_another() {
        let data = tempfile::tempdir().expect("a folder");
        let files = HistoryFiles::of(data.path());
        let web = Name::new("web").expect("a name");
        let last = HISTORY_MINUTES + 59;
        (0..=last).for_each(|minute| files.add(&web, ONE, at(minute)).expect("written"));
        assert_eq!(requests(&files, &[&web], Window::until(at(last), 60, 169)), [&[0][..], &[60; 168]].concat());
        assert_eq!(files.path(&web).metadata().expect("a file").len(), 161_280);

        files.remove_unused().expect("cleaned");
        let file = File::open(files.path(&web)).expect("it is in use");
        file.set_modified(SystemTime::now() - Duration::from_secs(8 * 86_400)).expect("a time");
        files.remove_unused().expect("cleaned");
        assert!(!files.path(&web).exists());
    }
}
