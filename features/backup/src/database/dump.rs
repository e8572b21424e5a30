//! The work on running instances before their files are copied: dumps, or the spec's commands.

use super::{Server, command, find};
use crate::error::{OrderError, cannot};
use crate::order::{DataPaths, Undumped};
use regrow_agent::Agent;
use regrow_control::features::data_backup::method::Preparation;
use regrow_control::features::group::one_off::OneOff;
use regrow_model::backup::DatabaseFolder;
use regrow_node::blocking;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// The dumps for one backup.
#[derive(Default)]
pub(crate) struct Dumps {
    pub(crate) files: Vec<DumpFile>,
    /// The first server that has none.
    pub(crate) undumped: Option<Undumped>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct DumpFile {
    pub(crate) location: String,
    pub(crate) database: DatabaseFolder,
    /// In the order's scratch folder.
    pub(crate) path: PathBuf,
}

/// A failed dump is no error: a copy of the files is better than no backup.
pub(crate) async fn prepare(
    agent: &Agent,
    preparation: &Preparation,
    paths: &DataPaths,
    scratch: &Path,
) -> Result<Dumps, OrderError> {
    match preparation {
        Preparation::Dumps(containers) => dump_all(agent, containers, paths, scratch).await,
        Preparation::Commands(commands) => {
            for one_off in commands {
                let exit = command::run(agent, one_off.clone(), &mut tokio::io::sink(), scratch).await?;
                if exit.code != 0 {
                    return Err(OrderError::Command(exit.reason()));
                }
            }
            Ok(Dumps::default())
        }
    }
}

async fn dump_all(
    agent: &Agent,
    containers: &[OneOff],
    paths: &DataPaths,
    scratch: &Path,
) -> Result<Dumps, OrderError> {
    let mut dumps = Dumps::default();
    for (location, real_path) in paths {
        let real_path = real_path.clone();
        let found = blocking(move || find::databases(&real_path)).await;
        for database in found.map_err(|error| OrderError::Agent(error.text))? {
            let engine = database.engine;
            let Some(server) = Server::among(containers, location, &database) else {
                dumps.undumped.get_or_insert(Undumped { engine, failure: None });
                continue;
            };
            tracing::debug!("{}: dumping its {engine}", server.one_off.instance);
            let path = scratch.join(format!("dump-{}", dumps.files.len()));
            match dump(agent, server, &path, scratch).await {
                Ok(()) => dumps.files.push(DumpFile { location: location.clone(), database, path }),
                Err(failure) => {
                    // Its room may be needed for the backup.
                    let _ = tokio::fs::remove_file(&path).await;
                    dumps.undumped = Some(Undumped { engine, failure: Some(failure) });
                }
            }
        }
    }
    Ok(dumps)
}

async fn dump(agent: &Agent, mut server: Server, path: &Path, scratch: &Path) -> Result<(), OrderError> {
    let mut file = tokio::fs::File::create(path).await.map_err(cannot("create", path))?;
    server.container.command = server.script("dump");
    let exit = command::run(agent, server.into_one_off(), &mut file, scratch).await?;
    if exit.code == 0 { Ok(()) } else { Err(OrderError::Dump(exit.reason())) }
}
