//! The launcher: becomes the instance's program.

use crate::error::{error, io_error, kind_of};
use crate::provider::process::record::Launch;
use crate::sandbox;
use nix::sys::signal::{SigHandler, SigSet};
use nix::unistd::{Gid, Uid, User};
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_model::process::{Process, UNPRIVILEGED_USER};
use regrow_model::sandbox::COMMON_GROUP_ID;
use regrow_model::spec::Limits;
use regrow_sys::error::reason;
use rustix::process::{Resource, Rlimit, Signal};
use rustix::thread::{self, CapabilitySet, CapabilitySets};
use std::ffi::{CString, OsStr};
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};

/// Reads the [`Launch`] from standard input, a socket, and becomes the program; answers there only when it cannot.
pub(super) fn launch() -> ExitCode {
    // The copy closes itself at exec: its end is how the holder learns that the program runs.
    let Ok(mut holder) = io::stdin().as_fd().try_clone_to_owned().map(UnixStream::from) else {
        return ExitCode::FAILURE;
    };
    let mut order = Vec::new();
    let launch: Launch = match holder.read_to_end(&mut order).map(|_| serde_json::from_slice(&order)) {
        Ok(Ok(launch)) => launch,
        // The holder died while it wrote, and nobody is left to be told.
        _ => return ExitCode::FAILURE,
    };
    let refusal = become_program(&launch.process, Some(launch.shim), Stdio::null());
    let refusal = error(refusal.kind, format!("cannot start {}: {refusal}", launch.instance));
    let _ = serde_json::to_vec(&refusal).map(|answer| holder.write_all(&answer));
    ExitCode::FAILURE
}

/// Returns only when it failed. `shim`: the process id of its parent, if it is to end with that.
pub(super) fn become_program(process: &Process, shim: Option<u32>, input: Stdio) -> WorldError {
    let Some((program, arguments)) = process.command.split_first() else {
        return error(WorldErrorKind::NotFound, "its command is empty");
    };
    let mut command = Command::new(program);
    command.args(arguments).stdin(input);
    if let Err(refused) = restrict(process, &mut command) {
        return refused;
    }
    command.envs(&process.environment);
    if let Err(source) = std::env::set_current_dir(&process.directory) {
        let why = format!("cannot enter its working directory {}: {}", process.directory, reason(&source));
        return explained(process, why, &source);
    }
    default_signals();
    // Behind the change of user, which clears it.
    if let Some(Err(refused)) = shim.map(end_with) {
        return refused;
    }
    let mut source = command.exec();
    // The search in `PATH` reports a closed folder, such as `/root/bin`, in place of a missing program.
    if source.kind() == io::ErrorKind::PermissionDenied && !program.contains('/') && !is_in_path(process, program) {
        source = io::ErrorKind::NotFound.into();
    }
    let why = match source.kind() {
        io::ErrorKind::NotFound if program.contains('/') && Path::new(program).exists() => {
            format!("cannot run {program}: the interpreter that its first line names does not exist")
        }
        io::ErrorKind::NotFound if process.sandbox.is_some() => {
            format!(
                "there is no program `{program}` in its sandbox: install it below /usr or /opt, or ship it with the app"
            )
        }
        io::ErrorKind::NotFound if program.contains('/') => {
            format!("there is no program {program}: install it or correct `command`")
        }
        io::ErrorKind::NotFound => {
            format!("there is no program `{program}` in PATH: install it or write its absolute path")
        }
        io::ErrorKind::PermissionDenied => {
            format!("not allowed to run {program}: it must be a file with the x permission for the user")
        }
        _ => format!("cannot run {program}: {}", reason(&source)),
    };
    explained(process, why, &source)
}

fn is_unprivileged(process: &Process) -> bool {
    process.user.as_deref() == Some(UNPRIVILEGED_USER)
}

/// Whether this user finds a file of that name in the process's `PATH`.
fn is_in_path(process: &Process, program: &str) -> bool {
    let path = process.environment.get("PATH").map(Into::into).or_else(|| std::env::var_os("PATH"));
    std::env::split_paths(&path.unwrap_or_default()).any(|folder| folder.join(program).exists())
}

/// Nobody has chosen the unprivileged user, so a refusal names it.
fn explained(process: &Process, why: String, source: &io::Error) -> WorldError {
    if is_unprivileged(process) && source.kind() == io::ErrorKind::PermissionDenied {
        let hint = "it runs as an unprivileged user; let all users reach its files, or set `user`";
        return error(kind_of(source), format!("{why}; {hint}"));
    }
    error(kind_of(source), why)
}

