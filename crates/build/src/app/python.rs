//! The steps of a Python app. Source: Heroku, "Python Support" and "Django and Static Assets".

use super::installer::Installer;
use super::python_cache;
use crate::error::{Cannot, Result};
use crate::tree::{self, Entry};
use crate::{program, say};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

pub(super) const VENDOR: &str = "vendor/python";

/// Each lock file with the programs that read it, and the command that prints it for pip.
const LOCKS: [(&str, &str, &str); 3] = [
    ("uv.lock", "uv>=0.6,<1", "uv export --quiet --frozen --no-default-groups --no-hashes"),
    ("poetry.lock", "poetry>=2,<3 poetry-plugin-export>=1.9,<2", "poetry export --only main --without-hashes"),
    ("Pipfile.lock", "pipenv>=2024", "pipenv requirements"),
];

/// Most files of requirements that include each other in a row.
const INCLUDES_MAX: usize = 8;

/// Python reads `.pth` files only in folders that were added this way.
const SITE: &str = "import os\nimport site\n\nsite.addsitedir(os.path.dirname(__file__))\n";

pub(super) fn is_used(folder: &Path) -> bool {
    let project = regrow_text::read(&folder.join("pyproject.toml")).unwrap_or_default();
    let has = |file: &str| folder.join(file).is_file();
    let is_setup = regrow_text::read(&folder.join("setup.py")).is_ok_and(|text| text.contains("install_requires"));
    has("requirements.txt")
        || LOCKS.iter().any(|(lock, ..)| has(lock))
        || is_setup
        || ["[project]", "[tool.poetry]"].iter().any(|it| project.contains(it))
}

pub(super) fn install(installer: &Installer<'_>) -> Result<()> {
    hook(installer, "bin/pre_compile")?;
    let home = installer.home;
    let vendor = installer.home.join(VENDOR);
    let text = requirements(installer)?;
    if text.lines().map(str::trim).any(|it| !it.is_empty() && !it.starts_with('#')) {
        let key = python_cache::key(installer, &text);
        if !key.as_ref().is_some_and(|key| python_cache::restore(installer, key)) {
            let mut copies = Vec::new();
            let file = without_editables(&home.join("requirements.txt"), &text, 0, &mut copies)?;
            program::run(pip(installer, &vendor).arg("--requirement").arg(file))?;
            copies.iter().try_for_each(|copy| tree::remove(copy))?;
            fs::create_dir_all(&vendor).cannot("create", &vendor)?;
            remove_own_paths(&vendor)?;
            python_cache::compile(installer);
            key.map(|key| python_cache::save(installer, &key)).transpose()?;
        }
    }
    if installer.compiles_assets && vendor.join("django").is_dir() {
        collect_static(installer)?;
    }
    hook(installer, "bin/post_compile")
}

/// Debian has no `python`.
pub(super) fn add_alias(home: &Path) -> Result<()> {
    let alias = format!("{VENDOR}/bin/python");
    if home.join(&alias).symlink_metadata().is_ok() {
        Ok(())
    } else {
        tree::write(home, &alias, "#!/bin/sh\nexec python3 \"$@\"\n", true)
    }
}

fn hook(installer: &Installer<'_>, script: &str) -> Result<()> {
    if !installer.has(script) {
        return Ok(());
    }
    add_alias(installer.home)?;
    tree::set_mode(&installer.home.join(script), &Entry::File { is_executable: true })?;
    program::run(&mut installer.launched(&[script])).map_err(|error| error.of(script))
}

fn pip(installer: &Installer<'_>, target: &Path) -> Command {
    let mut pip = installer.command("python3", &["-m", "pip", "install", "--quiet", "--disable-pip-version-check"]);
    pip.args(["--no-compile", "--no-warn-conflicts", "--upgrade", "--target"])
        .arg(target)
        .env("PIP_ROOT_USER_ACTION", "ignore");
    pip
}

