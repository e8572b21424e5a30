//! Carries out an order on this node.

use super::folder::BackupFolder;
use super::restic::Restic;
use super::staging::Staging;
use crate::cluster::collect::ClusterFiles;
use crate::cluster::generation_tag;
use crate::database::DUMPS;
use crate::database::dump::{self, FoundServers};
use crate::database::load::{Unpacked, load_all};
use crate::database::managed;
use crate::error::{OrderError, cannot};
use crate::helper::{self, HelperInput};
use crate::order::{Contents, CopyMode, DataPaths, Operation, Order, Outcome, RepositoryAccess};
use regrow_agent::{Agent, OWN_PROGRAM};
use regrow_backup_planner::cluster;
use regrow_model::observed::WorldError;
use regrow_node::data::LinkedFile;
use regrow_node::{blocking, program};
use regrow_scheduler::group::one_off::OneOff;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;
use tokio::sync::Mutex;

/// Only a hanging disk or server takes so long.
const OPERATION_TIME_MAX: Duration = Duration::from_secs(24 * 3_600);

/// A rename goes on when its order is cancelled, and must end before the order is repeated.
static RENAMING: Mutex<()> = Mutex::const_new(());

pub(crate) async fn carry_out(agent: &Agent, order: Order) -> Result<Outcome, OrderError> {
    if !rustix::process::geteuid().is_root() {
        return Err(OrderError::NotRoot);
    }
    collect_linked_files(&order).await?;
    let paths = data_paths(agent, &order).await?;
    match order {
        Order::Restic(access, operation) => operate(agent, &access, operation, paths).await,
        Order::TakeCluster { access, parent, revision } => {
            let files = ClusterFiles::collect(agent, revision).await?;
            let generation = agent.inspect(|reconciler| cluster::generation(reconciler.view())).await?;
            let tag = Some(generation_tag(generation));
            let operation = Operation::Take { sources: files.sources(), parent, mode: CopyMode::Immutable, tag };
            operate(agent, &access, operation, files.paths.clone()).await
        }
        Order::CheckData { instance, expected } => {
            for (location, expected) in &expected {
                let looked = agent.world.data().mismatch(&instance, location, expected).await;
                if let Some(mismatch) = looked.map_err(|error| OrderError::Agent(error.text))? {
                    return Err(OrderError::WrongData {
                        location: location.to_string(),
                        mismatch: mismatch.to_string(),
                    });
                }
            }
            Ok(Outcome::Done)
        }
        Order::Pull(images) => {
            for image in images {
                let pulled = agent.pull_image(&image.pinned, &image.name, image.registry.as_ref()).await;
                pulled.map_err(|error| OrderError::Agent(format!("node/{}: {error}", agent.node)))?;
            }
            Ok(Outcome::Done)
        }
        Order::Replace { contents, suffix, markers } => {
            rename(move || {
                let all = Vec::from_iter(
                    contents.iter().map(|(location, content)| Staging::beside(&paths[location], content)),
                );
                all.iter().try_for_each(|staging| staging.check_fetched(&suffix))?;
                all.iter().try_for_each(|staging| staging.replace(&suffix))
            })
            .await?;
            for (location, marker) in markers {
                // Files without a marker are used too, and get one at the next start.
                if let Err(error) = agent.world.data().mark_restored(&location, marker).await {
                    tracing::debug!("{location}: {error}");
                }
            }
            Ok(Outcome::Done)
        }
        Order::Discard { contents } => {
            let discard = move || {
                contents.iter().try_for_each(|(location, content)| Staging::beside(&paths[location], content).discard())
            };
            rename(discard).await
        }
    }
}

