//! A week of this node's traffic on disk.
//!
//! A file is a ring with a slot for each minute of a week. A slot has numbers of 32 bits, little-endian, and begins with its minute
//! since the Unix epoch. Nothing is synced: a power cut loses the last minute.
//!
//! | file | further numbers | most bytes |
//! |---|---|---|
//! | `DATA/traffic/ROUTE` | requests, errors, and the sum of their milliseconds | 158 KiB |
//! | `DATA/latency/ROUTE` | the responses of each step of `decide::latency` | 3.5 MiB |

use crate::decide::history::{HISTORY_MINUTES, History, HistoryRequest, MINUTE_MS, Window};
use crate::decide::latency::{self, Latencies};
use crate::decide::traffic::Counts;
use regrow_model::{Name, Time};
use regrow_sys::file::if_exists;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

const NUMBER_BYTES: usize = 4;

/// Its methods block.
#[derive(Clone)]
pub(crate) struct HistoryFiles {
    counts: Rings<3>,
    latencies: Rings<{ latency::STEPS }>,
}

/// A folder with a ring for each route, whose slots have `N` numbers behind their minute.
#[derive(Clone)]
struct Rings<const N: usize>(PathBuf);

impl HistoryFiles {
    pub(crate) fn of(data: &Path) -> HistoryFiles {
        HistoryFiles { counts: Rings(data.join("traffic")), latencies: Rings(data.join("latency")) }
    }

    pub(crate) fn add(&self, route: &Name, counts: &Counts, now: Time) -> io::Result<()> {
        let minute = now.0 / MINUTE_MS;
        self.counts.add(route, minute, [counts.requests, counts.errors, counts.response_ms])?;
        if counts.latencies.count() == 0 {
            return Ok(());
        }
        self.latencies.add(route, minute, latency::steps().map(|ms| counts.latencies.0.get(&ms).copied().unwrap_or(0)))
    }

    pub(crate) fn read(&self, HistoryRequest { routes, window }: &HistoryRequest) -> io::Result<History> {
        let mut history = History::empty(*window);
        for route in routes {
            for (minute, [requests, errors, response_ms]) in self.counts.read(route, *window)? {
                history.count(*window, minute, &Counts { requests, errors, response_ms, ..Counts::default() });
            }
            for (minute, numbers) in self.latencies.read(route, *window)? {
                let latencies = Latencies(latency::steps().zip(numbers).filter(|(_, count)| *count > 0).collect());
                history.count(*window, minute, &Counts { latencies, ..Counts::default() });
            }
        }
        Ok(history)
    }

    /// Removes the files of the routes that have had no request for a week.
    pub(crate) fn remove_unused(&self) -> io::Result<()> {
        let week = Duration::from_millis(HISTORY_MINUTES * MINUTE_MS);
        for folder in [&self.counts.0, &self.latencies.0] {
            for entry in if_exists(fs::read_dir(folder))?.into_iter().flatten() {
                let entry = entry?;
                if entry.metadata()?.modified()?.elapsed().is_ok_and(|age| age > week) {
                    fs::remove_file(entry.path())?;
                }
            }
        }
        Ok(())
    }
}

impl<const N: usize> Rings<N> {
    const SLOT_BYTES: usize = (1 + N) * NUMBER_BYTES;

    fn add(&self, route: &Name, minute: u64, added: impl IntoIterator<Item = u64>) -> io::Result<()> {
        fs::create_dir_all(&self.0)?;
        let file = File::options().read(true).write(true).create(true).truncate(false).open(self.path(route))?;
        let offset = minute % HISTORY_MINUTES * Self::SLOT_BYTES as u64;
        // Behind the end of the file, the slot stays empty.
        let mut slot = vec![0; Self::SLOT_BYTES];
        file.read_at(&mut slot, offset)?;
        let before = if number(&slot, 0) == minute { Self::numbers(&slot) } else { [0; N] };
        let sums = before.into_iter().zip(added).map(|(before, added)| before + added);
        let encode = |number: u64| u32::try_from(number).unwrap_or(u32::MAX).to_le_bytes();
        file.write_all_at(&Vec::from_iter([minute].into_iter().chain(sums).flat_map(encode)), offset)
    }

    /// The slots within a window, each with its minute.
    fn read(&self, route: &Name, window: Window) -> io::Result<Vec<(u64, [u64; N])>> {
        let bytes = if_exists(fs::read(self.path(route)))?.unwrap_or_default();
        let slots = bytes
            .chunks(Self::SLOT_BYTES)
            .filter(|slot| slot.len() == Self::SLOT_BYTES && window.step_of(number(slot, 0)).is_some());
        Ok(slots.map(|slot| (number(slot, 0), Self::numbers(slot))).collect())
    }

    fn numbers(slot: &[u8]) -> [u64; N] {
        std::array::from_fn(|index| number(slot, 1 + index))
    }

    fn path(&self, route: &Name) -> PathBuf {
        self.0.join(route.as_str())
    }
}

fn number(slot: &[u8], index: usize) -> u64 {
    u32::from_le_bytes(slot.as_chunks().0[index]).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::history::Window;
    use std::time::SystemTime;

    /// A multiple of an hour, in 2027.
    const START_MINUTE: u64 = 30_000_000;

    fn one() -> Counts {
        Counts { requests: 1, errors: 0, response_ms: 7, latencies: Latencies([(7, 1)].into()) }
    }

    fn at(minute: u64) -> Time {
        Time((START_MINUTE + minute) * MINUTE_MS)
    }

    fn requests(files: &HistoryFiles, routes: &[&Name], window: Window) -> Vec<u64> {
        let request = HistoryRequest { routes: routes.iter().copied().cloned().collect(), window };
        let steps = files.read(&request).expect("read").steps;
        steps.iter().for_each(|counts| assert_eq!(counts.latencies.sum_ms(), counts.response_ms));
        steps.iter().map(|counts| counts.requests).collect()
    }

    #[test]
    fn minutes_add_up_in_their_steps_over_all_routes() {
        let data = tempfile::tempdir().expect("a folder");
        let [web, api, quiet] = ["web", "api", "quiet"].map(|name| Name::new(name).expect("a name"));
        for (route, minute) in [(&web, 0), (&web, 0), (&api, 59), (&web, 120)] {
            // As after a restart, nothing is in memory.
            HistoryFiles::of(data.path()).add(route, &one(), at(minute)).expect("written");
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
        (0..=last).for_each(|minute| files.add(&web, &one(), at(minute)).expect("written"));
        assert_eq!(requests(&files, &[&web], Window::until(at(last), 60, 169)), [&[0][..], &[60; 168]].concat());
        assert_eq!(files.counts.path(&web).metadata().expect("a file").len(), 161_280);

        files.remove_unused().expect("cleaned");
        let file = File::open(files.counts.path(&web)).expect("it is in use");
        file.set_modified(SystemTime::now() - Duration::from_secs(8 * 86_400)).expect("a time");
        files.remove_unused().expect("cleaned");
        assert!(!files.counts.path(&web).exists());
    }
}
