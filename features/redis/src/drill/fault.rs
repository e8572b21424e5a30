//! The faults of a drill, and the commands that cause and end them.

use std::net::IpAddr;
use std::process::Stdio;

use regrow_redis_client::address::Address;
use tokio::process::Command as Process;

/// A fault to inject into a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, clap::ValueEnum)]
#[serde(rename_all = "snake_case")]
pub enum Fault {
    /// Shut the server down with `SHUTDOWN NOSAVE`.
    Stop,
    /// Kill the process, as in a power failure.
    Kill,
    /// Pause the process and resume it later, as with a hanging disk.
    Pause,
}

/// Commands of a shell that break and mend a node. `{host}`, `{port}` and `{pid}` stand for the node's.
///
/// Where a node is on a loopback address, killing and pausing need no command: the process is on this machine, and gets a
/// signal. Starting always needs one: nothing else knows how the server was started.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct FaultCommands {
    /// Ends the process without a word.
    pub kill: Option<String>,
    /// Makes it stand still.
    pub pause: Option<String>,
    /// Lets it go on.
    pub resume: Option<String>,
    /// Starts it again after a stop or kill.
    pub start: Option<String>,
}

/// A command that fails, or that is missing.
#[derive(Debug, thiserror::Error)]
pub enum FaultCommandError {
    /// No command is given, and the node is not on this machine.
    #[error("{address} is not on this machine: say how to {verb} it")]
    Missing {
        /// The node.
        address: Address,
        /// The action that has no command.
        verb: &'static str,
    },
    /// The command cannot be run.
    #[error("cannot run {command:?}")]
    Run {
        /// The command.
        command: String,
        /// Why.
        source: std::io::Error,
    },
    /// The command failed.
    #[error("{command:?} failed ({status})")]
    Failed {
        /// The command.
        command: String,
        /// How it ended.
        status: String,
    },
}

/// A node to be broken.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct FaultTarget {
    pub(super) address: Address,
    pub(super) ip: IpAddr,
    pub(super) pid: i64,
}

impl FaultCommands {
    /// The command for a verb on a node.
    fn command(&self, verb: &'static str, target: &FaultTarget) -> Result<String, FaultCommandError> {
        let local = |text: &str| target.ip.is_loopback().then(|| text.to_owned());
        let template = match verb {
            "kill" => self.kill.clone().or_else(|| local("kill -KILL {pid}")),
            "pause" => self.pause.clone().or_else(|| local("kill -STOP {pid}")),
            "resume" => self.resume.clone().or_else(|| local("kill -CONT {pid}")),
            _ => self.start.clone(),
        };
        let template = template.ok_or_else(|| FaultCommandError::Missing { address: target.address.clone(), verb })?;
        Ok(template
            .replace("{host}", &target.address.host)
            .replace("{port}", &target.address.port.to_string())
            .replace("{pid}", &target.pid.to_string()))
    }

    /// Whether all commands are there that a fault needs, so that a drill does not break what it cannot mend.
    pub(super) fn ready(&self, fault: Fault, target: &FaultTarget) -> Result<(), FaultCommandError> {
        let verbs: &[&'static str] = match fault {
            Fault::Stop => &["start"],
            Fault::Kill => &["kill", "start"],
            Fault::Pause => &["pause", "resume"],
        };
        verbs.iter().try_for_each(|verb| self.command(verb, target).map(drop))
    }

    pub(super) async fn act(&self, verb: &'static str, target: &FaultTarget) -> Result<(), FaultCommandError> {
        let command = self.command(verb, target)?;
        // The command shares our stderr. Its output is not captured: a server that it leaves running would keep
        // the pipe open, and we would wait forever.
        let run = Process::new("sh").arg("-c").arg(&command).stdin(Stdio::null()).stdout(Stdio::null()).status().await;
        let status = run.map_err(|source| FaultCommandError::Run { command: command.clone(), source })?;
        if status.success() { Ok(()) } else { Err(FaultCommandError::Failed { command, status: status.to_string() }) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands() {
        let near = FaultTarget { address: Address::new("localhost", 7001), ip: [127, 0, 0, 1].into(), pid: 42 };
        let far = FaultTarget { address: Address::new("db1", 7001), ip: [10, 0, 0, 1].into(), pid: 42 };
        let bare = FaultCommands::default();
        assert_eq!(bare.command("kill", &near).unwrap(), "kill -KILL 42");
        assert_eq!(
            bare.command("kill", &far).unwrap_err().to_string(),
            "db1:7001 is not on this machine: say how to kill it"
        );
        let commands = FaultCommands {
            kill: Some("ssh {host} kill -9 {pid}".to_owned()),
            start: Some("start {host} {port}".to_owned()),
            ..FaultCommands::default()
        };
        assert_eq!(commands.command("kill", &far).unwrap(), "ssh db1 kill -9 42");
        assert!(
            bare.ready(Fault::Pause, &near).is_ok()
                && bare.ready(Fault::Kill, &near).is_err()
                && bare.ready(Fault::Pause, &far).is_err()
        );
        assert!(commands.ready(Fault::Kill, &far).is_ok() && commands.ready(Fault::Stop, &far).is_ok());
    }
}
