//! Open files, disk and memory. Source: proc(5), statvfs(3).

use super::blocking_in_time;
use crate::OwnUsage;
use regrow_control::doctor::resources::{Capacity, Disk, OpenFiles};
use regrow_control::doctor::{Reading, Unreadable};
use rustix::fs::{StatVfsMountFlags, statvfs};
use std::fs;
use std::path::{Path, PathBuf};

/// The open files of this process and of the machine.
pub fn open_files() -> Reading<OpenFiles> {
    let usage = OwnUsage::read().map_err(Unreadable::failed)?;
    let total = usage.open_files_max.unwrap_or(u64::MAX);
    let agent = Capacity { free: total.saturating_sub(usage.open_files as u64), total };
    Ok(OpenFiles { pid: std::process::id(), agent, system: system_files() })
}

/// The file system of a folder.
pub async fn disk(folder: PathBuf) -> Reading<Disk> {
    blocking_in_time(move || read_disk(&folder)).await
}

/// The same without a time limit. Blocks.
pub fn read_disk(path: &Path) -> std::io::Result<Disk> {
    let stat = statvfs(path)?;
    let bytes = |blocks: u64| blocks.saturating_mul(stat.f_frsize);
    Ok(Disk {
        bytes: Capacity { free: bytes(stat.f_bavail), total: bytes(stat.f_blocks) },
        inodes: Capacity { free: stat.f_favail, total: stat.f_files },
        is_read_only: stat.f_flag.contains(StatVfsMountFlags::RDONLY),
    })
}

/// The machine's memory, in bytes.
pub fn memory() -> Reading<Capacity> {
    let text = fs::read_to_string("/proc/meminfo").map_err(|error| Unreadable::failed(error).at("/proc/meminfo"))?;
    let bytes = |field: &str| {
        let value = text.lines().find_map(|line| line.strip_prefix(field)?.split_whitespace().nth(1));
        let kib = value.and_then(|value| value.parse::<u64>().ok());
        kib.map(|kib| kib << 10).ok_or_else(|| Unreadable::NoField { file: "/proc/meminfo", field: field.to_owned() })
    };
    Ok(Capacity { free: bytes("MemAvailable")?, total: bytes("MemTotal")? })
}

/// The memory and processors that instances can use on this machine.
pub fn capacity() -> Option<regrow_model::Resources> {
    // Not `available_parallelism`: it follows the affinity and the quota of the agent, which instances need not share.
    let processors =
        fs::read_to_string("/proc/stat").ok()?.lines().filter(|line| line.starts_with("cpu")).skip(1).count();
    Some(regrow_model::Resources { memory_mib: memory().ok()?.total >> 20, millicpus: processors as u64 * 1_000 })
}

fn system_files() -> Option<Capacity> {
    let text = fs::read_to_string("/proc/sys/fs/file-nr").ok()?;
    let numbers: Vec<u64> = text.split_whitespace().map_while(|number| number.parse().ok()).collect();
    let [used, _, total] = numbers[..] else { return None };
    Some(Capacity { free: total.saturating_sub(used), total })
}
