//! How each language's own package manager installs an app's dependencies into its folder.

use super::installer::Installer;
use super::{node, python, ruby};
use crate::error::Result;
use crate::program;
use serde::Serialize;
use std::path::Path;

/// A language. An app can have several, or none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Language {
    /// `package.json`. It comes first, because the others may embed what it builds.
    Node,
    /// `requirements.txt`, a lock file, or a project.
    Python,
    /// `Gemfile`.
    Ruby,
    /// `go.mod`.
    Go,
    /// `Cargo.toml`.
    Rust,
}

impl Language {
    pub(crate) fn of(folder: &Path) -> Vec<Language> {
        let has = |file: &str| folder.join(file).is_file();
        let all = [
            (Language::Node, has("package.json")),
            (Language::Python, python::is_used(folder)),
            (Language::Ruby, has("Gemfile")),
            (Language::Go, has("go.mod")),
            (Language::Rust, has("Cargo.toml")),
        ];
        all.into_iter().filter_map(|(language, is_used)| is_used.then_some(language)).collect()
    }

    /// Patterns of what a developer has installed or built, which is not copied.
    pub(super) fn installed(self) -> &'static [&'static str] {
        match self {
            Language::Node => &["node_modules"],
            Language::Python => &["/.venv", "/venv", "/vendor/python"],
            Language::Ruby => &["/.bundle", "/vendor/bundle"],
            Language::Go => &[],
            Language::Rust => &["/target"],
        }
    }

    /// The packages that run it: on Debian, and on Fedora.
    pub(crate) fn interpreters(self) -> &'static [(&'static str, &'static str)] {
        match self {
            Language::Node => &[("nodejs", "nodejs")],
            Language::Python => &[("python3", "python3")],
            Language::Ruby => &[("ruby", "ruby"), ("ruby-bundler", "rubygem-bundler")],
            Language::Go | Language::Rust => &[],
        }
    }

    pub(super) fn install(self, installer: &Installer<'_>) -> Result<()> {
        let Installer { scratch, home, .. } = installer;
        match self {
            Language::Node => node::install(installer),
            Language::Python => python::install(installer).and_then(|()| python::add_alias(home)),
            Language::Ruby => ruby::install(installer),
            Language::Go => {
                let arguments = ["build", "-trimpath", "-buildvcs=false", "-o", "bin/", "./..."];
                let cgo = std::env::var_os("CGO_ENABLED").unwrap_or_else(|| "0".into());
                program::run(installer.command("go", &arguments).env("CGO_ENABLED", cgo))
            }
            Language::Rust => {
                let mut cargo =
                    installer.command("cargo", &["install", "--path", ".", "--root", ".", "--no-track", "--force"]);
                cargo.args(home.join("Cargo.lock").exists().then_some("--locked"));
                // Programs have the paths of their sources in them.
                let mut flags: Vec<String> =
                    std::env::var("RUSTFLAGS").unwrap_or_default().split_whitespace().map(str::to_owned).collect();
                flags.push(format!("--remap-path-prefix={}=", scratch.root().display()));
                let target = scratch.folder("target")?;
                program::run(cargo.env("CARGO_ENCODED_RUSTFLAGS", flags.join("\x1f")).arg("--target-dir").arg(target))
            }
        }
    }
}
