//! The build of an app as data. A node carries it out, and knows no language.

use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// The packages and the commands that make an app runnable.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BuildPlan {
    /// The packages at `/runtime`, in the build and on all nodes.
    pub runtime: Vec<Package>,
    /// Installs the dependencies. Its result is reused while its inputs are the same.
    pub install: Stage,
    /// The files that `install` sees.
    pub install_inputs: InstallInputs,
    /// Whether the app's processes need the dependencies. A static site needs them only for its build.
    pub ships_dependencies: bool,
    /// Runs for each release, with all files.
    pub build: Stage,
    /// Folders whose new files are left out of the release, as paths at any depth.
    pub discarded: BTreeSet<String>,
    /// Lines for the shell that set the variables of the build and of the app.
    pub exports: Vec<String>,
}

/// Some commands of a build.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Stage {
    /// The packages at `/tools`, which are not shipped.
    pub tools: Vec<Package>,
    /// They run in this order, in `/app`.
    pub steps: Vec<Step>,
}

/// One command of a build.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Step {
    /// A line for the shell.
    pub command: String,
    /// With this, a failure is reported as this warning, and the build continues.
    pub warning: Option<String>,
}

/// The files that the dependencies follow from.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum InstallInputs {
    /// Manifests and lock files.
    Files(BTreeSet<String>),
    /// The installation runs or copies the app's own code.
    All,
}

/// A package of conda-forge.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Package {
    /// As `nodejs`.
    pub name: String,
    /// The version that the app asks for.
    pub declared: Option<Declared>,
    /// The versions to try first, in conda's syntax.
    pub preferred: String,
    /// The versions to try if the channel has none of those.
    pub accepted: String,
    /// A program of the nodes that can take its place while the channel is unreachable.
    pub program: Option<String>,
}

/// A version in a file of the app.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Declared {
    /// As it is written.
    pub text: String,
    /// The file that has it.
    pub file: String,
}

impl BuildPlan {
    /// The file that has the plan as JSON, in a tree that a node has yet to build.
    pub const FILE: &str = ".regrow-plan.json";

    /// Whether the app runs from its files as they are.
    pub fn is_empty(&self) -> bool {
        self.runtime.is_empty() && self.install.steps.is_empty() && self.build.steps.is_empty()
    }

    /// Those of the runtime and of both stages. A name can come more than once.
    pub fn packages(&self) -> impl Iterator<Item = &Package> {
        self.runtime.iter().chain(&self.install.tools).chain(&self.build.tools)
    }

    /// Gives the installation a compiler. Returns `false` if it had one.
    pub fn add_compiler(&mut self) -> bool {
        let before = self.install.tools.len();
        self.install.add_compiler();
        // node-gyp is written in Python.
        let has = |name: &str| self.packages().any(|package| package.name == name);
        if has("nodejs") && !has("python") {
            self.install.add_tool(Package::series("python", "3.11"));
        }
        self.install.tools.len() > before
    }

    pub(crate) fn add_to_runtime(&mut self, package: Package) {
        add_once(&mut self.runtime, package);
    }

    pub(crate) fn export(&mut self, assignments: &str) {
        self.exports.push(format!("export {assignments}"));
    }
}

impl Stage {
    pub(crate) fn run(&mut self, command: impl Into<String>) {
        self.steps.push(Step { command: command.into(), warning: None });
    }

    pub(crate) fn add_tool(&mut self, package: Package) {
        add_once(&mut self.tools, package);
    }

    /// GCC 14 and 15 refuse C that many native extensions still have.
    pub(crate) fn add_compiler(&mut self) {
        ["gcc", "gxx"].into_iter().for_each(|name| self.add_tool(Package::series(name, "13")));
        ["make", "pkg-config"].into_iter().for_each(|name| self.add_tool(Package::any(name)));
    }
}

impl InstallInputs {
    /// Whether the installation sees a file of the app.
    pub fn contains(&self, path: &str) -> bool {
        match self {
            InstallInputs::Files(files) => files.contains(path) || crate::launcher::is_part(path),
            InstallInputs::All => true,
        }
    }

    pub(crate) fn add<'a>(&mut self, paths: impl IntoIterator<Item = &'a str>) {
        if let InstallInputs::Files(files) = self {
            files.extend(paths.into_iter().map(str::to_owned));
        }
    }
}

impl Default for InstallInputs {
    fn default() -> InstallInputs {
        InstallInputs::Files(BTreeSet::new())
    }
}

impl Package {
    pub(crate) fn any(name: &str) -> Package {
        Package {
            name: name.to_owned(),
            declared: None,
            preferred: "*".to_owned(),
            accepted: "*".to_owned(),
            program: None,
        }
    }

    pub(crate) fn series(name: &str, series: &str) -> Package {
        Package { preferred: format!("{series}.*"), accepted: format!("{series}.*"), ..Package::any(name) }
    }
}

/// As `python 3.12 (.python-version)`.
impl fmt::Display for Package {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.declared {
            Some(Declared { text, file }) => write!(f, "{} {text} ({file})", self.name),
            None => f.write_str(&self.name),
        }
    }
}

fn add_once(packages: &mut Vec<Package>, package: Package) {
    if packages.iter().all(|known| known.name != package.name) {
        packages.push(package);
    }
}
