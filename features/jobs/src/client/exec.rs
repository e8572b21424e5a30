//! A command on the worker.

use super::process::{self, OutputHandlers, Program};
use super::{TaskResult, Try, app_variables};
use regrow_model::run::{ExecTask, Stream};
use regrow_model::sandbox::Sandbox;
use regrow_model::spec::survey::text;
use regrow_node::error::io_error;
use regrow_node::{SandboxLauncher, ShimCommand};
use std::collections::BTreeMap;
use std::path::Path;

impl Try<'_> {
    pub(super) async fn exec(&self, task: &ExecTask) -> TaskResult {
        let mut environment = self.environment();
        environment.extend(app_variables::filled_in(&self.run.order, self.secrets));
        for (name, value) in &self.run.order.answers {
            environment.insert(format!("PARAM_{}", name.to_uppercase()), text(value));
        }
        environment.extend(task.environment.clone());
        environment.extend(self.exposed());
        let mut program = Program {
            command: task.command.clone(),
            directory: &self.working_folder().join(task.directory.as_deref().unwrap_or(".")),
            environment,
            memory_mib: self.run.order.memory_mib,
            grace: self.run.order.grace.0,
        };
        if let Some(sandbox) = &self.run.order.sandbox
            && let Err(source) = self.move_into(sandbox, &mut program)
        {
            return TaskResult::refused(io_error("cannot set up its sandbox", &source).text);
        }
        let mut tell = |line: &str| Some(self.sink.as_written(Stream::Stdout, line));
        let ended = process::run(
            &self.runs.program,
            program,
            self.reins.clone(),
            self.sink,
            OutputHandlers::new(&mut tell, &mut |_| {}),
        )
        .await;
        TaskResult { ended, recap: BTreeMap::new(), status: None, why: None }
    }

    /// Replaces a program by the launcher that starts it in a sandbox.
    fn move_into(&self, sandbox: &Sandbox, program: &mut Program<'_>) -> std::io::Result<()> {
        std::os::unix::fs::lchown(self.artefacts(), Some(sandbox.user_id()), Some(sandbox.app_id()))?;
        let sandbox = Sandbox { paths: vec![self.artefacts().display().to_string()], ..sandbox.clone() };
        // The sandbox has a home of its own.
        let of_node = regrow_node::exec::base_environment();
        program.environment.retain(|name, value| of_node.get(name.as_str()) != Some(value));
        let shim = ShimCommand { program: self.runs.program.clone(), arguments: vec!["shim".to_owned()] };
        let directory = program.directory.display().to_string();
        let launcher = SandboxLauncher::new(&shim, sandbox, &program.command, &directory, program.environment.clone());
        program.command = launcher.command;
        program.environment = launcher.environment;
        // The folder may exist only inside the sandbox.
        program.directory = Path::new("/");
        Ok(())
    }
}
