//! Process information from `/proc` (proc(5)).
//!
//! A failed read is an error and never means that the process is gone: otherwise, when open files have run out, every
//! running process would count as ended.

use regrow_model::process::ProcessId;
use std::fs;
use std::io::{self, Read};
use std::sync::OnceLock;

/// Most of a `/proc/PID/stat` that is read: its fields are numbers and a name of 16 bytes.
const STAT_BYTES_MAX: u64 = 4_096;

/// One process, as `/proc/PID/stat` names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stat {
    /// Which process.
    pub(crate) id: ProcessId,
    /// State letter; `Z` has ended and waits for its parent to ask.
    pub(crate) state: u8,
    /// Its parent.
    pub(crate) parent: u32,
    /// Its session, which is the pid of the session's first process.
    pub(crate) session: u32,
    /// Time that it has spent on processors, in ticks of [`TICKS_PER_SECOND`].
    pub(crate) cpu_ticks: u64,
}

/// The kernel's `USER_HZ` (time(7)): 100 on all architectures that Regrow is built for.
pub(crate) const TICKS_PER_SECOND: u64 = 100;

/// Reads one process; `None` when it is gone.
pub(crate) fn stat(pid: u32) -> io::Result<Option<Stat>> {
    let mut text = Vec::new();
    let read =
        fs::File::open(format!("/proc/{pid}/stat")).and_then(|file| file.take(STAT_BYTES_MAX).read_to_end(&mut text));
    match read {
        Ok(_) => match parse(pid, &String::from_utf8_lossy(&text)) {
            Some(StatLine::Present(stat)) => Ok(Some(stat)),
            Some(StatLine::Reaped) => Ok(None),
            None => Err(io::Error::new(io::ErrorKind::InvalidData, format!("/proc/{pid}/stat is not understood"))),
        },
        Err(source) if is_gone(&source) => Ok(None),
        Err(source) => Err(source),
    }
}

/// Whether an error says that a process is not there. One that ends while its file is read is `ESRCH`.
pub(crate) fn is_gone(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::NotFound || error.raw_os_error() == Some(rustix::io::Errno::SRCH.raw_os_error())
}

/// Whether the very process is there, be it as a zombie.
pub(crate) fn find(id: ProcessId) -> io::Result<bool> {
    Ok(stat(id.pid)?.is_some_and(|stat| stat.id == id))
}

/// Whether the very process is there and has not ended. Where that cannot be read it counts as alive for as long as the
/// kernel knows its pid, which it says without an open file.
pub(crate) fn is_alive(id: ProcessId) -> bool {
    match stat(id.pid) {
        Ok(stat) => stat.is_some_and(|stat| stat.id == id && stat.state != b'Z'),
        Err(_) => rustix::process::test_kill_process(crate::signal::pid(id.pid)) != Err(rustix::io::Errno::SRCH),
    }
}

/// Every process, in no order. One that comes or goes meanwhile may be missed. This reads a file for each process of the
/// machine: it is nothing for what happens often.
pub(crate) fn all() -> io::Result<Vec<Stat>> {
    let mut all = Vec::new();
    for entry in fs::read_dir("/proc")? {
        if let Some(pid) = entry?.file_name().to_str().and_then(|name| name.parse().ok()) {
            all.extend(stat(pid)?);
        }
    }
    Ok(all)
}

/// The living children of the calling process, which must have one thread.
pub(crate) fn children() -> io::Result<Vec<u32>> {
    let own = std::process::id();
    // Kernels without CONFIG_PROC_CHILDREN do not have this file.
    let pids = match fs::read_to_string(format!("/proc/{own}/task/{own}/children")) {
        Ok(text) => text.split_ascii_whitespace().filter_map(|pid| pid.parse().ok()).collect(),
        Err(_) => all()?.into_iter().filter(|stat| stat.parent == own).map(|stat| stat.id.pid).collect::<Vec<u32>>(),
    };
    let mut living = Vec::new();
    for pid in pids {
        living.extend(stat(pid)?.filter(|stat| stat.state != b'Z').map(|stat| stat.id.pid));
    }
    Ok(living)
}

