//! The work on running instances before their files are copied: dumps, or the spec's commands.

use super::{Server, command, find, managed};
use crate::error::{OrderError, cannot};
use crate::helper::file_time_now;
use crate::order::{DataPaths, FileTime};
use regrow_agent::Agent;
use regrow_backup_planner::method::Preparation;
use regrow_model::backup::DatabaseFolder;
use regrow_node::blocking;
use regrow_scheduler::group::one_off::OneOff;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// The database servers in one backup.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct FoundServers {
    pub(crate) servers: Vec<FoundServer>,
    /// When the spec's commands began.
    pub(crate) commands_began: FileTime,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct FoundServer {
    pub(crate) location: String,
    pub(crate) database: DatabaseFolder,
    pub(crate) handling: Handling,
}

/// What a snapshot has of a server.
#[derive(Serialize, Deserialize)]
pub(crate) enum Handling {
    /// This dump, which is in the order's scratch folder.
    Dumped(PathBuf),
    /// Nothing, because the spec's command has dumped it.
    LeftOut,
    /// Its files, because no instance runs. They must not change meanwhile.
    Stopped,
}

/// `paths` may point to copies afterwards.
pub(crate) async fn prepare(
    agent: &Agent,
    preparation: &Preparation,
    paths: &mut DataPaths,
    scratch: &Path,
) -> Result<FoundServers, OrderError> {
    let mut found = FoundServers { servers: Vec::new(), commands_began: file_time_now() };
    match preparation {
        Preparation::Snapshot(manager) => {
            managed::snapshot(agent, manager.as_ref().ok_or(OrderError::NoManager)?, paths, scratch).await?;
        }
        Preparation::Commands(commands) => run_commands(agent, commands, scratch).await?,
        Preparation::Dumps(_) | Preparation::Files => {}
    }
    for (location, real_path) in paths {
        let real_path = real_path.clone();
        let databases = blocking(move || find::databases(&real_path)).await;
        for database in databases.map_err(|error| OrderError::Agent(error.text))? {
            let handling = match preparation {
                Preparation::Dumps(running) | Preparation::Commands(running) if running.is_empty() => Handling::Stopped,
                Preparation::Dumps(running) => {
                    let server = Server::among(running, location, &database);
                    let path = scratch.join(format!("dump-{}", found.servers.len()));
                    dump(agent, server.ok_or_else(|| running_database(location, &database))?, &path, scratch).await?;
                    Handling::Dumped(path)
                }
                Preparation::Commands(_) => Handling::LeftOut,
                Preparation::Files | Preparation::Snapshot(_) => return Err(running_database(location, &database)),
            };
            found.servers.push(FoundServer { location: location.clone(), database, handling });
        }
    }
    Ok(found)
}

pub(crate) fn running_database(location: &str, database: &DatabaseFolder) -> OrderError {
    let folder: PathBuf = Path::new(location).join(&database.folder).components().collect();
    OrderError::RunningDatabase { engine: database.engine, folder: folder.display().to_string() }
}

async fn run_commands(agent: &Agent, commands: &[OneOff], scratch: &Path) -> Result<(), OrderError> {
    for one_off in commands {
        let exit = command::run(agent, one_off.clone(), &mut tokio::io::sink(), scratch).await?;
        if exit.code != 0 {
            return Err(OrderError::Command(exit.reason()));
        }
    }
    Ok(())
}

async fn dump(agent: &Agent, mut server: Server, path: &Path, scratch: &Path) -> Result<(), OrderError> {
    let engine = server.engine;
    tracing::debug!("{}: dumping its {engine}", server.one_off.instance);
    let mut file = tokio::fs::File::create(path).await.map_err(cannot("create", path))?;
    server.container.command = server.script("dump");
    let exit = command::run(agent, server.into_one_off(), &mut file, scratch).await?;
    if exit.code == 0 { Ok(()) } else { Err(OrderError::Dump { engine, why: exit.reason() }) }
}
