//! The databases that Regrow runs itself. Their manager copies a Valkey, and opens a restored copy of a Valkey or an archive.

use super::command::{self, Exit};
use crate::error::{OrderError, cannot};
use crate::order::{DataPaths, Outcome};
use regrow_agent::Agent;
use regrow_model::Workload;
use regrow_model::database::UNUSABLE_COPY_CODE;
use regrow_scheduler::group::one_off::OneOff;
use std::fs;
use std::os::unix::fs::{MetadataExt, chown};
use std::path::Path;

/// Points each path to a consistent copy in the scratch folder.
pub(crate) async fn snapshot(
    agent: &Agent,
    manager: &OneOff,
    paths: &mut DataPaths,
    scratch: &Path,
) -> Result<(), OrderError> {
    for (number, path) in paths.values_mut().enumerate() {
        let copy = scratch.join(format!("snapshot-{number}"));
        create_like(path, &copy).map_err(cannot("prepare a copy of", &path))?;
        let exit = run_on(agent, manager.clone(), &copy).await?;
        if exit.code != 0 {
            return Err(OrderError::Manager(exit.reason()));
        }
        *path = copy;
    }
    Ok(())
}

pub(crate) async fn open(agent: &Agent, manager: OneOff, restored: &Path) -> Result<Outcome, OrderError> {
    let exit = run_on(agent, manager, restored).await?;
    match exit.code {
        0 => Ok(Outcome::Done),
        UNUSABLE_COPY_CODE => Ok(Outcome::CorruptDatabase(exit.reason())),
        _ => Err(OrderError::Manager(exit.reason())),
    }
}

/// The command gets the folder in its sandbox, and as its last argument.
async fn run_on(agent: &Agent, mut manager: OneOff, folder: &Path) -> Result<Exit, OrderError> {
    let Workload::Process(process) = &mut manager.workload else { return Err(OrderError::NoManager) };
    let path = folder.display().to_string();
    process.sandbox.as_mut().ok_or(OrderError::NoManager)?.paths.push(path.clone());
    process.command.push(path);
    command::run(agent, manager, &mut tokio::io::sink(), folder).await
}

fn create_like(original: &Path, folder: &Path) -> std::io::Result<()> {
    let metadata = original.metadata()?;
    fs::create_dir(folder)?;
    chown(folder, Some(metadata.uid()), Some(metadata.gid()))?;
    fs::set_permissions(folder, metadata.permissions())
}