/// The helper runs restic. The containers for dumps, before and after it, are the agent's.
async fn operate(
    agent: &Agent,
    access: &RepositoryAccess,
    operation: Operation,
    mut paths: DataPaths,
) -> Result<Outcome, OrderError> {
    let scratch = BackupFolder::of(agent).scratch()?;
    let restic = Restic::new(agent, access, &scratch).await?;
    let source = match &operation {
        Operation::Copy { from, .. } => Some(Restic::new(agent, from, &scratch).await?),
        _ => None,
    };
    let servers = match &operation {
        Operation::Take { mode: CopyMode::Live(preparation), .. } => {
            dump::prepare(agent, preparation, &mut paths, scratch.path()).await?
        }
        _ => FoundServers::default(),
    };
    tracing::debug!("running restic on the repository {}", access.name);
    let host = agent.node.clone();
    let input = HelperInput { restic, source, operation, paths, servers, host, scratch: scratch.path().to_owned() };
    let outcome = run_helper(&input).await?;
    match (input.operation, outcome) {
        (Operation::Verify { contents, opener: Some(opener), .. }, Outcome::Done) => {
            // A database of Regrow has one folder.
            let content = contents.values().next().ok_or(OrderError::NoManager)?;
            managed::open(agent, *opener, &scratch.path().join(helper::RESTORED).join(&content.path)).await
        }
        (Operation::Verify { contents, containers, .. }, Outcome::Done) => {
            verify_dumps(agent, &containers, contents, scratch.path()).await
        }
        (Operation::Fetch { contents, suffix, containers, .. }, _) => {
            let mut stagings = Vec::new();
            let mut unpacked = BTreeMap::new();
            for (location, content) in contents {
                let staging = Staging::beside(&input.paths[&location], &content);
                unpacked.insert(
                    location,
                    Unpacked { files: staging.files(), dumps: staging.dumps(), databases: content.dumps },
                );
                stagings.push(staging);
            }
            load_all(agent, &containers, &unpacked, scratch.path()).await?;
            rename(move || stagings.iter().try_for_each(|staging| staging.mark_fetched(&suffix))).await
        }
        (_, outcome) => Ok(outcome),
    }
}

async fn verify_dumps(
    agent: &Agent,
    containers: &[OneOff],
    contents: Contents,
    scratch: &Path,
) -> Result<Outcome, OrderError> {
    let restored = scratch.join(helper::RESTORED);
    let unpacked = contents.into_iter().map(|(location, content)| {
        let dumps = restored.join(DUMPS).join(&content.path);
        (location, Unpacked { files: restored.join(&content.path), dumps, databases: content.dumps })
    });
    match load_all(agent, containers, &unpacked.collect(), scratch).await {
        Err(error @ OrderError::Load { .. }) => {
            Ok(Outcome::CorruptDatabase(format!("{error}; `backup: stop` copies its files instead")))
        }
        loaded => loaded.map(|()| Outcome::Done),
    }
}

/// An app can have saved a file of its data in the place of the link to it.
async fn collect_linked_files(order: &Order) -> Result<(), OrderError> {
    let is_replaced = match order {
        Order::Restic(_, Operation::Take { .. }) => false,
        Order::Replace { .. } => true,
        _ => return Ok(()),
    };
    let locations = Vec::from_iter(order.locations().into_iter().cloned());
    let collect = move |location: &String| {
        let Some(file) = LinkedFile::at(location) else { return Ok(()) };
        let collected = if is_replaced { file.collect_and_relink() } else { file.collect() };
        collected.map_err(cannot("update", location))
    };
    rename(move || locations.iter().try_for_each(collect)).await.map(drop)
}

async fn data_paths(agent: &Agent, order: &Order) -> Result<DataPaths, OrderError> {
    let data = agent.world.data();
    let mut paths = DataPaths::new();
    for location in order.locations() {
        let path = match order {
            Order::Restic(_, Operation::Fetch { .. }) => data.path_for_restore(location).await,
            _ => data.real_path(location).await,
        };
        let unseen = |error: WorldError| OrderError::System { action: format!("find {location}"), why: error.text };
        paths.insert(location.clone(), path.map_err(unseen)?);
    }
    Ok(paths)
}

async fn run_helper(input: &HelperInput) -> Result<Outcome, OrderError> {
    let failed = |why: String| OrderError::System { action: "run the helper for backups".to_owned(), why };
    let input = serde_json::to_vec(input).map_err(Into::into).map_err(cannot("write", "the order"))?;
    let mut command = program::command(OWN_PROGRAM);
    let output = program::output(command.arg(helper::COMMAND), &input, OPERATION_TIME_MAX).await.map_err(failed)?;
    serde_json::from_slice(&output).map_err(|error| failed(error.to_string()))?
}

async fn rename(work: impl FnOnce() -> Result<(), OrderError> + Send + 'static) -> Result<Outcome, OrderError> {
    let turn = RENAMING.lock().await;
    let ended = blocking(move || {
        let _turn = turn;
        work()
    });
    ended.await.map_err(|error| OrderError::Agent(error.text))??;
    Ok(Outcome::Done)
}
