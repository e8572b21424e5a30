//! Runs the commands of a build in a sandbox of its app.

use super::ServerBuildError;
use super::log::{BuildLog, LineBuffer};
use super::workspace::Workspace;
use crate::client::blobs::check_room;
use crate::decide::tail::keep_tail;
use regrow_agent::Agent;
use regrow_model::process::Process;
use regrow_model::sandbox::{APP_FOLDER, AppSandbox, BuildSandbox, Sandbox};
use regrow_model::spec::{Firewall, Logs};
use regrow_model::{InstanceId, Name, Workload};
use regrow_node::one_off::{Output, RunningCommand};
use regrow_node::supervisor::KILLED;
use regrow_scheduler::group::one_off::OneOff;
use std::collections::BTreeMap;
use std::time::Duration;

/// The store is on the same disk. A build is killed while that disk still has this much more than its reserve.
const SPARE_BYTES: u64 = 128 << 20;
const DISK_CHECK_PERIOD: Duration = Duration::from_millis(50);
/// The end of a failed command's output that is searched for the cause.
const TAIL_BYTES_MAX: usize = 64 << 10;
/// Both outputs keep their order, and all users of the app can read the results.
const PROLOGUE: [&str; 4] = ["/bin/sh", "-c", r#"umask 022; exec "$@" 2>&1"#, "sh"];

pub(super) struct StepRunner<'a> {
    pub(super) agent: &'a Agent,
    pub(super) log: &'a BuildLog,
    pub(super) sandbox: Sandbox,
    pub(super) variables: BTreeMap<String, String>,
}

pub(super) fn sandbox(app: &Name, workspace: &Workspace, firewall: Firewall, build: BuildSandbox) -> Sandbox {
    let folder = workspace.folder.display().to_string();
    let app = AppSandbox { name: app.clone(), folder, is_database: false, is_managed: false, firewall };
    Sandbox { build: Some(build), ..Sandbox::new(&app, &workspace.source().display().to_string()) }
}

impl StepRunner<'_> {
    /// `shown`: the command in messages. The output of an installer is only part of its error.
    pub(super) async fn run(&self, shown: &str, words: Vec<String>) -> Result<(), ServerBuildError> {
        tracing::debug!("deploy/{}: running `{shown}`", self.sandbox.app.name);
        let RunningCommand { input, mut output, controls: _kills_on_drop, .. } =
            self.agent.world.start_one_off(self.one_off(words), None).await?;
        drop(input);
        let mut buffer = LineBuffer::default();
        let mut tail = String::new();
        let mut write = |bytes: &[u8]| {
            let lines = self.log.lines(&mut buffer, bytes);
            keep_tail(&mut tail, &lines, TAIL_BYTES_MAX);
            if !self.sandbox.is_installer() {
                self.log.write(lines);
            }
        };
        let code = loop {
            let next = tokio::time::timeout(DISK_CHECK_PERIOD, output.recv()).await;
            check_room(self.sandbox.app.folder.as_ref(), SPARE_BYTES)?;
            match next {
                Ok(Some(Output::Stdout(bytes) | Output::Stderr(bytes))) => write(&bytes),
                Ok(Some(Output::Ended(code))) => break code.unwrap_or(KILLED),
                Ok(None) => break KILLED,
                Err(_) => {}
            }
        };
        write(b"\n");
        let command = shown.to_owned();
        match (code, self.sandbox.build) {
            (0, _) => Ok(()),
            (KILLED, Some(BuildSandbox { memory_bytes, .. })) => {
                Err(ServerBuildError::Killed { command, memory_bytes })
            }
            (code, _) => Err(ServerBuildError::Step { command, code, output: tail }),
        }
    }

    fn one_off(&self, words: Vec<String>) -> OneOff {
        let process = Process {
            command: PROLOGUE.map(str::to_owned).into_iter().chain(words).collect(),
            directory: APP_FOLDER.to_owned(),
            environment: self.variables.clone(),
            sandbox: Some(Box::new(self.sandbox.clone())),
            secrets: BTreeMap::new(),
            user: None,
            binds_low_ports: false,
            connectivity: Default::default(),
            limits: Default::default(),
            logs: (&Logs::default()).into(),
            data: Vec::new(),
        };
        let instance = InstanceId { group: self.sandbox.app.name.clone(), slot: 0 };
        OneOff { node: self.agent.node.clone(), instance, inside: None, workload: Workload::Process(process) }
    }
}