/// The calling process.
pub(crate) fn own() -> io::Result<ProcessId> {
    stat(std::process::id())?.map(|stat| stat.id).ok_or_else(|| io::Error::other("/proc is not mounted"))
}

/// Which boot of the machine this is: pids and start times count from it. Read once.
pub(crate) fn boot() -> io::Result<&'static str> {
    static BOOT: OnceLock<String> = OnceLock::new();
    if let Some(boot) = BOOT.get() {
        return Ok(boot);
    }
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id")?;
    Ok(BOOT.get_or_init(|| boot.trim().to_owned()))
}

/// How a process takes a signal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SignalDisposition {
    /// It has a handler.
    Handles,
    /// It blocks it: for good, and it asks for it in its own way (signalfd(2)), or for the moment that a library needs.
    Blocks,
    /// It ignores it: it is lost.
    Ignores,
    /// It has nothing: the kernel's default happens. A program whose only thread sits in sigwait(3) looks the same.
    Default,
}

/// How `pid` takes signal number `signal`; `None` when the process is gone.
pub(crate) fn takes(pid: u32, signal: i32) -> Option<SignalDisposition> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let bit = 1_u64.checked_shl(u32::try_from(signal.checked_sub(1)?).ok()?)?;
    let has = |name: &str| {
        let mask = status.lines().find_map(|line| line.strip_prefix(name))?;
        Some(u64::from_str_radix(mask.trim(), 16).ok()? & bit != 0)
    };
    Some(match (has("SigCgt:")?, has("SigIgn:")?, has("SigBlk:")?) {
        (true, _, _) => SignalDisposition::Handles,
        (false, true, _) => SignalDisposition::Ignores,
        (false, false, true) => SignalDisposition::Blocks,
        (false, false, false) => SignalDisposition::Default,
    })
}

/// The name of a process, as `ps` shows it.
pub(crate) fn name(pid: u32) -> Option<String> {
    fs::read_to_string(format!("/proc/{pid}/comm")).ok().map(|name| name.trim().to_owned())
}

/// The control groups of the calling process, as `/proc/self/cgroup` has them (cgroups(7)); nothing if it has none.
pub(crate) fn own_cgroups() -> String {
    fs::read_to_string("/proc/self/cgroup").unwrap_or_default()
}

/// The resident memory of a process, in bytes; 0 when it is gone.
pub(crate) fn resident_bytes(pid: u32) -> u64 {
    fs::read_to_string(format!("/proc/{pid}/status")).map_or(0, |status| kib(&status, "VmRSS:") << 10)
}

/// The memory of all processes below one that is not backed by files, in bytes.
pub(crate) fn descendants_bytes(ancestor: u32) -> io::Result<u64> {
    let mut others = all()?;
    let mut family = vec![ancestor];
    let mut bytes = 0;
    while let Some(parent) = family.pop() {
        for child in others.extract_if(.., |process| process.parent == parent) {
            let status = fs::read_to_string(format!("/proc/{}/status", child.id.pid)).unwrap_or_default();
            bytes += kib(&status, "RssAnon:") << 10;
            family.push(child.id.pid);
        }
    }
    Ok(bytes)
}

/// The address space of a process, in bytes; 0 when it is gone.
pub(crate) fn virtual_bytes(pid: u32) -> u64 {
    fs::read_to_string(format!("/proc/{pid}/status")).map_or(0, |status| kib(&status, "VmSize:") << 10)
}

/// When the machine was started, in seconds since 1970.
pub(crate) fn booted_at() -> io::Result<u64> {
    let text = fs::read_to_string("/proc/stat")?;
    let line = text.lines().find_map(|line| line.strip_prefix("btime "));
    line.and_then(|seconds| seconds.trim().parse().ok()).ok_or_else(|| io::Error::other("/proc/stat has no btime"))
}

