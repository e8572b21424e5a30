//! How a detected app starts.

/// The lines of the Procfile that an app does not have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Start {
    /// As `Django`.
    pub framework: &'static str,
    /// The file or the entry in it that shows this.
    pub evidence: String,
    /// A line for the shell.
    pub command: String,
    /// A line that migrates the app's database.
    pub migration: Option<String>,
    /// Whether it seems to listen on `PORT`.
    pub is_web: bool,
    /// A warning for its first deploy.
    pub advice: Option<&'static str>,
}

impl Start {
    pub(crate) fn web(framework: &'static str, evidence: impl Into<String>, command: impl Into<String>) -> Start {
        Start {
            framework,
            evidence: evidence.into(),
            command: command.into(),
            migration: None,
            is_web: true,
            advice: None,
        }
    }

    /// The same with its commands in a folder of the app; the empty path is the top.
    pub(crate) fn in_folder(self, folder: &str) -> Start {
        Start {
            command: in_folder(folder, &self.command),
            migration: self.migration.map(|line| in_folder(folder, &line)),
            ..self
        }
    }
}

/// A single command that runs in a folder of the app, and replaces its shell.
pub(crate) fn in_folder(folder: &str, command: &str) -> String {
    if folder.is_empty() {
        return command.to_owned();
    }
    format!("cd {} && exec {command}", regrow_text::shell::word(&format!("./{folder}")))
}
