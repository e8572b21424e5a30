//! The programs that a Procfile names, and where they come from.

use super::{App, Language};
use crate::say;
use std::path::Path;

/// They are built into the shell, or on every server.
const EVERYWHERE: &str = "bash case cat cd cp do done echo elif else esac eval exit export false fi for id if ln ls mkdir mv nice printenv \
    printf rm sed set sh sleep source test then timeout touch trap true ulimit umask until wait while";

/// The folders that the launcher adds to the `PATH`.
const OWN_FOLDERS: [&str; 5] = [".runtime/bin", "bin", "vendor/python/bin", "vendor/node/bin", "node_modules/.bin"];

impl App {
    /// The languages of its files, and those whose interpreters its Procfile names.
    pub(crate) fn interpreted(&self) -> Vec<Language> {
        let named = Vec::from_iter(self.processes.iter().flat_map(|it| it.programs()).filter_map(language_of));
        [Language::Node, Language::Python, Language::Ruby]
            .into_iter()
            .filter(|it| self.languages.contains(it) || named.contains(it))
            .collect()
    }

    /// On Debian it does not come with Node.
    pub(crate) fn needs_npm(&self) -> bool {
        let mut words =
            self.processes.iter().flat_map(|it| it.command.split(|c: char| !c.is_alphanumeric() && c != '_'));
        words.any(|word| matches!(word, "npm" | "npx"))
    }

    pub(super) fn warn_of_foreign_programs(&self, home: &Path) {
        let gems = Vec::from_iter(
            home.join("vendor/bundle/ruby").read_dir().into_iter().flatten().flatten().map(|it| it.path().join("bin")),
        );
        let folders = [OWN_FOLDERS.map(|folder| home.join(folder)).to_vec(), gems].concat();
        let is_known = |word: &str| {
            let is_name =
                word.starts_with(char::is_alphabetic) && word.chars().all(|c| c.is_alphanumeric() || "-_.".contains(c));
            !is_name
                || language_of(word).is_some()
                || EVERYWHERE.split(' ').any(|it| it == word)
                || folders.iter().any(|it| it.join(word).exists())
        };
        for process in &self.processes {
            for program in process.programs().into_iter().filter(|word| !is_known(word)) {
                let help = "add it to the app's dependencies, or name its package with --depends";
                say(format!("warning: `{}` runs `{program}`, which is not packed: {help}", process.name));
            }
        }
    }
}

fn language_of(program: &str) -> Option<Language> {
    match program {
        "node" | "npm" | "npx" => Some(Language::Node),
        "python" | "python3" => Some(Language::Python),
        "ruby" | "bundle" => Some(Language::Ruby),
        _ => None,
    }
}
