//! A command of Regrow itself, with the worker's cache and agent.

use super::process::Ended;
use super::{Runs, TaskResult, Try};
use regrow_model::run::ExecTask;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;

/// Variables of the worker's own environment that builds go by.
const PASSED: [&str; 4] = ["DOCKER_HOST", "DOCKER_CONTEXT", "DOCKER_CONFIG", "REGROW_REMOTE_CACHE"];

impl Try<'_> {
    pub(super) async fn regrow(&self, task: &ExecTask) -> TaskResult {
        let passed = PASSED.iter().filter_map(|name| Some(((*name).to_owned(), std::env::var(name).ok()?)));
        let mut environment: BTreeMap<String, String> = passed.collect();
        // Only these commands get the worker's credentials for AWS: a build runs the code of a commit.
        if task.command.first().is_some_and(|noun| noun == "ec2") {
            environment.extend(std::env::vars().filter(|(name, _)| name.starts_with("AWS_")));
        }
        environment.insert("REGROW_DATA".to_owned(), self.runs.data().display().to_string());
        environment.insert("REGROW_CACHE".to_owned(), self.runs.cache().display().to_string());
        environment.extend(task.environment.clone());
        let cache = self.working_folder().join(&environment["REGROW_CACHE"]);
        let command = [self.runs.program.display().to_string()].into_iter().chain(task.command.clone()).collect();
        let result = self.exec(&ExecTask { command, directory: task.directory.clone(), environment }).await;
        if !matches!(result.ended, Ended::Exited { code: 0, .. }) {
            self.runs.clean_up(&cache);
        }
        result
    }
}

impl Runs {
    /// Starts to remove what killed commands left: the supervisor also kills the process that would do that for them.
    pub(super) fn clean_up(&self, cache: &Path) {
        if std::fs::read_dir(cache.join("work")).is_ok_and(|mut left| left.next().is_some()) {
            let mut command = tokio::process::Command::new(&self.program);
            command.args(["cache", "clean", "--cache"]).arg(cache).stdin(Stdio::null()).stdout(Stdio::null());
            match command.spawn() {
                Ok(mut child) => drop(tokio::spawn(async move { child.wait().await })),
                Err(error) => {
                    tracing::warn!(%error, "cannot remove what a killed build left: run `regrow cache clean`")
                }
            }
        }
    }

    pub(crate) fn cache(&self) -> PathBuf {
        self.data().join("cache")
    }

    /// The worker's data folder, which has the folder of the runs.
    pub(super) fn data(&self) -> &Path {
        self.folder.parent().unwrap_or(&self.folder)
    }
}
