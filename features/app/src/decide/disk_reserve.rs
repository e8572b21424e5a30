//! Keeps the last part of a node's disk for the store and the other apps.
//!
//! Measuring walks all files of all apps, so it begins only when the disk is nearly full, and is repeated only when more room is
//! lost. The app that has grown most since the last measurement outside the reserve is stopped.

use regrow_control::doctor::resources::{Disk, DiskUse};
use regrow_model::{Name, Time};
use std::collections::BTreeMap;
use std::time::Duration;

/// The reserve is a tenth of a small disk.
const RESERVE_BYTES_MAX: u64 = 512 << 20;
/// Apps are measured when less than so many reserves are free.
const WATCHED_RESERVES: u64 = 4;
/// A fast disk, or the page cache, takes so much.
const WRITTEN_BYTES_PER_MS: u64 = 2 << 20;
const PAUSE_MIN: Duration = Duration::from_millis(10);
pub(crate) const PAUSE_MAX: Duration = Duration::from_secs(5);
/// A stopped app waits so long even if there is room again, because it may fill the disk at once.
const BARRED_MIN: Duration = Duration::from_secs(60);
/// A stop stays a problem of its node for so long, so that an app which is stopped again and again is one incident.
const REPORTED_MIN: Duration = Duration::from_secs(600);

/// The state of one disk.
#[derive(Default)]
pub(crate) struct Reserve {
    /// The sizes that growth counts from.
    base: Option<BTreeMap<Name, u64>>,
    /// The room at the last measurement.
    measured_at: u64,
    stopped: BTreeMap<Name, StoppedApp>,
}

struct StoppedApp {
    at: Time,
    used: DiskUse,
    is_barred: bool,
}

impl Reserve {
    /// Takes in a reading. Returns whether the apps must be measured now.
    pub(crate) fn observe(&mut self, disk: Disk, now: Time) -> bool {
        let (room, reserve) = (room(disk), reserve(disk));
        for app in self.stopped.values_mut() {
            app.is_barred &= room < reserve + reserve / 2 || now < app.at.after(BARRED_MIN);
        }
        self.stopped.retain(|_, app| app.is_barred || now < app.at.after(REPORTED_MIN));
        if room >= WATCHED_RESERVES * reserve {
            self.base = None;
            return false;
        }
        self.measured_at = self.measured_at.max(room);
        self.base.is_none() || room <= self.next_measurement(reserve) && room < self.measured_at
    }

    /// Takes in the sizes of the apps, which were measured after a reading. Returns the app to stop.
    pub(crate) fn measured(&mut self, disk: Disk, apps: &BTreeMap<Name, DiskUse>, now: Time) -> Option<Name> {
        let (room, reserve) = (room(disk), reserve(disk));
        let sizes: BTreeMap<Name, u64> = apps.iter().map(|(name, used)| (name.clone(), weight(disk, *used))).collect();
        self.measured_at = room;
        if room >= reserve {
            self.base = Some(sizes);
            return None;
        }
        // Without an earlier size, as after a restart of the agent, only temporary files are known to be new.
        let base = self.base.get_or_insert_default();
        for (name, size) in &sizes {
            base.entry(name.clone()).or_insert(size - apps[name].temporary_bytes);
        }
        let growth = sizes.iter().map(|(name, size)| (size.saturating_sub(base[name]), name));
        let (_, name) = growth.max().filter(|(bytes, _)| *bytes >= reserve / 4)?;
        base.remove(name);
        self.stopped.insert(name.clone(), StoppedApp { at: now, used: apps[name], is_barred: true });
        Some(name.clone())
    }

    /// The time until the next reading, in which no writer can get far beyond the next measurement.
    pub(crate) fn pause(&self, disk: Disk) -> Duration {
        let reserve = reserve(disk);
        let next = if self.base.is_some() { reserve } else { WATCHED_RESERVES * reserve };
        let lead = room(disk).saturating_sub(next).max(reserve / 4);
        Duration::from_millis(lead / WRITTEN_BYTES_PER_MS).clamp(PAUSE_MIN, PAUSE_MAX)
    }

    /// The apps that must not start, each with the reason.
    pub(crate) fn barred(&self) -> impl Iterator<Item = (&Name, String)> {
        let barred = self.stopped.iter().filter(|(_, app)| app.is_barred);
        barred.map(|(name, app)| (name, format!("{}; it starts again when the disk has room", app.describe(name))))
    }

    /// The node's problem, for people.
    pub(crate) fn problem(&self) -> Option<String> {
        let sentences = Vec::from_iter(self.stopped.iter().map(|(name, app)| app.describe(name)));
        (!sentences.is_empty()).then(|| sentences.join("; "))
    }

