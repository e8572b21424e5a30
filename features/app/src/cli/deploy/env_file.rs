//! Keeps the file of `--env-file` out of a release, and names other files that stay out.

use super::app_folder::AppFolder;
use crate::cli::git;
use crate::decide::default_spec::Settings;
use regrow_build::app::Slug;
use regrow_client::exit::{Failure, plain, say};
use std::path::{Path, PathBuf};

const NAMED_MAX: usize = 3;
const REMEDY: &str = "add it to .gitignore or .regrowignore";

/// The shipped paths in the app's own folder.
///
/// Errors: a file with variables would be shipped, or is missing.
pub(super) fn checked_sources(
    folder: &AppFolder<'_>,
    slug: &Slug<'_>,
    env_file: Option<&Path>,
    current: &Settings,
) -> Result<Vec<PathBuf>, Failure> {
    let sources = slug.source_paths()?;
    match env_file {
        Some(path) => check_not_shipped(path, &folder.top, &sources)?,
        None => check_without_env_file(folder, current)?,
    }
    if let Some(copy) = &folder.flags.copy {
        let remedy = format!("`copies.{copy}.inherited_files` in the spec gives it such a file");
        say_left_out(&slug.withheld_paths()?, "The copy does not get the app's secrets in", &remedy);
    }
    let committed = git::committed_but_ignored(&folder.top).into_iter().map(PathBuf::from);
    let is_left_out = |path: &PathBuf| sources.binary_search(path).is_err() && folder.top.join(path).is_file();
    let remedy = "a line `!PATH` in .regrowignore ships such a file";
    say_left_out(&Vec::from_iter(committed.filter(is_left_out)), "Committed, but ignored and so not shipped:", remedy);
    Ok(sources.iter().filter_map(|path| Some(path.strip_prefix(folder.member()).ok()?.to_owned())).collect())
}

fn say_left_out(paths: &[PathBuf], finding: &str, remedy: &str) {
    if paths.is_empty() {
        return;
    }
    let mut names = Vec::from_iter(paths.iter().take(NAMED_MAX).map(|path| plain(&path.to_string_lossy())));
    names.extend((paths.len() > NAMED_MAX).then(|| format!("and {} more", paths.len() - NAMED_MAX)));
    say(format!("{finding} {}\n  {remedy}", names.join(", ")));
}

/// A Compose file then reads `.env`, which must not replace the secrets of another file, or give a copy those of the app.
fn check_without_env_file(folder: &AppFolder<'_>, current: &Settings) -> Result<(), Failure> {
    let has_default = folder.path.join(".env").is_file();
    if !folder.is_compose() {
        if has_default && current.sizes.is_empty() {
            say(".env stays on this machine. To give the app such variables, add `--env-file FILE`.");
        }
        Ok(())
    } else if let Some(file) = &current.env_file {
        let deploy = &folder.deploy;
        Err(Failure::usage(format!("{deploy} has its variables from a file: add `--env-file {}` again", plain(file))))
    } else if has_default && folder.flags.copy.is_some() {
        Err(Failure::usage("the copy would get the app's passwords from .env: add `--env-file FILE` with its own"))
    } else {
        Ok(())
    }
}

/// Refuses an environment file that is among the `sources` of the app in `folder`, and names others of its kind. To leave it out
/// would not be enough: a later deploy without the flag would ship it.
fn check_not_shipped(file: &Path, folder: &Path, sources: &[PathBuf]) -> Result<(), Failure> {
    if file
        .canonicalize()
        .is_ok_and(|file| file.strip_prefix(folder).is_ok_and(|relative| sources.iter().any(|other| other == relative)))
    {
        return Err(Failure::usage(format!("{} would be shipped with the app", file.display())).with_hint(REMEDY));
    }
    report_shipped(sources);
    Ok(())
}

/// Names the environment files among the `sources` of an app.
fn report_shipped(sources: &[PathBuf]) {
    let is_example = |name: &str| ["example", "sample", "template", "dist"].iter().any(|suffix| name.ends_with(suffix));
    for name in
        sources.iter().filter_map(|path| path.to_str()).filter(|name| name.starts_with(".env.") && !is_example(name))
    {
        say(format!("{} is shipped with the app. If it has secrets, {REMEDY}.", plain(name)));
    }
}
