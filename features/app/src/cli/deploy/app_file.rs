//! The file that describes an app, and the app of the working directory.

use crate::decide::project::default_name;
use regrow_build::app::{Process, procfile};
use regrow_client::bundle::{self, DEFAULT};
use regrow_client::exit::Failure;
use regrow_compose::FILE_NAMES as COMPOSE_FILES;
use regrow_model::Name;
use regrow_model::spec::Spec;
use std::path::{Path, PathBuf};

pub(super) enum AppFile {
    /// With its text.
    Spec(Box<Spec>, String),
    Procfile(Vec<Process>),
    /// With its name.
    Dockerfile(String),
    /// With its name.
    Compose(String),
    /// There is none, so the app's command follows from its code.
    Missing,
}

/// The app that the files in a folder describe.
pub(crate) struct FolderApp {
    pub(crate) name: Name,
    /// Its folder, if it is only named after that.
    pub(crate) named_after: Option<PathBuf>,
    /// No file describes it, so the folder may be that of no app at all.
    pub(crate) is_guess: bool,
}

impl AppFile {
    pub(super) fn read(folder: &Path, name: &str, copy: Option<&Name>) -> Result<AppFile, Failure> {
        let is_yaml = name.ends_with(".yaml") || name.ends_with(".yml");
        Ok(match name {
            _ if !is_yaml && ["dockerfile", "containerfile"].iter().any(|word| name.to_lowercase().contains(word)) => {
                AppFile::Dockerfile(name.to_owned())
            }
            _ if name.contains('/') => {
                return Err(Failure::usage("--file names a file in the app's folder; name that with --folder"));
            }
            "Procfile" => AppFile::Procfile(procfile::read(folder)?),
            _ if name.contains("compose") => AppFile::Compose(name.to_owned()),
            _ => {
                let (spec, text) = bundle::read_app(&folder.join(name), copy.map(Name::as_str))?;
                AppFile::Spec(Box::new(spec), text)
            }
        })
    }
}

/// The app whose folder is the working directory.
///
/// Errors: the folder's spec cannot be read.
pub(crate) fn app_here() -> Result<Option<FolderApp>, Failure> {
    let Ok(folder) = std::env::current_dir() else { return Ok(None) };
    match default_file(&folder, true) {
        Ok(Some(DEFAULT)) => {
            let (spec, _) = bundle::read_app(Path::new(DEFAULT), None)?;
            Ok(spec.app.map(|name| FolderApp { name, named_after: None, is_guess: false }))
        }
        Ok(None) if !procfile::has_default(&folder) && !has_code(&folder) => Ok(None),
        Ok(file) => {
            let is_guess = file.is_none() && !procfile::has_default(&folder);
            Ok(Name::new(&default_name(&folder)).ok().map(|name| FolderApp {
                name,
                named_after: Some(folder),
                is_guess,
            }))
        }
        Err(_) => Ok(None),
    }
}

/// `is_printed`: the spec is only printed, perhaps into the folder.
pub(super) fn default_file(folder: &Path, is_printed: bool) -> Result<Option<&'static str>, Failure> {
    let has = |file: &&str| folder.join(file).symlink_metadata().is_ok();
    // `--print >regrow.yaml` creates the file before this command runs.
    let is_output = is_printed && folder.join(DEFAULT).metadata().is_ok_and(|file| file.len() == 0);
    if has(&DEFAULT) && !is_output {
        Ok(Some(DEFAULT))
    } else if has(&"regrow.yml") {
        Err(Failure::usage(format!("rename regrow.yml to {DEFAULT}")))
    } else if has(&"Procfile") && has(&"Dockerfile") && !is_printed {
        Err(Failure::usage(
            "there is a Procfile and a Dockerfile, so it is not clear whether the app runs in containers",
        )
        .with_hint("add `--file Procfile` or `--file Dockerfile`"))
    } else {
        // Reading a Procfile under a wrong name says how to rename it.
        let misnamed = || procfile::lookalike(folder).map(|_| "Procfile");
        Ok(["Procfile", "Dockerfile"].into_iter().find(has).or(compose_file(folder)).or_else(misnamed))
    }
}

pub(super) fn compose_file(folder: &Path) -> Option<&'static str> {
    COMPOSE_FILES.into_iter().find(|file| folder.join(file).exists())
}

/// A quick test, so that a command in any other folder does not ask the cluster for its apps.
fn has_code(folder: &Path) -> bool {
    let mut names = folder.read_dir().into_iter().flatten().flatten().map(|entry| entry.file_name());
    names.any(|name| regrow_detect::may_be_of_app(&name.to_string_lossy()))
}
