//! An instance's own control group (cgroup v2), for limits that its processes share.
//!
//! | the agent runs | groups are in |
//! |---|---|
//! | in a group `agent` of its own, as with systemd's `Delegate=yes` and `DelegateSubgroup=agent` | `instances` beside it |
//! | elsewhere, as root | `regrow` at the top |
//!
//! A sandboxed app has a group `app.NAME` there, with those of its instances and one for all its commands.
//!
//! A group with processes cannot have limited groups below it. So the agent's own group never gets any.

use crate::sandbox::share;
use regrow_model::process::Process;
use regrow_model::sandbox::Sandbox;
use regrow_model::spec::Limits;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// Where control groups are mounted.
const ROOT: &str = "/sys/fs/cgroup";
/// The time in which `cpu.max` counts, in microseconds: the kernel's default.
const CPU_PERIOD_MICROS: u64 = 100_000;
/// The group of an app's shells, checks and jobs.
const COMMANDS: &str = "commands";
const RETRIES: u32 = 5;

/// Why a process gets no control group.
#[derive(Debug, thiserror::Error)]
pub(super) enum CgroupError {
    #[error("this machine has no cgroup v2")]
    Unavailable,
    #[error("cannot write {}: {error}", path.display())]
    Write { path: PathBuf, error: io::Error },
}

/// The control group of an instance. It is removed with this value, as soon as it is empty.
#[derive(Debug)]
pub(super) struct Group(PathBuf);

/// How an instance is limited.
pub(super) struct Limited {
    /// Its group, if it has one.
    pub(super) group: Option<Group>,
    /// Limits that are left for setrlimit.
    pub(super) rest: Limits,
    /// A limit that is not applied, and why.
    pub(super) problem: Option<String>,
}

/// The folder with the groups of instances and apps.
struct Hierarchy {
    top: PathBuf,
}

/// Puts a process into a group of its own, if it has a sandbox or limits for that. Where there can be none, its memory is
/// left to setrlimit.
pub(super) fn limit(name: &str, pid: u32, process: &Process) -> Limited {
    let limits = &process.limits;
    let sandbox = process.sandbox.as_deref();
    if sandbox.is_none() && limits.cpu.is_none() && limits.memory_mib.is_none() {
        return Limited { group: None, rest: limits.clone(), problem: None };
    }
    match with_retries(|| Hierarchy::own()?.add_instance(name, pid, limits, sandbox)) {
        Ok(group) => Limited { group: Some(group), rest: Limits { memory_mib: None, ..limits.clone() }, problem: None },
        Err(why) => {
            let problem = match sandbox {
                Some(_) => Some(format!("the app's share of CPU and memory is not limited: {why}")),
                None => limits.cpu.map(|_| format!("limits.cpu is not applied: {why}")),
            };
            Limited { group: None, rest: limits.clone(), problem }
        }
    }
}

/// Moves this process into the group of its app's commands.
pub(super) fn join_commands(sandbox: &Sandbox) -> Result<(), CgroupError> {
    with_retries(|| {
        let group = Hierarchy::own()?.add_app(sandbox)?.join(COMMANDS);
        fs::create_dir_all(&group).map_err(cannot(&group))?;
        set(&group, "cgroup.procs", std::process::id())
    })
}

/// Removes the groups of apps that have no process left. The kernel refuses to remove any other.
pub(super) fn remove_idle_apps() {
    let Ok(hierarchy) = Hierarchy::own() else { return };
    let groups_in = |folder: &Path| {
        let entries = fs::read_dir(folder).into_iter().flatten().flatten();
        entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())).map(|entry| entry.path())
    };
    for app in groups_in(&hierarchy.top).filter(|group| group.extension().is_some()) {
        // An empty group of an instance stays for its shim, which reads there why the instance has ended.
        for group in groups_in(&app).filter(|group| !has_shim(group)) {
            let _ = fs::remove_dir(group);
        }
        let _ = fs::remove_dir(app);
    }
}

impl Group {
    /// Whether the kernel has killed one of its processes for lack of memory.
    pub(super) fn ran_out_of_memory(&self) -> bool {
        let events = fs::read_to_string(self.0.join("memory.events")).unwrap_or_default();
        events.lines().filter_map(|line| line.strip_prefix("oom_kill ")).any(|count| count != "0")
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        let _ = fs::remove_dir(&self.0);
    }
}

impl Hierarchy {
    fn own() -> Result<Hierarchy, CgroupError> {
        Hierarchy::open(Path::new(ROOT), &crate::proc::own_cgroups())
    }

    /// `own`: the content of `/proc/self/cgroup`.
    fn open(root: &Path, own: &str) -> Result<Hierarchy, CgroupError> {
        if !root.join("cgroup.controllers").exists() {
            return Err(CgroupError::Unavailable);
        }
        let top = above(root, own);
        fs::create_dir_all(&top).map_err(cannot(&top))?;
        Ok(Hierarchy { top })
    }

