//! The commands that run in the copy of an app.

use crate::bwrap::in_front_of_path;
use crate::error::{Cannot, Result};
use crate::{Scratch, tree};
use regrow_model::app::LAUNCHER;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::Path;
use std::process::Command;

/// The text of [`LAUNCHER`].
pub(super) const ENVIRONMENT: &str = include_str!("environment.sh");

/// The folder of `--runtime` in an app.
pub(crate) const RUNTIME: &str = ".runtime";

/// The options of a local build. It can have secrets, so it has no `Debug`.
#[derive(Default)]
pub struct LocalOptions {
    /// They come before those of the shell.
    pub variables: BTreeMap<String, String>,
    /// Python's dependencies are shipped with their byte code.
    pub compiles_byte_code: bool,
    /// Python's dependencies come from the cache if all are pinned, and unchanged.
    pub reuses_dependencies: bool,
}

pub(super) struct Installer<'a> {
    pub(super) scratch: &'a Scratch,
    /// The copy.
    pub(super) home: &'a Path,
    pub(super) runtime: Option<&'a Path>,
    /// Django's and Rails' steps run. An app with a `build` of its own does that there.
    pub(super) compiles_assets: bool,
    pub(super) options: &'a LocalOptions,
}

impl Installer<'_> {
    /// Adds the run-time and the launcher to the copy.
    pub(super) fn prepare(&self) -> Result<()> {
        if let Some(runtime) = self.runtime {
            // Python adds to these whenever it runs.
            let files = tree::list(runtime, Path::new(""), &|path| path.ends_with("__pycache__"))?;
            tree::copy(runtime, &files, &self.home.join(RUNTIME))?;
            let programs = files.iter().filter(|(path, entry)| {
                path.starts_with("bin") && **entry == tree::Entry::File { is_executable: true }
            });
            for file in programs.map(|(path, _)| self.home.join(RUNTIME).join(path)) {
                let script = std::fs::read(&file).cannot("read", &file)?;
                if let Some(rest) = script.strip_prefix(format!("#!{}/bin/", runtime.display()).as_bytes()) {
                    std::fs::write(&file, [b"#!/usr/bin/env ", rest].concat()).cannot("write", &file)?;
                }
            }
        }
        tree::write(self.home, LAUNCHER, ENVIRONMENT, true)
    }

    /// Where its interpreters are, for messages.
    pub(super) fn place(&self) -> &'static str {
        self.runtime.map_or("this machine", |_| "the run-time")
    }

    pub(super) fn has(&self, file: &str) -> bool {
        self.home.join(file).exists()
    }

    /// A program of this machine or of the run-time.
    pub(super) fn command(&self, program: impl AsRef<OsStr>, arguments: &[&str]) -> Command {
        let mut command = self.scratch.command(program);
        command.envs(&self.options.variables);
        command.args(arguments).current_dir(self.home).env("PYTHONDONTWRITEBYTECODE", "1");
        command.envs(self.runtime.map(|runtime| ("PATH", in_front_of_path(&runtime.join("bin")))));
        command
    }

    /// One that also has the dependencies that are installed so far.
    pub(super) fn launched(&self, words: &[impl AsRef<OsStr>]) -> Command {
        let mut command = self.command("/bin/sh", &[&format!("./{LAUNCHER}")]);
        command.args(words).env("REGROW_BUILDING", "1");
        command
    }
}
