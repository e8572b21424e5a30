//! A user's command from the section `proxy`, with its secrets.

use regrow_agent::Agent;
use regrow_model::spec;
use regrow_node::exec::{Exec, Leftovers, run};
use regrow_node::secrets::Mask;
use regrow_text::Secret;
use std::collections::BTreeMap;
use std::time::Duration;

const RUN_MAX: Duration = Duration::from_secs(120);

pub(crate) struct UserCommand<'a> {
    words: &'a [String],
    secrets: BTreeMap<String, Secret>,
    /// The spec's folder, which this node may lack.
    root: &'a str,
}

/// Why a user's command has not succeeded. No text has the value of a secret.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CommandError {
    /// One of its secrets cannot be read, so it was not started.
    #[error("{0}")]
    Secret(String),
    /// It could not be started, or did not run to its end.
    #[error("{0}")]
    Unfinished(String),
    /// It has exited with an error. With the end of its output.
    #[error("{0}")]
    Failed(String),
}

impl<'a> UserCommand<'a> {
    /// Errors: a secret cannot be read.
    pub(crate) async fn new(
        agent: &Agent,
        words: &'a [String],
        secrets: &BTreeMap<String, spec::Secret>,
        root: &'a str,
    ) -> Result<UserCommand<'a>, CommandError> {
        let secrets = agent.secrets.all(secrets, root).await.map_err(CommandError::Secret)?;
        Ok(UserCommand { words, secrets, root })
    }

    /// Errors: the end of its output, without the secrets.
    pub(crate) async fn run(&self, arguments: &[&str]) -> Result<(), CommandError> {
        let mut command = self.words.to_vec();
        command.extend(arguments.iter().map(|argument| (*argument).to_owned()));
        let environment: Vec<_> =
            self.secrets.iter().map(|(name, value)| (name.as_str(), value.expose().to_owned())).collect();
        let directory = if std::path::Path::new(self.root).is_dir() { self.root } else { "/" };
        let exec = Exec {
            command: &command,
            directory,
            environment: &environment,
            timeout: RUN_MAX,
            leftovers: Leftovers::Kill,
        };
        let masked = |text| Mask::new(self.secrets.values()).masked(text);
        match run(exec).await {
            Ok(ran) if ran.status.success() => Ok(()),
            Ok(ran) => Err(CommandError::Failed(masked(ran.says()))),
            Err(error) => Err(CommandError::Unfinished(masked(error.text))),
        }
    }
}
