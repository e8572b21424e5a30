//! Go modules and workspaces. Their programs are built into `bin`, as on Heroku.

use super::{Detected, server_among};
use crate::commands::Usage;
use crate::source::{capture, file_name, folder_of, path_in, regex};
use crate::version::Runtime;
use crate::{BuildPlan, Declared, DetectError, Source, Start};
use regrow_text::shell::word;
use std::collections::BTreeSet;

const GO: Runtime = Runtime {
    package: "go-nocgo",
    program: "go",
    tool_names: &["go", "golang"],
    version_files: &[".go-version"],
    default_series: &[1, 26],
};
const MANIFESTS: [&str; 2] = ["go.work", "go.mod"];

pub(super) fn start(source: &Source<'_>) -> Detected {
    let Some(manifest) = source.first_of(&MANIFESTS) else { return Ok(None) };
    let folders = main_packages(source);
    let command = |folder: &str| word(&format!("bin/{}", program_name(source, folder)));
    match (server_among(&folders), folders.first()) {
        (Some(server), _) => Ok(Some(Start::web("Go", manifest, command(server)))),
        (None, Some(first)) => {
            Err(DetectError::no_start("Go", format!("it has the programs {}", folders.join(", ")), command(first)))
        }
        (None, None) => Err(DetectError::no_start("Go", "there is no package `main`", "bin/server")),
    }
}

pub(super) fn plan(source: &Source<'_>, usage: &Usage, plan: &mut BuildPlan) -> Result<(), DetectError> {
    let Some(manifest) = source.first_of(&MANIFESTS).filter(|_| usage.installs) else { return Ok(()) };
    let text = source.text(manifest);
    let at_least = capture(r"^go\s+([0-9.]+)", &text).map(|version| format!(">={version}"));
    plan.build.add_tool(GO.package(source, Declared::in_file(manifest, at_least))?);
    if text.contains("mattn/go-sqlite3") {
        plan.build.add_compiler();
        plan.export("CGO_ENABLED=1 CC=gcc");
    }
    plan.export(r#"CGO_ENABLED="${CGO_ENABLED:-0}" GOPATH="${XDG_CACHE_HOME:-$HOME}/go""#);
    for folder in main_packages(source) {
        let program = word(&format!("bin/{}", program_name(source, folder)));
        plan.build.run(format!("go build -trimpath -buildvcs=false -o {program} {}", word(&format!("./{folder}"))));
    }
    Ok(())
}

fn main_packages<'a>(source: &Source<'a>) -> Vec<&'a str> {
    let main_function = regex(r"^func main\(\)");
    let excluded = regex("^//go:build (ignore|tools|mage)");
    let is_program = |path: &&str| {
        let code = source.code(path);
        main_function.is_match(&code) && !excluded.is_match(&code)
    };
    let is_other_module =
        |folder: &str| !folder.is_empty() && source.has(&path_in(folder, "go.mod")) && !source.has("go.work");
    let mut files = source.find(|name| name == "main.go");
    files.extend(source.find(|name| name.ends_with(".go") && !name.ends_with("_test.go")));
    let folders: BTreeSet<&str> = files.into_iter().filter(is_program).map(folder_of).collect();
    folders.into_iter().filter(|folder| !is_other_module(folder)).collect()
}

/// The name that `go install` gives it.
fn program_name(source: &Source<'_>, folder: &str) -> String {
    let module = capture(r#"^module\s+"?(\S+?)(/v[0-9]+)?"?(\s|$)"#, &source.text(&path_in(folder, "go.mod")));
    file_name(module.as_deref().unwrap_or(folder)).to_owned()
}
