//! Gossip's state on disk. A dedicated thread writes the changes in the order in which they happened.
//!
//! - `DATA/gossip.json`: incarnation, Lamport times, living members, seeds; written whole, then renamed.
//! - the file of keys, when the cluster has changed them.
//! - events that handlers have not seen yet: the `sink` writes them to the handlers' journal.
//!
//! Guarantee: an event reaches the sink before a snapshot records it as received, so it is handled at least once
//! however the process ends. The sender of a user event gets its response when the sink has the event. A full queue (a
//! disk that hangs) drops new entries and counts them.

use super::keys;
use crate::api::membership::TimedEvent;
use regrow_gossip::Snapshot;
use regrow_gossip::wire::{Key, Keyring};
use regrow_sys::file;
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::thread::JoinHandle;

/// Entries waiting for the disk.
const WAITING: usize = 8_192;
/// Largest snapshot that is read: 65,536 members with the longest of names.
const SNAPSHOT_BYTES_MAX: u64 = 64 << 20;

/// Takes in happenings, on the disk's thread.
pub(super) type Sink = Box<dyn FnMut(&Arc<TimedEvent>) + Send>;

enum Entry {
    Event(Arc<TimedEvent>),
    Snapshot(Snapshot),
    Keys(Vec<String>),
    Barrier(Box<dyn FnOnce() + Send>),
}

/// The way to the disk. Dropping it ends the thread once all is written.
pub(super) struct Disk {
    entries: Option<SyncSender<Entry>>,
    thread: Option<JoinHandle<()>>,
    lost: u64,
}

impl Disk {
    pub(super) fn start(snapshot: PathBuf, keys: Option<PathBuf>, sink: Sink) -> std::io::Result<Disk> {
        let (sender, entries) = sync_channel(WAITING);
        let thread = std::thread::Builder::new()
            .name("gossip-disk".to_owned())
            .spawn(move || write_all(&entries, &snapshot, keys.as_deref(), sink))?;
        Ok(Disk { entries: Some(sender), thread: Some(thread), lost: 0 })
    }

    pub(super) fn event(&mut self, event: &Arc<TimedEvent>) {
        self.put(Entry::Event(event.clone()));
    }

    pub(super) fn snapshot(&mut self, snapshot: Snapshot) {
        self.put(Entry::Snapshot(snapshot));
    }

    pub(super) fn keys(&mut self, keys: Vec<String>) {
        self.put(Entry::Keys(keys));
    }

    /// Calls `then` when all that was handed in before is written. Where the disk is stuck that is now: nobody waits
    /// for a record that was left out.
    pub(super) fn when_written(&mut self, then: impl FnOnce() + Send + 'static) {
        self.put(Entry::Barrier(Box::new(then)));
    }

    fn put(&mut self, entry: Entry) {
        let Some(entries) = &self.entries else { return };
        if let Err(TrySendError::Full(entry) | TrySendError::Disconnected(entry)) = entries.try_send(entry) {
            if let Entry::Barrier(then) = entry {
                return then();
            }
            self.lost += 1;
            // Told at 1, 2, 4, 8 …: the disk is stuck, and the log may be on it.
            if self.lost.is_power_of_two() {
                tracing::error!("the disk is too slow for gossip: dropped {} records", self.lost);
            }
        }
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        self.entries = None;
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn write_all(entries: &Receiver<Entry>, snapshot: &Path, key_file: Option<&Path>, mut sink: Sink) {
    while let Ok(entry) = entries.recv() {
        let (what, written) = match entry {
            Entry::Event(event) => {
                sink(&event);
                continue;
            }
            Entry::Barrier(then) => {
                then();
                continue;
            }
            Entry::Snapshot(state) => (snapshot, write(snapshot, &state)),
            Entry::Keys(all) => match key_file {
                Some(file) => (file, keys::write(file, &all)),
                None => continue,
            },
        };
        if let Err(error) = written {
            tracing::error!("cannot write {}: {error}", what.display());
        }
    }
}

/// A snapshot as it is written.
#[derive(Serialize, Deserialize)]
struct Written {
    incarnation: u32,
    clocks: [u64; 3],
    alive: Vec<(String, SocketAddr)>,
    seeds: Vec<SocketAddr>,
    left: bool,
}

fn write(path: &Path, snapshot: &Snapshot) -> std::io::Result<()> {
    let Snapshot { incarnation, clocks, alive, seeds, left } = snapshot.clone();
    let bytes = serde_json::to_vec(&Written { incarnation, clocks, alive, seeds, left })?;
    file::replace(path, &bytes, file::PRIVATE)
}

/// Reads the snapshot of an earlier run; `None` if there is none, or it cannot be parsed.
pub(super) fn read(path: &Path) -> Option<Snapshot> {
    use std::io::Read;
    let mut bytes = Vec::new();
    File::open(path).ok()?.take(SNAPSHOT_BYTES_MAX).read_to_end(&mut bytes).ok()?;
    match serde_json::from_slice(&bytes) {
        Ok(Written { incarnation, clocks, alive, seeds, left }) => {
            Some(Snapshot { incarnation, clocks, alive, seeds, left })
        }
        Err(error) => {
            tracing::warn!("ignored {}, which cannot be parsed: {error}", path.display());
            None
        }
    }
}

/// A ring from keys in base64, primary first.
pub(super) fn keyring(keys: &[String]) -> Option<Keyring> {
    let mut keys = keys.iter().filter_map(|key| Key::from_base64(key).ok());
    let mut ring = Keyring::new(keys.next()?);
    for key in keys {
        // They come from a ring that held them all.
        let _ = ring.install(key);
    }
    Some(ring)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Shows that all that was handed in before the end is on disk after it, in order, and that damage is no state.
    #[test]
    fn the_end_waits_for_the_disk() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("gossip.json");
        let seen = Arc::new(std::sync::Mutex::new(0));
        let count = seen.clone();
        let mut disk =
            Disk::start(path.clone(), None, Box::new(move |_| *count.lock().expect("whole") += 1)).expect("starts");
        let event = regrow_gossip::Event::Left;
        for incarnation in 1..=50 {
            disk.event(&Arc::new(TimedEvent { at: std::time::SystemTime::UNIX_EPOCH, event: event.clone() }));
            disk.snapshot(Snapshot { incarnation, ..Snapshot::default() });
        }
        let (sender, written) = sync_channel(1);
        let count = seen.clone();
        disk.when_written(move || sender.send(*count.lock().expect("whole")).expect("somebody waits"));
        assert_eq!(written.recv(), Ok(50), "a barrier is behind what came before it");
        drop(disk);
        assert_eq!(*seen.lock().expect("whole"), 50);
        assert_eq!(read(&path).expect("written").incarnation, 50);
        std::fs::write(&path, b"{").expect("written");
        assert_eq!(read(&path), None);
        assert_eq!(read(&folder.path().join("none")), None);
    }
}