/// The app's requirements in pip's form.
fn requirements(installer: &Installer<'_>) -> Result<String> {
    if installer.has("requirements.txt") {
        return Ok(regrow_text::read(&installer.home.join("requirements.txt"))?);
    }
    let Some((lock, packages, export)) = LOCKS.iter().find(|(lock, ..)| installer.has(lock)) else {
        return Ok(".".to_owned());
    };
    let (name, arguments) = export.split_once(' ').unwrap_or_default();
    let folder = installer.scratch.folder(name)?;
    program::run(pip(installer, &folder).args(packages.split(' ')))
        .map_err(|error| error.of(format!("{lock} needs {name}")))?;
    let mut export = installer.command(folder.join("bin").join(name), &Vec::from_iter(arguments.split(' ')));
    export.env("PYTHONPATH", &folder).envs([
        ("POETRY_VIRTUALENVS_CREATE", "false"),
        ("UV_PYTHON_DOWNLOADS", "never"),
        ("UV_PYTHON", "python3"),
    ]);
    let project = regrow_text::read(&installer.home.join("pyproject.toml")).unwrap_or_default().replace(' ', "");
    // Poetry leaves out the project itself, which must be installed if it has commands or is not at the top.
    let has_own = name == "poetry"
        && !project.contains("package-mode=false")
        && (project.contains(".scripts]") || installer.has("src"));
    Ok(program::output(&mut export, "")? + if has_own { "\n." } else { "" })
}

/// Writes a copy beside a file of requirements, and one of each that it includes. An editable requirement would only be a link
/// to the temporary folder, so it becomes a plain one.
fn without_editables(file: &Path, text: &str, depth: usize, copies: &mut Vec<PathBuf>) -> Result<PathBuf> {
    let mut plain = String::new();
    for line in text.lines() {
        let value = |flags: [&str; 2]| {
            flags.iter().find_map(|it| line.trim().strip_prefix(it)).map(|it| it.trim_start_matches([' ', '=']))
        };
        let included = value(["--requirement", "-r"])
            .and_then(|it| it.split(" #").next())
            .map(|it| file.with_file_name(it.trim()));
        plain += &match (value(["--editable", "-e"]), included.filter(|it| it.is_file() && depth < INCLUDES_MAX)) {
            // A bare word would be looked up in the index.
            (Some(folder), _) if !folder.contains([':', '/']) && !folder.starts_with('.') => format!("./{folder}\n"),
            (Some(source), _) => format!("{source}\n"),
            (None, Some(other)) => {
                let copy = without_editables(&other, &regrow_text::read(&other)?, depth + 1, copies)?;
                format!("-r {}\n", regrow_text::shell::quoted(&copy.to_string_lossy()))
            }
            (None, None) => format!("{line}\n"),
        };
    }
    let copy = file.with_file_name(format!(".regrow-{}", file.file_name().unwrap_or_default().display()));
    fs::write(&copy, plain).cannot("write", &copy)?;
    copies.push(copy.clone());
    Ok(copy)
}

/// A failure is only a warning: many apps have no `STATIC_ROOT`, or collect their files where they run.
fn collect_static(installer: &Installer<'_>) -> Result<()> {
    let is_foreign = |path: &Path| ["/vendor", "node_modules", ".*"].iter().any(|it| tree::matches(it, path));
    let own = || tree::list(installer.home, Path::new(""), &is_foreign).map(|all| all.into_keys());
    let script = own()?.filter(|path| path.ends_with("manage.py")).min_by_key(|path| path.iter().count());
    let is_off = std::env::var("DISABLE_COLLECTSTATIC").is_ok_and(|value| !matches!(&*value, "" | "0"));
    let Some(script) = script.filter(|_| !is_off) else { return Ok(()) };
    match program::output(installer.launched(&["python3"]).arg(script).args(["collectstatic", "--noinput"]), "") {
        Ok(_) => say("Collected Django's static files."),
        Err(error) => say(format!(
            "warning: Django's static files are not collected: {}\n  \
             set the variables that its settings need, or DISABLE_COLLECTSTATIC=1 if it needs no such files",
            error.to_string().lines().rfind(|line| line.contains(": ")).unwrap_or_default()
        )),
    }
    // Django lists them in the order of the disk.
    for file in own()?.filter(|path| path.ends_with("staticfiles.json")).map(|path| installer.home.join(path)) {
        if let Ok(mut manifest) = serde_json::from_slice::<serde_json::Value>(&fs::read(&file).cannot("read", &file)?) {
            manifest.sort_all_objects();
            fs::write(&file, manifest.to_string()).cannot("write", &file)?;
        }
    }
    Ok(())
}

/// Takes out the paths of this machine.
fn remove_own_paths(vendor: &Path) -> Result<()> {
    for (path, entry) in tree::list_all(vendor)? {
        let file = vendor.join(&path);
        if ["*.dist-info/direct_url.json", "*.dist-info/RECORD"].iter().any(|pattern| tree::matches(pattern, &path)) {
            if path.ends_with("RECORD") { shorten_record(&file)? } else { tree::remove(&file)? }
        } else if tree::matches("/*.pth", &path) && !vendor.join("sitecustomize.py").exists() {
            tree::write(vendor, "sitecustomize.py", SITE, false)?;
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
