//! Open files, disk and memory.

use super::finding::{Finding, Reading};
use regrow_text::size;

/// A lower limit of open files is enough only for a small node.
const OPEN_FILES_ADVISED: u64 = 8_192;
/// With less room the next log files or the store's next snapshot may not fit.
const DISK_BYTES_MIN: u64 = 256 << 20;
/// A database can write so much within minutes.
const DATA_DISK_BYTES_MIN: u64 = 1 << 30;
/// With fewer inodes a few new instances can use up the rest.
const INODES_MIN: u64 = 1_000;
/// With less memory the kernel soon kills a process.
const MEMORY_BYTES_MIN: u64 = 64 << 20;

/// How much of a resource is left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Capacity {
    /// What can still be used.
    pub free: u64,
    /// The size or limit.
    pub total: u64,
}

/// File descriptors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenFiles {
    /// The agent's process id.
    pub pid: u32,
    /// Those of the agent.
    pub agent: Capacity,
    /// Those of the machine, if the kernel shows them.
    pub system: Option<Capacity>,
}

/// The file system of the data folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Disk {
    /// Its room.
    pub bytes: Capacity,
    /// The total is 0 where inodes are not limited.
    pub inodes: Capacity,
    /// Nothing can be written, as after a disk error.
    pub is_read_only: bool,
}

/// The room that some files take.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskUse {
    /// Their blocks, in bytes.
    pub bytes: u64,
    /// Their inodes.
    pub files: u64,
    /// The part of `bytes` that is in `/tmp`, or deleted.
    pub temporary_bytes: u64,
}

impl Capacity {
    fn is_low(self) -> bool {
        self.free < self.total / 10
    }

    fn used(self) -> u64 {
        self.total.saturating_sub(self.free)
    }
}

/// Judges the open files.
pub fn open_files(files: Reading<OpenFiles>) -> Finding {
    let OpenFiles { pid, agent, system } = match files {
        Ok(files) => files,
        Err(why) => return Finding::unreadable("open files", why),
    };
    if let Some(system) = system.filter(|system| system.is_low()) {
        return Finding::problem(format!("the machine has {} of at most {} files open", system.used(), system.total))
            .with_fix(format!("sysctl -w fs.file-max={}", system.total.saturating_mul(2)));
    }
    let text = format!("the agent has {} of at most {} files open", agent.used(), agent.total);
    let limit = agent.total.max(OPEN_FILES_ADVISED).saturating_mul(2);
    let fix = format!("prlimit --pid {pid} --nofile={limit}, and set LimitNOFILE with: systemctl edit regrow");
    if agent.is_low() {
        Finding::problem(text).with_fix(fix)
    } else if agent.total < OPEN_FILES_ADVISED {
        Finding::note(format!("{text}: the limit is low")).with_fix(fix)
    } else {
        Finding::ok(text)
    }
}

/// Judges the disk of the data folder.
pub fn disk(folder: &str, disk: Reading<Disk>) -> Finding {
    let Disk { bytes, inodes, is_read_only } = match disk {
        Ok(disk) => disk,
        Err(why) => return Finding::unreadable(&format!("the disk of {folder}"), why),
    };
    let mount = format!("$(stat -c %m '{folder}')");
    let text = format!("{} of {} are free in {folder}", size(bytes.free), size(bytes.total));
    let fix = |flag| format!("enlarge the disk, or remove what fills it: du -x {flag} -d 3 {mount} | sort -h | tail");
    if is_read_only {
        Finding::problem(format!("{folder} is on a read-only file system"))
            .with_fix(format!("look for disk errors with dmesg, then: mount -o remount,rw {mount}"))
    } else if bytes.free < DISK_BYTES_MIN {
        Finding::problem(format!("only {text}")).with_fix(fix("-h"))
    } else if inodes.total > 0 && inodes.free < INODES_MIN {
        Finding::problem(format!("only {} inodes are free in {folder}", inodes.free)).with_fix(fix("--inodes"))
    } else if bytes.is_low() {
        Finding::note(format!("only {text}")).with_fix(fix("-h"))
    } else {
        Finding::ok(text)
    }
}

/// Why instances cannot start on a disk, if they cannot. `was_full`: it then needs twice the room, so that it does not flap.
pub fn disk_problem(disk: Disk, was_full: bool) -> Option<&'static str> {
    let Disk { bytes, inodes, is_read_only } = disk;
    let is_short = |it: Capacity, min: u64| it.free < min.min(it.total / 50) * if was_full { 2 } else { 1 };
    if is_read_only {
        Some("its data folder is on a read-only file system, so it gets no new instances")
    } else if is_short(bytes, DISK_BYTES_MIN / 8) || is_short(inodes, INODES_MIN / 8) {
        Some("the disk of its data folder is full, so it gets no new instances")
    } else {
        None
    }
}

/// The problem of a disk with the data of instances. It comes before writes fail, because a database cannot move away.
/// `was_short`: the disk then needs twice the room.
pub fn data_disk_problem(disk: Disk, was_short: bool) -> Option<&'static str> {
    let factor = if was_short { 2 } else { 1 };
    let is_short = |capacity: Capacity, min: u64| capacity.free < min.min(capacity.total / 20) * factor;
    if disk.is_read_only {
        Some("is read-only")
    } else if is_short(disk.bytes, DATA_DISK_BYTES_MIN) || is_short(disk.inodes, INODES_MIN) {
        Some("is full, or nearly full")
    } else {
        None
    }
}

/// Judges the machine's memory.
pub fn memory(bytes: Reading<Capacity>) -> Finding {
    let bytes = match bytes {
        Ok(bytes) => bytes,
        Err(why) => return Finding::unreadable("memory", why),
    };
    let text = format!("{} of {} of memory are available", size(bytes.free), size(bytes.total));
    let fix = "add memory, or stop what uses most: ps -eo pid,rss,comm --sort=-rss | head";
    if bytes.free < MEMORY_BYTES_MIN {
        Finding::problem(format!("only {text}")).with_fix(fix)
    } else if bytes.is_low() {
        Finding::note(format!("only {text}")).with_fix(fix)
    } else {
        Finding::ok(text)
    }
}
