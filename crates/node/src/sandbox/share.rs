//! The most that one app may take of a node.

use regrow_model::sandbox::Sandbox;
use regrow_model::spec::Limits;
use rustix::process::{Resource, getrlimit};
use std::fs;

/// On a busy CPU, a build gets a tenth of the time of an app. With less, the fix for a busy loop would never be built.
pub(crate) const BUILD_CPU_WEIGHT: u32 = 10;
/// The same on a node without control groups.
pub(super) const BUILD_NICENESS: i32 = 10;

const OPEN_FILES: u64 = 65_536;
/// A quarter of the memory stays for the others, but no more than this.
const RESERVED_BYTES_MAX: u64 = 2 << 30;
/// The kernel's default of `pid_max`.
const NODE_PROCESSES_DEFAULT: u64 = 32_768;

/// The name of the app's control group. No instance's group has a dot in its name.
pub(crate) fn cgroup_name(sandbox: &Sandbox) -> String {
    let kind = if sandbox.build.is_some() { "build" } else { "app" };
    format!("{kind}.{}", sandbox.app.name)
}

/// The memory of a build: half of the node's, or as much as its spec asks for within an app's share.
pub fn build_memory_bytes(asked_mib: Option<u64>) -> u64 {
    let half = || crate::proc::memory().ok().map(|(total, _)| total / 2);
    let wanted = asked_mib.map(|mib| mib.saturating_mul(1 << 20)).or_else(half);
    wanted.into_iter().chain(memory_bytes()).min().unwrap_or(u64::MAX)
}

/// `None`: the size of the node's memory is unknown.
pub(crate) fn memory_bytes() -> Option<u64> {
    let (total, _) = crate::proc::memory().ok().filter(|(total, _)| *total > 0)?;
    Some(total - (total / 4).min(RESERVED_BYTES_MAX))
}

/// A quarter of the processes and threads that the kernel allows.
pub(crate) fn processes() -> u64 {
    let read = |name| fs::read_to_string(format!("/proc/sys/kernel/{name}")).ok()?.trim().parse().ok();
    ["threads-max", "pid_max"].into_iter().filter_map(read).min().unwrap_or(NODE_PROCESSES_DEFAULT) / 4
}

/// Adds the limits that a spec leaves out, and caps its processes. These limits work without control groups, because the app has its own user.
pub(crate) fn with_defaults(limits: &Limits) -> Limits {
    // Not every root may raise a hard limit.
    let allowed = |resource, wanted: u64| getrlimit(resource).maximum.map_or(wanted, |hard| hard.min(wanted));
    Limits {
        open_files: limits.open_files.or(Some(allowed(Resource::Nofile, OPEN_FILES))),
        processes: limits.processes.into_iter().chain([allowed(Resource::Nproc, processes())]).min(),
        ..limits.clone()
    }
}

/// When memory runs out, the kernel kills the largest process. It counts this one as larger by so many thousandths of all
/// memory; the agent, etcd and HAProxy have 0. Source: proc_pid_oom_score_adj(5).
pub(crate) fn oom_score_adjustment(sandbox: &Sandbox) -> i64 {
    match sandbox.build {
        Some(_) => 1_000,
        None if sandbox.app.is_database => 100,
        None => 500,
    }
}
