//! An instance's own control group (cgroup v2), for limits that its processes share.
//!
//! | the agent runs | groups are in |
//! |---|---|
//! | in a group `agent` of its own, as with systemd's `Delegate=yes` and `DelegateSubgroup=agent` | `instances` beside it |
//! | elsewhere, as root | `regrow` at the top |
//!
//! A group with processes cannot have limited groups below it. So the agent's own group never gets any.

use regrow_model::spec::Limits;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// Where control groups are mounted.
const ROOT: &str = "/sys/fs/cgroup";
/// The time in which `cpu.max` counts, in microseconds: the kernel's default.
const CPU_PERIOD_MICROS: u64 = 100_000;

/// The control group of an instance. It is removed with this value, as soon as it is empty.
#[derive(Debug)]
pub(super) struct Group(PathBuf);

impl Group {
    /// Makes a group with these limits; `None`: there are none for it. `own`: the content of `/proc/self/cgroup`.
    ///
    /// Errors: why there can be none, for people. Nothing is left of it.
    fn make(root: &Path, own: &str, name: &str, limits: &Limits) -> Result<Option<Group>, String> {
        if limits.cpu.is_none() && limits.memory_mib.is_none() {
            return Ok(None);
        }
        if !root.join("cgroup.controllers").exists() {
            return Err("this machine has no cgroup v2".to_owned());
        }
        let cannot = |path: &Path| {
            let path = path.display().to_string();
            move |source: io::Error| format!("cannot write {path}: {source}")
        };
        let above = above(root, own);
        fs::create_dir_all(&above).map_err(cannot(&above))?;
        let controllers: Vec<&str> = [("+cpu", limits.cpu.is_some()), ("+memory", limits.memory_mib.is_some())]
            .into_iter()
            .filter_map(|(name, is_needed)| is_needed.then_some(name))
            .collect();
        // From the top down: a group can only pass on what it has.
        for folder in [above.parent().unwrap_or(root), &above] {
            let control = folder.join("cgroup.subtree_control");
            fs::write(&control, controllers.join(" ")).map_err(cannot(&control))?;
        }
        let folder = above.join(name);
        fs::create_dir(&folder).map_err(cannot(&folder))?;
        let group = Group(folder);
        let memory = limits.memory_mib.map(|mib| ("memory.max", mib.saturating_mul(1 << 20).to_string()));
        let cpu = limits.cpu.map(|cpu| {
            let micros = u64::from(cpu.thousandths) * CPU_PERIOD_MICROS / 1_000;
            ("cpu.max", format!("{micros} {CPU_PERIOD_MICROS}"))
        });
        for (file, value) in memory.into_iter().chain(cpu) {
            let path = group.0.join(file);
            fs::write(&path, value).map_err(cannot(&path))?;
        }
        Ok(Some(group))
    }

    /// Moves a process into the group. Its children begin there.
    fn add(&self, pid: u32) -> Result<(), String> {
        let path = self.0.join("cgroup.procs");
        fs::write(&path, pid.to_string()).map_err(|source| format!("cannot write {}: {source}", path.display()))
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        let _ = fs::remove_dir(&self.0);
    }
}

/// How an instance is limited.
pub(super) struct Limited {
    /// Its group, if it has one.
    pub(super) group: Option<Group>,
    /// Limits that are left for setrlimit.
    pub(super) rest: Limits,
    /// A limit that is not applied, and why.
    pub(super) problem: Option<String>,
}

/// Puts a process into a group of its own, if it has limits for that. Where there can be none, its memory is left to
/// setrlimit.
pub(super) fn limit(name: &str, pid: u32, limits: &Limits) -> Limited {
    let group = Group::make(Path::new(ROOT), &crate::proc::own_cgroups(), name, limits);
    let entered = group.and_then(|group| match group {
        Some(group) => group.add(pid).map(|()| Some(group)),
        None => Ok(None),
    });
    match entered {
        Ok(None) => Limited { group: None, rest: limits.clone(), problem: None },
        Ok(group) => Limited { group, rest: Limits { memory_mib: None, ..limits.clone() }, problem: None },
        Err(why) => {
            let problem = limits.cpu.map(|_| format!("limits.cpu is not applied: {why}"));
            Limited { group: None, rest: limits.clone(), problem }
        }
    }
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
        let refused = Group::make(root, "0::/\n", "web-0-7", &limits).expect_err("no cgroup v2");
        assert!(refused.contains("cgroup v2"), "{refused}");
        fs::write(root.join("cgroup.controllers"), "cpu memory").expect("written");
        assert!(Group::make(root, "0::/\n", "web-0-7", &Limits::default()).expect("no need").is_none());
        for (own, above) in [
            ("0::/system.slice/regrow.service\n", "regrow"),
            ("1:name=systemd:/\n0::/system.slice/regrow.service/agent\n", "system.slice/regrow.service/instances"),
        ] {
            let group = Group::make(root, own, "web-0-7", &limits).expect("a group").expect("limits");
            group.add(4711).expect("it enters");
            for (file, expect) in [("memory.max", "67108864"), ("cpu.max", "150000 100000"), ("cgroup.procs", "4711")] {
                assert_eq!(read(root, &format!("{above}/web-0-7/{file}")), expect);
            }
            assert_eq!(read(root, &format!("{above}/cgroup.subtree_control")), "+cpu +memory");
        }
        let twice = Group::make(root, "0::/\n", "web-0-7", &limits).expect_err("there is one");
        assert!(twice.contains("web-0-7"), "{twice}");
    }
}