    /// Moves a process into a new group. Its children begin there. After an error, nothing is left of that group.
    fn add_instance(
        &self,
        name: &str,
        pid: u32,
        limits: &Limits,
        sandbox: Option<&Sandbox>,
    ) -> Result<Group, CgroupError> {
        let folder = match sandbox {
            Some(sandbox) => self.add_app(sandbox)?.join(name),
            None => {
                let controllers = [limits.cpu.map(|_| "+cpu"), limits.memory_mib.map(|_| "+memory")];
                self.enable(&Vec::from_iter(controllers.into_iter().flatten()).join(" "))?;
                self.top.join(name)
            }
        };
        fs::create_dir(&folder).map_err(cannot(&folder))?;
        let group = Group(folder);
        if let Some(mib) = limits.memory_mib {
            set(&group.0, "memory.max", mib.saturating_mul(1 << 20))?;
        }
        if let Some(cpu) = limits.cpu {
            let micros = u64::from(cpu.thousandths) * CPU_PERIOD_MICROS / 1_000;
            set(&group.0, "cpu.max", format!("{micros} {CPU_PERIOD_MICROS}"))?;
        }
        // Nobody would learn of one killed worker process. A database recovers from that by itself.
        if sandbox.is_some_and(|sandbox| !sandbox.app.is_database) {
            set(&group.0, "memory.oom.group", 1)?;
        }
        set(&group.0, "cgroup.procs", pid)?;
        Ok(group)
    }

    /// Returns the app's group, which may have existed. All apps have the same weight on the CPUs.
    fn add_app(&self, sandbox: &Sandbox) -> Result<PathBuf, CgroupError> {
        self.enable("+cpu +memory")?;
        let app = self.top.join(share::cgroup_name(sandbox));
        fs::create_dir_all(&app).map_err(cannot(&app))?;
        set(&app, "cgroup.subtree_control", "+cpu +memory")?;
        if let Some(build) = sandbox.build {
            set(&app, "memory.max", build.memory_bytes)?;
            set(&app, "memory.oom.group", 1)?;
            set(&app, "cpu.weight", share::BUILD_CPU_WEIGHT)?;
        } else if let Some(bytes) = share::memory_bytes() {
            set(&app, "memory.max", bytes)?;
        }
        // The unit of an earlier release does not delegate this controller. Each user has the same limit by setrlimit.
        if self.enable("+pids").is_ok() {
            set(&app, "pids.max", share::processes())?;
        }
        Ok(app)
    }

    /// From the top down: a group can only pass on what it has.
    fn enable(&self, controllers: &str) -> Result<(), CgroupError> {
        let mut groups = self.top.parent().into_iter().chain([self.top.as_path()]);
        groups.try_for_each(|group| set(group, "cgroup.subtree_control", controllers))
    }
}

/// Another shim can remove the group of an app between its creation and its first process.
fn with_retries<T>(join: impl Fn() -> Result<T, CgroupError>) -> Result<T, CgroupError> {
    (0..RETRIES).find_map(|_| join().ok()).map_or_else(&join, Ok)
}

/// The name of an instance's group ends with the process id of its shim.
fn has_shim(group: &Path) -> bool {
    let name = group.file_name().unwrap_or_default().to_string_lossy();
    name.rsplit_once('-').is_some_and(|(_, pid)| Path::new("/proc").join(pid).exists())
}

fn set(group: &Path, file: &str, value: impl ToString) -> Result<(), CgroupError> {
    let path = group.join(file);
    fs::write(&path, value.to_string()).map_err(cannot(&path))
}

fn cannot(path: &Path) -> impl Fn(io::Error) -> CgroupError {
    |error| CgroupError::Write { path: path.to_owned(), error }
}

/// The folder for the groups of instances.
fn above(root: &Path, own: &str) -> PathBuf {
    let own = own.lines().find_map(|line| line.strip_prefix("0::/")).unwrap_or_default();
    match own.strip_suffix("/agent") {
        Some(unit) => root.join(unit).join("instances"),
        None => root.join("regrow"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(root: &Path, path: &str) -> String {
        fs::read_to_string(root.join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
    }

    /// In a folder that is laid out like control groups: limits are written to a group of the instance's own, in the part
    /// of the tree that is the agent's.
    #[test]
    fn limits_of_a_group() {
        let root = tempfile::tempdir().expect("a folder");
        let root = root.path();
        let limits: Limits = serde_json::from_str(r#"{"cpu": 1.5, "memory_mib": 64}"#).expect("limits");
        let add = |own| Hierarchy::open(root, own)?.add_instance("web-0-7", 4711, &limits, None);
        let refused = add("0::/\n").expect_err("no cgroup v2").to_string();
        assert!(refused.contains("cgroup v2"), "{refused}");
        fs::write(root.join("cgroup.controllers"), "cpu memory").expect("written");
        for (own, above) in [
            ("0::/system.slice/regrow.service\n", "regrow"),
            ("1:name=systemd:/\n0::/system.slice/regrow.service/agent\n", "system.slice/regrow.service/instances"),
        ] {
            let _group = add(own).expect("a group");
            for (file, expect) in [("memory.max", "67108864"), ("cpu.max", "150000 100000"), ("cgroup.procs", "4711")] {
                assert_eq!(read(root, &format!("{above}/web-0-7/{file}")), expect);
            }
            assert_eq!(read(root, &format!("{above}/cgroup.subtree_control")), "+cpu +memory");
        }
        let twice = add("0::/\n").expect_err("there is one").to_string();
        assert!(twice.contains("web-0-7"), "{twice}");
    }
}
