//! The folders and variables that a spec lets a tool see.

use regrow_build::error::{Error, Result};
use regrow_model::spec::Tool;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Every tool gets these.
const HARMLESS: [&str; 8] = ["COLORTERM", "LANG", "LC_*", "LOGNAME", "NO_COLOR", "TERM", "TZ", "USER"];

pub(crate) struct Confinement {
    folders: Vec<String>,
    variables: Vec<String>,
}

impl Confinement {
    /// `None`: the spec names neither, and sets no limit.
    pub(crate) fn of(Tool { folders, variables, .. }: &Tool) -> Option<Confinement> {
        let [folders, variables] = folders
            .as_ref()
            .or(variables.as_ref())
            .map(|_| [folders, variables].map(|it| it.clone().unwrap_or_default()))?;
        Some(Confinement { folders, variables })
    }

    /// `home`: as the tool sees it. A folder that this user does not have is left out.
    pub(crate) fn apply(&self, bwrap: &mut Command, home: &Path) -> Result<()> {
        // In its environment, because other users can read its arguments.
        let allowed = std::env::vars_os().filter(|(name, _)| name.to_str().is_some_and(|name| self.allows(name)));
        bwrap.env_clear().envs(allowed);
        let mut folders = Vec::from_iter(
            self.folders
                .iter()
                .map(|it| it.strip_suffix(":rw").map_or((&**it, "--ro-bind-try"), |path| (path, "--bind-try"))),
        );
        // An outer folder would cover an inner one.
        folders.sort();
        for (path, flag) in folders {
            match path.strip_prefix("~/") {
                Some(below) => bwrap.arg(flag).args([own_home()?.join(below), home.join(below)]),
                None => bwrap.args([flag, path, path]),
            };
        }
        if let Some(socket) =
            std::env::var_os("SSH_AUTH_SOCK").filter(|it| !it.is_empty() && self.allows("SSH_AUTH_SOCK"))
        {
            bwrap.arg("--bind-try").arg(socket).args([
                "/tmp/.ssh-agent",
                "--setenv",
                "SSH_AUTH_SOCK",
                "/tmp/.ssh-agent",
            ]);
        }
        Ok(())
    }

    fn allows(&self, name: &str) -> bool {
        let mut patterns = self.variables.iter().map(String::as_str).chain(HARMLESS);
        patterns.any(|pattern| pattern.strip_suffix('*').map_or(pattern == name, |start| name.starts_with(start)))
    }
}

pub(crate) fn own_home() -> Result<PathBuf> {
    std::env::home_dir().filter(|home| home.is_absolute()).ok_or_else(|| Error::Input("HOME is not set".to_owned()))
}
