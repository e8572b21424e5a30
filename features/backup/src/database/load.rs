//! Makes a server's folder from its dump: the instance's image starts on the empty folder, loads the dump, and stops.
//!
//! That container has no network, and can write to nothing but the unpacked backup.

use super::{Server, command};
use crate::error::{OrderError, cannot};
use regrow_agent::Agent;
use regrow_model::backup::DatabaseFolder;
use regrow_model::container::{Container, Mount};
use regrow_scheduler::group::one_off::OneOff;
use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// Where the container sees the dump.
const DUMP_MOUNT: &str = "/regrow-dump";
/// The official images run the scripts in this folder on a new database. The dump has their results already.
const FIRST_START_SCRIPTS: &str = "/docker-entrypoint-initdb.d";
/// The script's exit code if the server's log has the cause.
const SERVER_FAILED: u8 = 3;

/// One location of a backup, as restic has written it.
pub(crate) struct Unpacked {
    /// Its files.
    pub(crate) files: PathBuf,
    /// The folder with its dumps.
    pub(crate) dumps: PathBuf,
    pub(crate) databases: Vec<DatabaseFolder>,
}

/// Loads all dumps. `unpacked`: by location.
pub(crate) async fn load_all(
    agent: &Agent,
    containers: &[OneOff],
    unpacked: &BTreeMap<String, Unpacked>,
    scratch: &Path,
) -> Result<(), OrderError> {
    for (location, own) in unpacked {
        for database in &own.databases {
            let engine = database.engine;
            let no_server = || OrderError::NoServer { engine, location: location.clone() };
            let mut server = Server::among(containers, location, database).ok_or_else(no_server)?;
            tracing::debug!("{}: loading the dump of its {engine}", server.one_off.instance);

            let start_command = agent.world.containers().start_command(&server.container).await;
            let start_command = start_command.map_err(|error| OrderError::Agent(error.text))?;
            let mut mounts = unpacked_mounts(&server.container, unpacked);
            mounts.push(read_only(&own.dumps.join(&database.folder), DUMP_MOUNT));
            mounts.push(read_only(&empty_folder(scratch).await?, FIRST_START_SCRIPTS));
            check_links(agent, &mounts).await?;
            server.container = Container {
                entrypoint: [server.script("load"), vec![DUMP_MOUNT.to_owned()]].concat(),
                command: start_command,
                mounts,
                ..isolated(&server.container)
            };

            let exit = command::run(agent, server.into_one_off(), &mut tokio::io::sink(), &own.files).await?;
            match exit.code {
                0 => {}
                SERVER_FAILED => {
                    return Err(OrderError::Load { engine, why: format!("{}: {}", exit.errors, exit.output) });
                }
                _ => return Err(OrderError::Load { engine, why: exit.reason() }),
            }
        }
    }
    Ok(())
}

fn isolated(container: &Container) -> Container {
    Container {
        networks: vec!["none".to_owned()],
        publish: None,
        aliases: Vec::new(),
        labels: BTreeMap::new(),
        connectivity: Default::default(),
        // The script waits for processes that are not its children.
        init: true,
        ..container.clone()
    }
}

/// The backup takes the place of the data. Data that it lacks is left out, and all other mounts are read-only.
fn unpacked_mounts(container: &Container, unpacked: &BTreeMap<String, Unpacked>) -> Vec<Mount> {
    let redirected = |mount: &Mount| {
        if !mount.is_data {
            return Some(Mount { read_only: true, ..mount.clone() });
        }
        let source = unpacked.iter().find_map(|(location, own)| {
            let below = Path::new(&mount.source).strip_prefix(location).ok()?;
            Some(own.files.join(below).components().collect::<PathBuf>())
        });
        Some(Mount { source: source?.display().to_string(), ..mount.clone() })
    };
    let kept = container.mounts.iter().filter(|mount| !Path::new(&mount.target).starts_with(FIRST_START_SCRIPTS));
    kept.filter_map(redirected).collect()
}

/// An app has written the backup, and Docker would follow its links.
async fn check_links(agent: &Agent, mounts: &[Mount]) -> Result<(), OrderError> {
    for mount in mounts.iter().filter(|mount| mount.is_data || mount.target == DUMP_MOUNT) {
        let real = agent.world.data().real_path(&mount.source).await;
        if !real.is_ok_and(|real| real == Path::new(&mount.source)) {
            return Err(OrderError::System {
                action: format!("mount {}", mount.source),
                why: "it is a link".to_owned(),
            });
        }
    }
    Ok(())
}

fn read_only(source: &Path, target: &str) -> Mount {
    let source: PathBuf = source.components().collect();
    Mount { source: source.display().to_string(), target: target.to_owned(), read_only: true, is_data: false }
}

async fn empty_folder(scratch: &Path) -> Result<PathBuf, OrderError> {
    let folder = scratch.join("empty");
    tokio::fs::create_dir_all(&folder).await.map_err(cannot("create", &folder))?;
    let readable = std::fs::Permissions::from_mode(0o755);
    tokio::fs::set_permissions(&folder, readable).await.map_err(cannot("create", &folder))?;
    Ok(folder)
}