/// The machine's memory, and what of it programs can still get, in bytes.
pub(crate) fn memory() -> io::Result<(u64, u64)> {
    let text = fs::read_to_string("/proc/meminfo")?;
    Ok((kib(&text, "MemTotal:") << 10, kib(&text, "MemAvailable:") << 10))
}

/// The load average of the last minute.
pub fn load() -> io::Result<f64> {
    let text = fs::read_to_string("/proc/loadavg")?;
    Ok(text.split(' ').next().and_then(|load| load.parse().ok()).unwrap_or(0.0))
}

/// The number in a line as `VmRSS:     1234 kB`.
fn kib(text: &str, name: &str) -> u64 {
    let line = text.lines().find_map(|line| line.strip_prefix(name));
    line.and_then(|line| line.split_whitespace().next()?.parse().ok()).unwrap_or(0)
}

#[derive(Debug, PartialEq, Eq)]
enum StatLine {
    Present(Stat),
    /// Its parent collected it while the file was read. The kernel then gives -1 as its session.
    Reaped,
}

/// The name in the second field may hold spaces and brackets, so fields count from the last bracket.
fn parse(pid: u32, text: &str) -> Option<StatLine> {
    let (_, rest) = text.rsplit_once(')')?;
    let fields: Vec<&str> = rest.split_ascii_whitespace().collect();
    // Field 3 of proc(5) is the first behind the name.
    let field = |number: usize| fields.get(number - 3).copied();
    if field(6)? == "-1" {
        return Some(StatLine::Reaped);
    }
    Some(StatLine::Present(Stat {
        id: ProcessId { pid, start_ticks: field(22)?.parse().ok()? },
        state: *field(3)?.as_bytes().first()?,
        parent: field(4)?.parse().ok()?,
        session: field(6)?.parse().ok()?,
        cpu_ticks: field(14)?.parse::<u64>().ok()?.saturating_add(field(15)?.parse().ok()?),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Shows that a program may name itself as it likes without confusing us.
    #[test]
    fn reads_stat_behind_any_name() {
        let text = "7 (a) S 9) R 3 7 5 0 -1 4194560 1 0 0 0 4 2 9 9 20 0 1 0 8812 10 1";
        let Some(StatLine::Present(stat)) = parse(7, text) else { panic!("the line is whole") };
        assert_eq!((stat.id.start_ticks, stat.state, stat.parent, stat.session), (8812, b'R', 3, 5));
        assert_eq!(stat.cpu_ticks, 6);
        assert_eq!(parse(7, "7 (a) R 3"), None);
        assert_eq!(parse(7, ""), None);
    }

    #[test]
    fn a_process_that_is_reaped_during_the_read_is_gone() {
        let text = "7 (true) X 0 -1 -1 0 -1 4227084 65 0 0 0 0 0 0 0 20 0 0 0 8812 0 0";
        assert_eq!(parse(7, text), Some(StatLine::Reaped));
    }

    /// Shows that a process which has ended is told from one that is there.
    #[test]
    fn gone_and_there() {
        let own = own().expect("this process is there");
        assert!(find(own).expect("readable") && is_alive(own));
        assert!(all().expect("readable").iter().any(|stat| stat.id == own));
        assert_eq!(stat(0).expect("readable"), None);
        let younger = ProcessId { start_ticks: own.start_ticks + 1, ..own };
        assert!(!find(younger).expect("readable") && !is_alive(younger), "another process has the pid");
        let mut child = std::process::Command::new("true").spawn().expect("a child");
        let id = stat(child.id()).expect("readable").expect("not asked for yet, so it is there").id;
        child.wait().expect("its end");
        assert!(!find(id).expect("readable") && !is_alive(id));
    }
}
