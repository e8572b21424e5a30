//! The most that one app may take of a node.

use regrow_model::sandbox::Sandbox;
use regrow_model::spec::Limits;
use rustix::process::{Resource, getrlimit};
use std::fs;

const OPEN_FILES: u64 = 65_536;
/// A quarter of the memory stays for the others, but no more than this.
const RESERVED_BYTES_MAX: u64 = 2 << 30;
/// The kernel's default of `pid_max`.
const NODE_PROCESSES_DEFAULT: u64 = 32_768;

/// The name of the app's control group. No instance's group has a dot in its name.
pub(crate) fn cgroup_name(sandbox: &Sandbox) -> String {
    format!("app.{}", sandbox.app.name)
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
    if sandbox.app.is_database { 100 } else { 500 }
}
