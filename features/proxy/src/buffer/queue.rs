//! Bytes that wait in a file without a name, within the limits of the disk.

use bytes::Bytes;
use rustix::fs::{Mode, OFlags};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::task::spawn_blocking;

/// Most bytes of one queue, and of all together.
const QUEUE_BYTES_MAX: u64 = 1 << 30;
const TOTAL_BYTES_MAX: u64 = 4 << 30;
/// The disk keeps so much free for apps and the store, or a tenth of its size if that is less.
const RESERVE_BYTES: u64 = 2 << 30;
const READ_BYTES_MAX: u64 = 64 << 10;

/// The folder of all queues.
pub(super) struct Disk {
    folder: PathBuf,
    used_bytes: AtomicU64,
}

/// First in, first out. Its file exists only while it is not empty.
pub(super) struct Queue {
    disk: Arc<Disk>,
    file: Option<Arc<File>>,
    written: u64,
    read: u64,
}

impl Disk {
    pub(super) fn at(folder: PathBuf) -> Arc<Disk> {
        Arc::new(Disk { folder, used_bytes: AtomicU64::new(0) })
    }

    /// Blocks. The kernel removes the file when it is closed, also after a crash.
    fn create_file(&self) -> io::Result<File> {
        let flags = OFlags::TMPFILE | OFlags::RDWR | OFlags::CLOEXEC;
        Ok(rustix::fs::open(&self.folder, flags, Mode::RUSR | Mode::WUSR)?.into())
    }

    /// Blocks.
    fn check_room(&self) -> io::Result<()> {
        let space = regrow_node::doctor::read_disk(&self.folder)?.bytes;
        let has_room = space.free > RESERVE_BYTES.min(space.total / 10);
        if has_room && self.used_bytes.load(Ordering::Relaxed) < TOTAL_BYTES_MAX {
            Ok(())
        } else {
            Err(io::ErrorKind::StorageFull.into())
        }
    }
}

impl Queue {
    pub(super) fn new(disk: Arc<Disk>) -> Queue {
        Queue { disk, file: None, written: 0, read: 0 }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.read == self.written
    }

    /// After an error the queue is unchanged.
    pub(super) async fn push(&mut self, data: Bytes) -> io::Result<()> {
        let length = data.len() as u64;
        if self.written + length > QUEUE_BYTES_MAX {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        let disk = self.disk.clone();
        let open = self.file.clone();
        let offset = self.written;
        let write = move || {
            disk.check_room()?;
            let file = match open {
                Some(file) => file,
                None => Arc::new(disk.create_file()?),
            };
            file.write_all_at(&data, offset).map(|()| file)
        };
        self.file = Some(spawn_blocking(write).await??);
        self.written += length;
        self.disk.used_bytes.fetch_add(length, Ordering::Relaxed);
        Ok(())
    }

    /// The queue must not be empty.
    pub(super) async fn pop(&mut self) -> io::Result<Bytes> {
        let file = self.file.clone().expect("a queue with bytes has a file");
        let offset = self.read;
        let length = (self.written - offset).min(READ_BYTES_MAX);
        let read = move || {
            let mut data = vec![0; length as usize];
            file.read_exact_at(&mut data, offset).map(|()| Bytes::from(data))
        };
        let data = spawn_blocking(read).await??;
        self.read += length;
        if self.is_empty() {
            self.clear();
        }
        Ok(data)
    }

    fn clear(&mut self) {
        self.disk.used_bytes.fetch_sub(self.written, Ordering::Relaxed);
        self.file = None;
        self.written = 0;
        self.read = 0;
    }
}

impl Drop for Queue {
    fn drop(&mut self) {
        self.clear();
    }
}
