//! How each language's own package manager installs an app's dependencies into its folder.

use crate::error::{Cannot, Error, Result};
use crate::tool::in_front_of_path;
use crate::tree::{self, Entry};
use crate::{Scratch, program};
use serde::Serialize;
use std::fs;
use std::path::Path;
use std::process::Command;

/// A language. An app can have several, or none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Language {
    /// `package.json`. It comes first, because the others may embed what it builds.
    Node,
    /// `requirements.txt`, or `pyproject.toml` with a `[project]`.
    Python,
    /// `Gemfile`.
    Ruby,
    /// `go.mod`.
    Go,
    /// `Cargo.toml`.
    Rust,
}

/// Makes a command that runs in the app's copy.
type Commands<'a> = &'a dyn Fn(&str, &[&str]) -> Command;

impl Language {
    pub(crate) fn of(folder: &Path) -> Vec<Language> {
        let has = |file: &str| folder.join(file).is_file();
        let is_project = regrow_text::read(&folder.join("pyproject.toml")).is_ok_and(|text| text.contains("[project]"));
        let all = [
            (Language::Node, has("package.json")),
            (Language::Python, has("requirements.txt") || is_project),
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

    /// Lines for the launcher.
    pub(super) fn environment(self) -> &'static str {
        match self {
            Language::Node => "export NODE_ENV=\"${NODE_ENV:-production}\"\n",
            // Files of all versions have the same time, so Python would take old bytecode for current.
            Language::Python => {
                "export PYTHONPATH=\"/opt/$app/vendor/python\" PYTHONUNBUFFERED=1 PYTHONDONTWRITEBYTECODE=1\n"
            }
            Language::Ruby => "export BUNDLE_PATH=vendor/bundle BUNDLE_WITHOUT=development:test BUNDLE_FROZEN=true\n",
            Language::Go | Language::Rust => "",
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

    pub(super) fn install(self, scratch: &Scratch, home: &Path, runtime: Option<&Path>) -> Result<()> {
        let command = |program: &str, arguments: &[&str]| {
            let mut command = scratch.command(program);
            command.args(arguments).current_dir(home);
            command.envs(runtime.map(|runtime| ("PATH", in_front_of_path(&runtime.join("bin")))));
            command
        };
        match self {
            Language::Node => node(&command, home),
            Language::Python => python(&command, home),
            Language::Ruby => ruby(&command, home),
            Language::Go => {
                let arguments = ["build", "-trimpath", "-buildvcs=false", "-o", "bin/", "./..."];
                let cgo = std::env::var_os("CGO_ENABLED").unwrap_or_else(|| "0".into());
                program::run(command("go", &arguments).env("CGO_ENABLED", cgo))
            }
            Language::Rust => {
                let mut cargo = command("cargo", &["install", "--path", ".", "--root", ".", "--no-track", "--force"]);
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

fn node(command: Commands<'_>, home: &Path) -> Result<()> {
    let is_locked = ["package-lock.json", "npm-shrinkwrap.json"].iter().any(|file| home.join(file).exists());
    let foreign = ["yarn.lock", "pnpm-lock.yaml", "bun.lock"].into_iter().find(|file| home.join(file).exists());
    if let Some(lock) = foreign.filter(|_| !is_locked) {
        let help = "install them with your package manager, and add --no-install";
        return Err(Error::Input(format!("npm would ignore the versions in {lock}: {help}")));
    }
    let npm = |words: &[&str]| {
        program::run(command("npm", words).args(["--no-audit", "--no-fund", "--no-update-notifier", "--loglevel=warn"]))
    };
    // Without a package-lock.json, npm would write one with the name of the temporary folder.
    let lock = if is_locked { "--package-lock" } else { "--no-package-lock" };
    npm(&[if is_locked { "ci" } else { "install" }, "--include=dev", lock])?;
    npm(&["run", "build", "--if-present"])?;
    npm(&["prune", "--omit=dev", "--no-save", lock])?;
    tree::remove(&home.join("node_modules/.cache"))
}

fn python(command: Commands<'_>, home: &Path) -> Result<()> {
    let (requirements, vendor) = (home.join("requirements.txt"), home.join("vendor/python"));
    let mut pip =
        command("python3", &["-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-compile"]);
    pip.args(["--no-warn-conflicts", "--target"]).arg(&vendor).env("PIP_ROOT_USER_ACTION", "ignore");
    if !requirements.exists() {
        pip.arg(".");
    } else if regrow_text::read(&requirements)?.lines().map(str::trim).all(|it| it.is_empty() || it.starts_with('#')) {
        return Ok(());
    } else {
        pip.args(["--requirement", "requirements.txt"]);
    }
    program::run(pip.env("PYTHONDONTWRITEBYTECODE", "1"))?;
    fs::create_dir_all(&vendor).cannot("create", &vendor)?;
    // Takes out the paths of this machine.
    for (path, entry) in tree::list_all(&vendor)? {
        let file = vendor.join(&path);
        if ["*.dist-info/direct_url.json", "*.dist-info/RECORD"].iter().any(|pattern| tree::matches(pattern, &path)) {
            if path.ends_with("RECORD") { shorten_record(&file)? } else { tree::remove(&file)? }
        } else if path.starts_with("bin") && matches!(entry, Entry::File { .. }) {
            let script = fs::read(&file).cannot("read", &file)?;
            if let Some(script) = portable(&String::from_utf8_lossy(&script)) {
                fs::write(&file, script).cannot("write", &file)?;
            }
        }
    }
    Ok(())
}

/// Removes the checksums of the files that were changed or removed.
fn shorten_record(file: &Path) -> Result<()> {
    let text = regrow_text::read(file)?;
    let kept =
        text.split_inclusive('\n').filter(|line| !line.starts_with("../") && !line.contains("/direct_url.json,"));
    fs::write(file, kept.collect::<String>()).cannot("write", file)
}

/// A script of pip with the server's Python in its first line. For a long path pip writes three lines for `/bin/sh`.
fn portable(script: &str) -> Option<String> {
    let (first, rest) = script.strip_prefix("#!")?.split_once('\n')?;
    let body = if rest.starts_with("'''exec'") {
        rest.splitn(3, '\n').nth(2)
    } else {
        first.contains("python").then_some(rest)
    };
    Some(format!("#!/usr/bin/env python3\n{}", body?))
}

fn ruby(command: Commands<'_>, home: &Path) -> Result<()> {
    let mut bundle = command("bundle", &["install", "--quiet"]);
    bundle.envs([("BUNDLE_PATH", "vendor/bundle"), ("BUNDLE_WITHOUT", "development:test")]);
    bundle.env("BUNDLE_SILENCE_ROOT_WARNING", "1").env("BUNDLE_FROZEN", home.join("Gemfile.lock").exists().to_string());
    program::run(&mut bundle)?;
    let waste = ["vendor/bundle/ruby/*/cache", "vendor/bundle/ruby/*/extensions/*/*/*/*.log", "gem_make.out"];
    let paths = tree::list_all(home)?.into_keys();
    paths
        .filter(|path| waste.iter().any(|it| tree::matches(it, path)))
        .try_for_each(|path| tree::remove(&home.join(path)))
}
