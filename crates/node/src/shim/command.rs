//! The launcher of a command that is no instance. Its standard streams are the command's, so its order is in its environment.

use super::cgroup;
use super::launch::become_program;
use crate::supervisor::NOT_RUN;
use regrow_model::process::Process;
use regrow_model::sandbox::Sandbox;
use regrow_model::spec::Logs;
use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::{ExitCode, Stdio};

/// First argument of a [`SandboxLauncher`].
pub(super) const LAUNCH: &str = "launch-in-sandbox";

/// The process as JSON, without its variables.
const ORDER: &str = "REGROW_ONE_OFF";

/// Before the name of each of them. Under its own name, `LD_PRELOAD` would act on the shim, which is root.
const VARIABLE: &str = "REGROW_ONE_OFF_";

/// How to run this same program as a shim.
#[derive(Clone, Debug)]
pub struct ShimCommand {
    /// The program, an absolute path.
    pub program: PathBuf,
    /// Arguments that lead to [`crate::shim_main`].
    pub arguments: Vec<String>,
}

/// A command that enters a sandbox or changes its user, and then becomes a check, a script or a step of a job.
pub struct SandboxLauncher {
    /// Program and arguments.
    pub command: Vec<String>,
    /// Its whole environment.
    pub environment: BTreeMap<String, String>,
}

impl SandboxLauncher {
    /// `command`, `directory` and `environment` are those inside the sandbox.
    pub fn new(
        shim: &ShimCommand,
        sandbox: Sandbox,
        command: &[String],
        directory: &str,
        environment: BTreeMap<String, String>,
    ) -> SandboxLauncher {
        SandboxLauncher::of(
            shim,
            &Process { sandbox: Some(Box::new(sandbox)), ..plain(command, directory, environment) },
        )
    }

    /// The same without a sandbox, as a user of the node. The unprivileged user reaches `directory` below a closed folder too.
    pub fn as_user(
        shim: &ShimCommand,
        user: &str,
        command: &[String],
        directory: &str,
        environment: BTreeMap<String, String>,
    ) -> SandboxLauncher {
        SandboxLauncher::of(shim, &Process { user: Some(user.to_owned()), ..plain(command, directory, environment) })
    }

    fn of(shim: &ShimCommand, process: &Process) -> SandboxLauncher {
        let mut command = vec![shim.program.display().to_string()];
        command.extend_from_slice(&shim.arguments);
        command.push(LAUNCH.to_owned());
        let of_node = crate::exec::base_environment().into_iter().map(|(name, value)| (name.to_owned(), value));
        SandboxLauncher { command, environment: of_node.chain(variables(process)).collect() }
    }
}

fn plain(command: &[String], directory: &str, environment: BTreeMap<String, String>) -> Process {
    Process {
        command: command.to_vec(),
        directory: directory.to_owned(),
        environment,
        sandbox: None,
        secrets: BTreeMap::new(),
        user: None,
        binds_low_ports: false,
        connectivity: Default::default(),
        limits: Default::default(),
        logs: (&Logs::default()).into(),
        data: Vec::new(),
    }
}

/// The order for a launcher.
pub(crate) fn variables(process: &Process) -> impl Iterator<Item = (String, String)> {
    let order = Process { environment: Default::default(), ..process.clone() };
    let order = (ORDER.to_owned(), serde_json::to_string(&order).expect("model types always serialise"));
    process.environment.iter().map(|(name, value)| (format!("{VARIABLE}{name}"), value.clone())).chain([order])
}

/// The body of a [`SandboxLauncher`].
pub(super) fn launch() -> ExitCode {
    take_order().map_or_else(refuse, |process| become_command(&process, None))
}

/// Returns only when it failed. `holder`: the process id of its parent, if it is to end with that.
pub(super) fn become_command(process: &Process, holder: Option<u32>) -> ExitCode {
    if let Some(sandbox) = &process.sandbox {
        // The app's instances report a node without control groups. The output of a command stays its own.
        let _ = cgroup::join_commands(sandbox);
    }
    refuse(become_program(process, holder, Stdio::inherit()))
}

/// The order without its variables.
pub(super) fn peek_order() -> io::Result<Process> {
    Ok(serde_json::from_str(&std::env::var(ORDER).map_err(io::Error::other)?)?)
}

/// Reads the order, and removes it from the environment.
#[expect(unsafe_code, reason = "removing a variable is unsafe while other threads read the environment")]
pub(super) fn take_order() -> io::Result<Process> {
    let mut order = peek_order()?;
    for (name, value) in std::env::vars().filter(|(name, _)| name.starts_with(ORDER)) {
        order.environment.extend(name.strip_prefix(VARIABLE).map(|name| (name.to_owned(), value)));
        // SAFETY: this process has one thread.
        unsafe { std::env::remove_var(name) };
    }
    Ok(order)
}

pub(super) fn refuse(why: impl std::fmt::Display) -> ExitCode {
    let _ = writeln!(io::stderr(), "regrow: cannot start the command: {why}");
    ExitCode::from(NOT_RUN)
}
