//! The connection to a temporary machine, by the system's `ssh`.
//!
//! Each step logs in anew, and so has the groups that earlier steps gave its user. One connection is held beside these, because a
//! step may remove the machine's host keys or `authorized_keys`.

use super::Log;
use super::builder::Ssh;
use regrow_build::error::{Cannot, Error, Result};
use regrow_build::{Scratch, program};
use std::cell::Cell;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

/// Relative, because the path of a socket must be short.
const HELD: &str = "-oControlPath=held";

const RETRY: Duration = Duration::from_secs(1);

pub(super) struct Machine<'a> {
    pub(super) scratch: &'a Scratch,
    /// The builder's own.
    pub(super) folder: &'a Path,
    pub(super) settings: &'a Ssh,
    pub(super) address: String,
    pub(super) key: PathBuf,
    pub(super) log: &'a Log<'a>,
    /// Only the held connection works.
    pub(super) is_locked: Cell<bool>,
}

impl Drop for Machine<'_> {
    fn drop(&mut self) {
        let _ = program::output(&mut self.ssh(&[HELD, "-Oexit"], "true"), "");
    }
}

impl Machine<'_> {
    /// The options of `ssh`. The machine is new, so its first host key is accepted, for this build only.
    pub(super) fn options(&self) -> Vec<String> {
        let known_hosts = format!("UserKnownHostsFile=\"{}\"", self.folder.join("known_hosts").display());
        let fixed = "BatchMode=yes IdentitiesOnly=yes StrictHostKeyChecking=accept-new GlobalKnownHostsFile=/dev/null \
                     ConnectTimeout=10 ServerAliveInterval=15 ControlPath=none ForwardAgent=no LogLevel=ERROR";
        fixed.split(' ').chain([&*known_hosts]).flat_map(|option| ["-o", option]).map(str::to_owned).collect()
    }

    /// `line`: for the shell of the machine.
    pub(super) fn command(&self, line: &str, has_terminal: bool) -> Command {
        let terminal = if has_terminal { "-tt" } else { "-T" };
        if self.is_locked.get() { self.ssh(&[HELD, terminal], line) } else { self.ssh(&[terminal], line) }
    }

    fn ssh(&self, options: &[&str], line: &str) -> Command {
        let mut ssh = self.scratch.command("ssh");
        ssh.current_dir(self.folder).args(options).args(self.options()).arg("-i").arg(&self.key);
        ssh.args(["-l", &self.settings.user, "-p", &self.settings.port.to_string(), "--", &self.address, line]);
        ssh.stdin(Stdio::null());
        ssh
    }

    /// Waits until the machine lets its user in.
    pub(super) fn wait(&self) -> Result<()> {
        let start = Instant::now();
        let hold = || {
            program::output(&mut self.ssh(&[HELD, "-oControlMaster=auto", "-oControlPersist=yes"], "true"), "").is_ok()
        };
        // A machine that reboots can keep its connections for a moment.
        let is_down = |error: &Error| ["connect to host", "going down"].iter().any(|it| error.to_string().contains(it));
        loop {
            let login = program::output(&mut self.ssh(&["-T"], "true"), "");
            self.is_locked.set(login.is_err());
            match login {
                Ok(_) => {
                    hold();
                    return Ok(());
                }
                Err(error) if !is_down(&error) && self.folder.join("held").exists() && hold() => return Ok(()),
                Err(error) if start.elapsed() > self.settings.timeout => {
                    let help = "check `ssh_username`, `ssh_interface`, `temporary_security_group_source_cidrs` and the route to it";
                    return Err(Error::Failed(format!("cannot log in at {}: {error}; {help}", self.address)));
                }
                Err(_) => std::thread::sleep(RETRY),
            }
        }
    }

    /// Runs a line that must succeed, with a file as its input.
    pub(super) fn send(&self, file: &Path, line: &str) -> Result<()> {
        match self.logged(self.command(line, false).stdin(File::open(file).cannot("read", file)?))? {
            ended if ended.success() => Ok(()),
            ended => Err(Error::Failed(format!("the upload failed with {}", program::ending(ended)))),
        }
    }

    /// Runs a program, with its output in the builder's log.
    pub(super) fn logged(&self, command: &mut Command) -> Result<ExitStatus> {
        let failed = |error: std::io::Error| Error::Failed(format!("cannot read the output of a program: {error}"));
        let (reader, writer) = std::io::pipe().map_err(failed)?;
        let mut child = program::spawn(command.stdout(writer.try_clone().map_err(failed)?).stderr(writer))?;
        // Closes this process's ends of the pipe.
        command.stdout(Stdio::null()).stderr(Stdio::null());
        for line in BufReader::new(reader).split(b'\n') {
            self.log.say(String::from_utf8_lossy(&line.map_err(failed)?).trim_end());
        }
        child.wait().map_err(failed)
    }
}
