//! Runs a command of the spec, such as a check or a reload, and keeps the beginning and the end of its output.

pub use crate::child::Leftovers;
use crate::child::{PATH_DEFAULT, Running, Stream, ending};
use crate::error::{error, io_error};
use crate::output::Output;
use nix::unistd::User;
use regrow_model::limits;
use regrow_model::observed::{WorldError, WorldErrorKind};
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

/// A program to be run.
#[derive(Clone, Copy, Debug)]
pub struct Exec<'a> {
    /// Program and arguments.
    pub command: &'a [String],
    /// Working directory.
    pub directory: &'a str,
    /// Environment in addition to `PATH`, `HOME`, `LANG`.
    pub environment: &'a [(&'a str, String)],
    /// Longest that it may take.
    pub timeout: Duration,
    /// The policy for its process group when it ends in time: a check must leave nothing behind, a reload may start
    /// something.
    pub leftovers: Leftovers,
}

/// A program that has ended.
#[derive(Debug)]
pub struct Ran {
    /// How.
    pub status: ExitStatus,
    /// Both its outputs as they came, at most [`limits::OUTPUT_BYTES_MAX`] bytes: their beginning and their end.
    pub output: String,
}

impl Ran {
    /// How it ended and what it said, for people.
    pub fn says(&self) -> String {
        let ended = ending(self.status);
        if self.output.is_empty() { ended } else { format!("{ended}: {}", self.output) }
    }
}

/// Where Debian has HAProxy and other servers. The `PATH` of its users has only [`PROGRAMS`].
const SERVERS: &str = "/usr/sbin";
const PROGRAMS: &str = "/usr/bin";

/// Adds the folder of servers at the end of a user's `PATH`. One that was put together without the system's programs stays.
fn with_servers(mut path: String) -> String {
    let has = |wanted| path.split(':').any(|folder| folder == wanted);
    if has(PROGRAMS) && !has(SERVERS) {
        path.push(':');
        path.push_str(SERVERS);
    }
    path
}

/// The environment that every program gets: `PATH`, `HOME`, `LANG` of the node.
pub fn base_environment() -> BTreeMap<&'static str, String> {
    let mut environment: BTreeMap<_, _> =
        ["PATH", "HOME", "LANG"].into_iter().filter_map(|name| Some((name, std::env::var(name).ok()?))).collect();
    let path = environment.remove("PATH").unwrap_or_else(|| PATH_DEFAULT.to_owned());
    environment.insert("PATH", with_servers(path));
    environment
}

/// The variables that tell a program who it runs as, as from systemd or `su`.
pub fn user_environment(user: &User) -> [(&'static str, &OsStr); 3] {
    [("HOME", user.dir.as_os_str()), ("USER", user.name.as_ref()), ("LOGNAME", user.name.as_ref())]
}

/// Words as a person would type them, for messages.
pub(crate) fn shown(command: &[String]) -> String {
    command.join(" ")
}

/// Runs a program in a process group of its own. An error means that it could not be run or took too long; how it
/// ended is [`Ran::status`].
pub async fn run(exec: Exec<'_>) -> Result<Ran, WorldError> {
    run_as(exec, None).await
}

/// The same as another user, with its primary group alone.
pub(crate) async fn run_as(exec: Exec<'_>, user: Option<&str>) -> Result<Ran, WorldError> {
    run_shown_as(exec, user, &shown(exec.command)).await
}

/// The same for a launcher. `shown`: the command that it becomes, for messages.
pub(crate) async fn run_shown_as(exec: Exec<'_>, user: Option<&str>, shown: &str) -> Result<Ran, WorldError> {
    let mut command = build(&exec)?;
    if let Some(user) = user.map(str::to_owned) {
        let user = crate::blocking(move || crate::owner::user(&user)).await??;
        command.uid(user.uid.as_raw()).gid(user.gid.as_raw()).envs(user_environment(&user));
    }
    let running = crate::blocking(move || Running::start(&mut command, Stream::Out)).await?;
    let running = running.map_err(|source| cannot_run(&exec, &source))?;
    let mut output = Output::new(limits::OUTPUT_BYTES_MAX);
    let keep = |_, bytes: &[u8]| {
        output.add(bytes);
        Ok(())
    };
    let status = running.finish(&[], exec.timeout, exec.leftovers, keep).await;
    let output = output.text();
    match status.map_err(|source| io_error(format!("cannot wait for `{shown}`"), &source))? {
        Some(status) => Ok(Ran { status, output }),
        None => {
            let output = if output.is_empty() { output } else { format!("; output: {output}") };
            let text = format!("`{shown}` has not ended within {:?} and was killed{output}", exec.timeout);
            Err(error(WorldErrorKind::Timeout, text))
        }
    }
}

fn build(exec: &Exec<'_>) -> Result<Command, WorldError> {
    let Some((program, arguments)) = exec.command.split_first() else {
        return Err(error(WorldErrorKind::NotFound, "the command is empty"));
    };
    let mut command = Command::new(program);
    command
        .args(arguments)
        .current_dir(exec.directory)
        .stdin(Stdio::null())
        .process_group(0)
        .env_clear()
        .envs(base_environment());
    command.envs(exec.environment.iter().map(|(name, value)| (name, value)));
    Ok(command)
}

fn cannot_run(exec: &Exec<'_>, source: &io::Error) -> WorldError {
    let shown = shown(exec.command);
    if !std::path::Path::new(exec.directory).is_dir() {
        let text = format!("cannot run `{shown}`: its working directory {} does not exist", exec.directory);
        return error(WorldErrorKind::NotFound, text);
    }
    if source.kind() == io::ErrorKind::NotFound {
        let text = format!("cannot run `{shown}`: there is no such program: install it or correct the command");
        return error(WorldErrorKind::NotFound, text);
    }
    io_error(format!("cannot run `{shown}`"), source)
}

#[cfg(test)]
mod tests {
    use super::with_servers;

    /// Shows that programs of a user who has no servers in `PATH` find HAProxy, and that no other `PATH` changes.
    #[test]
    fn servers_are_found() {
        assert_eq!(with_servers("/usr/local/bin:/usr/bin:/bin".to_owned()), "/usr/local/bin:/usr/bin:/bin:/usr/sbin");
        for same in [super::PATH_DEFAULT, "/opt/only"] {
            assert_eq!(with_servers(same.to_owned()), same);
        }
    }
}
