//! A command on the worker.

use super::process::{self, OutputHandlers, Program};
use super::{TaskResult, Try, app_variables};
use regrow_model::run::{ExecTask, Stream};
use regrow_model::spec::survey::text;
use std::collections::BTreeMap;

impl Try<'_> {
    pub(super) async fn exec(&self, task: &ExecTask) -> TaskResult {
        let mut environment = self.environment();
        environment.extend(app_variables::filled_in(&self.run.order, self.secrets));
        for (name, value) in &self.run.order.answers {
            environment.insert(format!("PARAM_{}", name.to_uppercase()), text(value));
        }
        environment.extend(task.environment.clone());
        environment.extend(self.exposed());
        let program = Program {
            command: task.command.clone(),
            directory: &self.working_folder().join(task.directory.as_deref().unwrap_or(".")),
            environment,
            memory_mib: self.run.order.memory_mib,
            grace: self.run.order.grace.0,
        };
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
}
