//! What an app takes of a disk, and the means to stop it.

use crate::sandbox::Layer;
use crate::{proc, signal, walk};
use nix::sys::signal::Signal;
use regrow_control::doctor::resources::DiskUse;
use regrow_model::InstanceId;
use regrow_model::process::ProcessId;
use rustix::fs::{FileType, Stat};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::ops::ControlFlow;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The unit of `st_blocks`.
const BLOCK_BYTES: u64 = 512;

/// The places that one app writes to on this node. Its methods block.
#[derive(Clone, Debug, Default)]
pub struct AppFiles {
    /// The releases of its sandboxes, which write into their layers.
    pub releases: BTreeSet<PathBuf>,
    /// The paths of its data.
    pub data: BTreeSet<PathBuf>,
}

impl AppFiles {
    /// Its files on the same disk as `disk`, with those that its processes have deleted and still hold open.
    pub fn measure(&self, disk: &Path, processes: &SandboxedProcesses) -> io::Result<DiskUse> {
        let device = disk.metadata()?.dev();
        let layers = self.layers();
        let mut total = DiskUse::default();
        layers.iter().for_each(|layer| count_all_in(&mut total, &layer.tmp(), device));
        let deleted = processes.of(self).flat_map(deleted_files).filter(|stat| stat.st_dev == device);
        let deleted: BTreeMap<_, _> = deleted.map(|stat| (stat.st_ino, stat)).collect();
        deleted.values().for_each(|stat| count(&mut total, stat));
        total.temporary_bytes = total.bytes;
        let in_layers = layers.iter().flat_map(|layer| layer.homes().into_iter().chain([layer.files()]));
        in_layers.chain(self.data.iter().cloned()).for_each(|top| count_all_in(&mut total, &top, device));
        Ok(total)
    }

    /// Kills all processes in its sandboxes, also those of jobs and shells.
    pub fn kill(&self, processes: &SandboxedProcesses) {
        for process in processes.of(self) {
            let _ = signal::send(process, Signal::SIGKILL);
        }
    }

    /// Empties `/tmp` of its sandboxes. The folders stay, because they may be mounted.
    pub fn clear_temporary_files(&self) -> io::Result<()> {
        let folders = self.layers().into_iter().filter_map(|layer| fs::read_dir(layer.tmp()).ok());
        for entry in folders.flatten() {
            let entry = entry?;
            if entry.file_type()?.is_dir() { fs::remove_dir_all(entry.path()) } else { fs::remove_file(entry.path()) }?;
        }
        Ok(())
    }

    fn layers(&self) -> Vec<Layer> {
        self.releases.iter().map(|release| Layer::over(release)).collect()
    }
}

/// The processes of this node, by the device and the inode of their `/tmp`. Each release has its own.
#[derive(Debug)]
pub struct SandboxedProcesses(BTreeMap<(u64, u64), Vec<ProcessId>>);

impl SandboxedProcesses {
    /// Reads all processes. Blocks.
    pub fn read() -> io::Result<SandboxedProcesses> {
        let mut by_folder = BTreeMap::<_, Vec<_>>::new();
        for process in proc::all()? {
            if let Some(folder) = inode(format!("/proc/{}/root/tmp", process.id.pid).as_ref()) {
                by_folder.entry(folder).or_default().push(process.id);
            }
        }
        Ok(SandboxedProcesses(by_folder))
    }

    fn of(&self, app: &AppFiles) -> impl Iterator<Item = ProcessId> {
        let folders = app.layers().into_iter().filter_map(|layer| inode(&layer.tmp()));
        folders.filter_map(|folder| self.0.get(&folder)).flatten().copied()
    }
}

/// Kills an instance at once. Its end counts as a crash.
pub(crate) fn kill_instance(data: &Path, id: &InstanceId) {
    if let Some(process) = crate::fence::running(data, id) {
        let _ = signal::send_group(process, Signal::SIGKILL);
    }
}

fn count(total: &mut DiskUse, file: &Stat) {
    total.bytes += u64::try_from(file.st_blocks).unwrap_or(0) * BLOCK_BYTES;
    total.files += 1;
}

fn count_all_in(total: &mut DiskUse, top: &Path, device: u64) {
    let Some(stat) = rustix::fs::stat(top).ok().filter(|stat| stat.st_dev == device) else { return };
    count(total, &stat);
    // An app can make a folder unreadable for an agent that is not root. The rest still counts.
    let _ = walk::below(top, |entry| {
        count(total, &entry.stat);
        Ok(ControlFlow::Continue(()))
    });
}

fn deleted_files(process: ProcessId) -> impl Iterator<Item = Stat> {
    let descriptors = fs::read_dir(format!("/proc/{}/fd", process.pid)).into_iter().flatten().flatten();
    let files = descriptors.filter_map(|descriptor| rustix::fs::stat(descriptor.path()).ok());
    files.filter(|stat| stat.st_nlink == 0 && FileType::from_raw_mode(stat.st_mode) == FileType::RegularFile)
}

fn inode(folder: &Path) -> Option<(u64, u64)> {
    folder.symlink_metadata().ok().map(|found| (found.dev(), found.ino()))
}
