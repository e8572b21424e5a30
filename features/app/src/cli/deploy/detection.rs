//! Asks `regrow_detect` about a folder, and says what it has found.

use super::diff::plain_lines;
use super::kept_files;
use crate::decide::default_spec::DefaultSpec;
use regrow_build::app::{Process, Slug, SourceFiles};
use regrow_client::exit::{Failure, plain, say};
use regrow_detect::{BuildPlan, Commands, DetectError, Start};
use regrow_model::spec::{Provider, Spec};
use std::path::Path;

const MANIFESTS: [&str; 9] = [
    "package.json",
    "requirements.txt",
    "pyproject.toml",
    "Pipfile",
    "Gemfile",
    "composer.json",
    "go.mod",
    "Cargo.toml",
    "pom.xml",
];
const WORKSPACE_FILES: [&str; 2] = ["package.json", "pnpm-workspace.yaml"];

pub(super) fn has_manifest(folder: &Path) -> bool {
    MANIFESTS.iter().any(|file| folder.join(file).is_file())
}

/// The folder above this one, within its repository, whose workspace has it as a package.
pub(super) fn workspace_of(folder: &Path) -> Option<&Path> {
    let below_repository = folder.ancestors().take_while(|inner| !inner.join(".git").exists());
    let lists_it = |top: &&Path| {
        let paths = WORKSPACE_FILES.into_iter().filter(|file| top.join(file).is_file()).map(str::to_owned).collect();
        let member = folder.strip_prefix(top).ok().and_then(Path::to_str).unwrap_or_default();
        SourceFiles { folder: top, paths }.detect("", |source| regrow_detect::is_workspace_member(source, member))
    };
    below_repository.filter_map(Path::parent).find(lists_it).filter(|_| folder.join("package.json").is_file())
}

/// The lines of a Procfile in a package of a workspace.
pub(super) fn in_member(processes: &[Process], member: &str) -> Vec<Process> {
    if member.is_empty() {
        return processes.to_vec();
    }
    let folder = regrow_text::shell::word(&format!("./{member}"));
    let moved = |process: &Process| Process {
        name: process.name.clone(),
        command: format!("cd {folder} || exit; {}", process.shell_line()),
    };
    processes.iter().map(moved).collect()
}

/// The Procfile that a folder does not have.
pub(super) fn processes(
    files: &SourceFiles<'_>,
    member: &str,
    default: &DefaultSpec<'_>,
) -> Result<Vec<Process>, Failure> {
    let Start { framework, evidence, command, migration, is_web, advice } =
        files.detect(member, regrow_detect::start).map_err(refusal)?;
    let has_web = !default.domains.is_empty() || default.current.sizes.contains_key(&format!("{}-web", default.app));
    let name = if is_web || has_web { "web" } else { "worker" };
    let mut processes = vec![Process { name: name.to_owned(), command }];
    processes.extend(migration.map(|command| Process { name: "release".to_owned(), command }));
    say(format!("Detected {framework}, by {}. A Procfile can change how it starts:", plain(&evidence)));
    processes.iter().for_each(|process| say(format!("  {}: {}", process.name, plain(&process.command))));
    if let Some(advice) = advice.filter(|_| !default.current.is_released) {
        say(format!("warning: {advice}"));
    }
    Ok(processes)
}

/// A database that Regrow has just given to an app has no tables.
pub(super) fn warn_of_missing_migration(files: &SourceFiles<'_>, processes: &[Process]) {
    let migrates = processes.iter().any(|process| process.name == "release" || process.command.contains("migrate"));
    if !migrates && let Ok(Start { migration: Some(line), .. }) = files.detect("", regrow_detect::start) {
        say(format!("warning: nothing migrates the database; add `release: {}` to the Procfile", plain(&line)));
    }
}

/// Adds the app's source, and the plan of its build if it needs one.
pub(super) fn add_plan(slug: &mut Slug<'_>, member: &str, spec: &Spec, installs: bool) -> Result<(), Failure> {
    let processes = spec.groups.values().filter(|group| group.provider == Provider::Process);
    let commands = Commands {
        processes: processes.map(|group| group.command.clone()).collect(),
        build: spec.build.clone(),
        packages: spec.packages.iter().map(|text| text.parse()).collect::<Result<_, _>>().map_err(Failure::usage)?,
        installs,
    };
    let plan = slug.source_files()?.detect(member, |source| regrow_detect::plan(source, &commands)).map_err(refusal)?;
    slug.add_sources(installs)?;
    let seeded = kept_files::move_to_seeds(slug, spec)?;
    if plan.is_empty() && seeded.is_empty() {
        slug.files.retain(|path, _| !Path::new(path).ends_with(".npmrc"));
        return Ok(());
    }
    for (path, text) in regrow_detect::generated_files(&plan, &seeded) {
        slug.add_text(&path, &text, true)?;
    }
    slug.add_text(BuildPlan::FILE, &serde_json::json!(plan).to_string(), false)?;
    slug.plan = Some(plan);
    Ok(())
}

/// For `--dry-run`.
pub(super) fn show(plan: &BuildPlan) {
    say("Nothing is built in a dry run, so the app's files count as changed. A node would build it with:");
    let packages: std::collections::BTreeSet<String> = plan.packages().map(ToString::to_string).collect();
    let steps = plan.install.steps.iter().chain(&plan.build.steps).map(|step| format!("$ {}", step.command));
    packages.into_iter().chain(steps).for_each(|line| say(format!("  {}", plain(&line))));
}

fn refusal(error: DetectError) -> Failure {
    Failure::usage(plain_lines(&error.to_string()))
}