    fn next_measurement(&self, reserve: u64) -> u64 {
        if self.measured_at > reserve {
            self.measured_at.saturating_sub(reserve).max(reserve - 1)
        } else {
            self.measured_at.saturating_sub(reserve / 16)
        }
    }
}

impl StoppedApp {
    fn describe(&self, name: &Name) -> String {
        let DiskUse { bytes, files, .. } = self.used;
        format!("{name} was stopped because it fills the disk, with {} in {files} files", regrow_text::size(bytes))
    }
}

fn reserve(disk: Disk) -> u64 {
    (disk.bytes.total / 10).clamp(1, RESERVE_BYTES_MAX)
}

/// The free bytes, or the share of the disk whose inodes are free, if that is less.
fn room(disk: Disk) -> u64 {
    bytes_per_inode(disk).map_or(disk.bytes.free, |bytes| disk.bytes.free.min(disk.inodes.free * bytes))
}

/// The room that some files take from the disk.
fn weight(disk: Disk, used: DiskUse) -> u64 {
    used.bytes.max(used.files * bytes_per_inode(disk).unwrap_or(0))
}

/// `None`: the disk has inodes enough for any number of files.
fn bytes_per_inode(disk: Disk) -> Option<u64> {
    const BLOCK_BYTES: u64 = 4_096;
    disk.bytes.total.checked_div(disk.inodes.total).filter(|bytes| *bytes > BLOCK_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;
    use regrow_control::doctor::resources::Capacity;
    use regrow_scheduler::world::name;

    const MIB: u64 = 1 << 20;

    /// A disk of 1,000 MiB and 64,000 inodes, with a reserve of 100 MiB.
    #[derive(Default)]
    struct Node {
        reserve: Reserve,
        apps: BTreeMap<Name, DiskUse>,
        other_mib: u64,
        now: Time,
        measurements: usize,
    }

    impl Node {
        fn disk(&self) -> Disk {
            let bytes: u64 = self.apps.values().map(|used| used.bytes).sum();
            let files: u64 = self.apps.values().map(|used| used.files).sum();
            Disk {
                bytes: Capacity { free: (1_000 - self.other_mib) * MIB - bytes, total: 1_000 * MIB },
                inodes: Capacity { free: 64_000 - files, total: 64_000 },
                is_read_only: false,
            }
        }

        fn write(&mut self, app: &str, mib: u64, files: u64) -> Option<Name> {
            let used = self.apps.entry(name(app)).or_default();
            used.bytes += mib * MIB;
            used.files += files;
            self.look()
        }

        fn look(&mut self) -> Option<Name> {
            self.now = self.now.after(Duration::from_secs(1));
            self.reserve.observe(self.disk(), self.now).then_some(())?;
            self.measurements += 1;
            self.reserve.measured(self.disk(), &self.apps, self.now)
        }
    }

    #[test]
    fn the_app_that_grows_is_stopped_and_not_the_largest() {
        for (mib, files) in [(1, 0), (40, 0), (0, 100)] {
            let mut node = Node::default();
            assert_eq!(node.write("shop", 500, 10), None);
            let stopped = (0..1_000).find_map(|_| node.write("leak", mib, files));
            assert_eq!(stopped, Some(name("leak")));
            assert!(room(node.disk()) > 50 * MIB && node.measurements < 12, "{}", node.measurements);
        }
    }

    #[test]
    fn on_a_disk_that_is_full_already_temporary_files_count() {
        let mut node = Node::default();
        node.apps.insert(name("leak"), DiskUse { bytes: 300 * MIB, files: 1, temporary_bytes: 300 * MIB });
        assert_eq!(node.write("shop", 700, 10), Some(name("leak")));
    }

    #[test]
    fn no_app_is_stopped_for_what_others_write() {
        let mut node = Node::default();
        node.write("shop", 500, 10);
        for _ in 0..49 {
            node.other_mib += 10;
            assert_eq!(node.write("shop", 0, 1), None);
        }
    }

    #[test]
    fn an_app_starts_again_when_there_is_room_and_stays_a_problem_for_a_while() {
        let mut node = Node::default();
        (0..100).find_map(|_| node.write("leak", 10, 0)).expect("stopped");
        let problem = node.reserve.problem().expect("a problem");
        assert!(problem.starts_with("leak was stopped because it fills the disk, with 9"), "{problem}");
        (0..100).for_each(|_| _ = node.look());
        assert_eq!(node.reserve.barred().count(), 1);
        node.apps.clear();
        node.look();
        assert_eq!((node.reserve.barred().count(), node.reserve.problem()), (0, Some(problem)));
        (0..500).for_each(|_| _ = node.look());
        assert_eq!(node.reserve.problem(), None);
    }
}