/// Takes on the limits, the sandbox and the user of a process, and gives its command the user's variables.
fn restrict(process: &Process, command: &mut Command) -> Result<(), WorldError> {
    let Some(sandbox) = &process.sandbox else {
        set_limits(&process.limits)?;
        if is_unprivileged(process) {
            let data = process.data.iter().map(Path::new);
            let data_folders = data.filter_map(|path| if path.is_dir() { Some(path) } else { path.parent() });
            // If this fails, entering the directory fails too, and names the cause.
            let _ = sandbox::open_paths_to(std::iter::once(Path::new(&process.directory)).chain(data_folders));
        }
        if let Some(name) = &process.user {
            let user = become_user(name, process.binds_low_ports)?;
            command.envs(crate::exec::user_environment(&user));
        }
        return Ok(());
    };
    sandbox::enter(sandbox)?;
    set_limits(&sandbox::share::with_defaults(&process.limits))?;
    command.envs(sandbox::user_environment(sandbox));
    let change = || {
        nix::unistd::setgroups(&[COMMON_GROUP_ID.into()])?;
        set_ids(sandbox.user_id().into(), sandbox.app_id().into(), process.binds_low_ports)
    };
    change().map_err(|source| io_error(format!("cannot become user {}", sandbox.user_id()), &source))
}

fn end_with(shim: u32) -> Result<(), WorldError> {
    rustix::process::set_parent_process_death_signal(Some(Signal::KILL))
        .map_err(|source| error(WorldErrorKind::Other, format!("cannot tie it to its shim: {source}")))?;
    if rustix::process::getppid().map(|parent| parent.as_raw_pid().unsigned_abs()) != Some(shim) {
        return Err(error(WorldErrorKind::Other, "its shim is gone"));
    }
    Ok(())
}

/// Undoes what the agent inherited: a shell that starts it in the background, or `nohup`, has it ignore signals, and
/// what is ignored stays so in every program after it. An instance that is stopped by SIGINT would never notice.
#[expect(unsafe_code, reason = "setting any signal's action is unsafe to nix, for the handlers that it could be given")]
pub(crate) fn default_signals() {
    let _ = SigSet::empty().thread_set_mask();
    for signal in nix::sys::signal::Signal::iterator() {
        // SAFETY: no handler is set, and this process has one thread. That SIGKILL and SIGSTOP refuse is as it should be.
        let _ = unsafe { nix::sys::signal::signal(signal, SigHandler::SigDfl) };
    }
}

fn set_limits(limits: &Limits) -> Result<(), WorldError> {
    let mib = |count: u64| count.saturating_mul(1 << 20);
    let wanted = [
        (Resource::Nofile, "open_files", limits.open_files),
        (Resource::Nproc, "processes", limits.processes),
        (Resource::As, "memory_mib", limits.memory_mib.map(mib)),
        (Resource::Fsize, "file_size_mib", limits.file_size_mib.map(mib)),
    ];
    for (resource, name, value) in wanted {
        let Some(value) = value else { continue };
        let limit = Rlimit { current: Some(value), maximum: Some(value) };
        rustix::process::setrlimit(resource, limit)
            .map_err(|source| io_error(format!("cannot set its limit {name} to {value}"), &io::Error::from(source)))?;
    }
    Ok(())
}

/// Takes on a user by name or number, with all of the user's groups.
fn become_user(name: &str, binds_low_ports: bool) -> Result<User, WorldError> {
    let user = crate::owner::user(name)?;
    let change = || -> io::Result<()> {
        let c_name = CString::new(user.name.as_bytes()).map_err(|_| nix::errno::Errno::EINVAL)?;
        nix::unistd::initgroups(&c_name, user.gid)?;
        sandbox::give_streams_to(user.uid.as_raw())?;
        set_ids(user.uid, user.gid, binds_low_ports)
    };
    if nix::unistd::geteuid() != user.uid || nix::unistd::getegid() != user.gid {
        change().map_err(|source| {
            let why = format!("cannot become user {}", OsStr::new(name).display());
            io_error(why, &source)
        })?;
    }
    Ok(user)
}

fn set_ids(user: Uid, group: Gid, binds_low_ports: bool) -> io::Result<()> {
    nix::unistd::setgid(group)?;
    thread::set_keep_capabilities(binds_low_ports)?;
    nix::unistd::setuid(user)?;
    if binds_low_ports { keep_only(CapabilitySet::NET_BIND_SERVICE) } else { Ok(()) }
}

/// Drops all of root's capabilities but one, which the program inherits. Source: capabilities(7), "Ambient".
fn keep_only(capability: CapabilitySet) -> io::Result<()> {
    thread::set_capabilities(
        None,
        CapabilitySets { effective: capability, permitted: capability, inheritable: capability },
    )?;
    thread::configure_capability_in_ambient_set(capability, true)?;
    Ok(thread::set_no_new_privs(true)?)
}
