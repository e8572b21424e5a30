//! Finds restic on a node, or installs it.

use super::folder::{BackupFolder, create_private};
use crate::error::{OrderError, cannot};
use regrow_model::Digest;
use regrow_node::exec::base_environment;
use regrow_node::{blocking, program};
use regrow_programs::{Downloads, ProgramSet};
use std::ffi::OsStr;
use std::fmt::Display;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use tokio::sync::Mutex;

/// Earlier ones cannot leave out an extended attribute in a restore.
const VERSION_MIN: [u32; 2] = [0, 18];
const INSTALL_TIME_MAX: Duration = Duration::from_secs(600);
/// The variables of the agent that the installer and restic get.
pub(crate) const PROXY_VARIABLES: [&str; 5] = ["https_proxy", "HTTPS_PROXY", "http_proxy", "no_proxy", "NO_PROXY"];
const EXECUTABLE_BITS: u32 = 0o111;

/// Its lock also lets only one installation run at a time.
static SYSTEM_RESTIC: Mutex<SystemRestic> = Mutex::const_new(SystemRestic { accepted: None });

/// The restic in the agent's `PATH`. Asking for its version takes 30 ms, so each file is accepted only once.
struct SystemRestic {
    accepted: Option<ProgramFile>,
}

/// An upgrade or a downgrade of a program changes this.
#[derive(Clone, PartialEq, Eq)]
struct ProgramFile {
    path: PathBuf,
    bytes: u64,
    modified: SystemTime,
}

/// The program to run.
pub(crate) async fn restic(folder: &BackupFolder, downloads: &Downloads) -> Result<PathBuf, OrderError> {
    let mut system = SYSTEM_RESTIC.lock().await;
    let set = ProgramSet::named("restic").expect("the catalog has it");
    let installed = folder.programs().join(format!("restic-{}", Digest::of_json(&set).short()));
    if installed.exists() {
        return Ok(installed);
    }
    if let Some(program) = system.find_recent(base_environment()["PATH"].as_ref()).await {
        return Ok(program);
    }
    let earlier = std::fs::read_dir(folder.programs()).into_iter().flatten().flatten().map(|entry| entry.path());
    let earlier = Vec::from_iter(earlier);
    match install(folder, &set, downloads, &installed).await {
        Ok(()) => {
            earlier.iter().for_each(|program| _ = std::fs::remove_file(program));
            Ok(installed)
        }
        // An update that cannot be fetched must not stop the backups.
        Err(error) => earlier.into_iter().find(|program| ProgramFile::at(program.clone()).is_some()).ok_or(error),
    }
}

impl SystemRestic {
    async fn find_recent(&mut self, search_path: &OsStr) -> Option<PathBuf> {
        let folders = std::env::split_paths(search_path).filter(|folder| folder.is_absolute());
        let found = folders.map(|folder| folder.join("restic")).find_map(ProgramFile::at)?;
        if self.accepted.as_ref() != Some(&found) && !has_recent_version(&found.path).await {
            return None;
        }
        self.accepted = Some(found.clone());
        Some(found.path)
    }
}

impl ProgramFile {
    fn at(path: PathBuf) -> Option<ProgramFile> {
        let file = path.metadata().ok().filter(|file| file.is_file() && file.mode() & EXECUTABLE_BITS != 0)?;
        Some(ProgramFile { path, bytes: file.len(), modified: file.modified().ok()? })
    }
}

async fn has_recent_version(restic: &Path) -> bool {
    let mut command = program::command(&restic.to_string_lossy());
    let output = program::output(command.arg("version"), &[], program::LOCAL_TIMEOUT).await;
    output.is_ok_and(|output| is_recent(&String::from_utf8_lossy(&output)))
}

/// `output`: as `restic 0.18.1 compiled with go1.25.1 on linux/amd64`.
fn is_recent(output: &str) -> bool {
    let version = output.split_whitespace().nth(1).unwrap_or_default();
    let numbers = Vec::from_iter(version.split('.').map_while(|number| number.parse::<u32>().ok()));
    numbers.as_slice() >= VERSION_MIN.as_slice()
}

async fn install(
    folder: &BackupFolder,
    set: &ProgramSet,
    downloads: &Downloads,
    destination: &Path,
) -> Result<(), OrderError> {
    fn missing(why: impl Display) -> OrderError {
        OrderError::NoRestic(why.to_string().replace("\n  ", "; "))
    }
    tracing::info!("installing restic for backups");
    let installer = downloads.installer().await.map_err(missing)?;
    let scratch = folder.scratch()?;
    for file in set.files() {
        let path = downloads.get(file).await.map_err(missing)?;
        tokio::fs::copy(&path, scratch.path().join(file.name())).await.map_err(cannot("copy", &path))?;
    }
    let prefix = scratch.path().join("prefix");
    let words = set.install_command(
        &installer.to_string_lossy(),
        &prefix.to_string_lossy(),
        scratch.path(),
        &downloads.channel(),
    );
    let mut command = program::command(&words[0]);
    command.args(&words[1..]).envs(std::env::vars().filter(|(name, _)| PROXY_VARIABLES.contains(&name.as_str())));
    program::output(&mut command, &[], INSTALL_TIME_MAX).await.map_err(missing)?;

    // The program is linked statically, and needs nothing else of its package.
    let programs = folder.programs();
    let target = destination.to_owned();
    let kept = blocking(move || {
        create_private(&programs)?;
        regrow_sys::file::replace_with(&target, |file| {
            let mut program = std::fs::File::open(prefix.join("bin/restic"))?;
            file.set_permissions(program.metadata()?.permissions())?;
            std::io::copy(&mut program, file).map(drop)
        })
    });
    kept.await.map_err(missing)?.map_err(cannot("write", destination))
}

#[cfg(test)]
mod tests {
    #[tokio::test]
    async fn the_version_is_read_again_only_when_the_program_has_changed() {
        let folder = tempfile::tempdir().unwrap();
        let program = folder.path().join("restic");
        let put = |version: &str| {
            let script = format!("#!/bin/sh\necho run >>\"$0.runs\"\necho restic {version}\n");
            regrow_sys::file::replace(&program, script.as_bytes(), 0o755).unwrap();
        };
        let search_path = folder.path().as_os_str();
        let mut system = super::SystemRestic { accepted: None };

        put("0.18.1");
        for _ in 0..2 {
            assert_eq!(system.find_recent(search_path).await, Some(program.clone()));
        }
        assert_eq!(std::fs::read_to_string(program.with_extension("runs")).unwrap(), "run\n");
        put("0.9.6");
        assert_eq!(system.find_recent(search_path).await, None);
    }

    #[test]
    fn only_a_recent_restic_of_the_node_is_used() {
        for (output, expected) in [
            ("restic 0.18.1 (2c4a49a-dirty) compiled with go1.25.1", true),
            ("restic 1.0.0 compiled", true),
            ("restic 0.14.0 compiled with go1.19.8", false),
            ("restic 0.9.6", false),
            ("", false),
        ] {
            assert_eq!(super::is_recent(output), expected, "{output}");
        }
    }
}
