//! Carries out an order on this node.

use super::folder::BackupFolder;
use super::restic::Restic;
use super::staging::Staging;
use crate::error::{OrderError, cannot};
use crate::helper::{self, HelperInput};
use crate::order::{DataPaths, Operation, Order, Outcome};
use regrow_agent::{Agent, OWN_PROGRAM};
use regrow_model::observed::WorldError;
use regrow_node::{blocking, program};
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
    let paths = data_paths(agent, &order).await?;
    match order {
        Order::Restic(access, operation) => {
            let scratch = BackupFolder::of(agent).scratch()?;
            let restic = Restic::new(agent, &access, &scratch).await?;
            tracing::debug!("running restic on the repository {}", access.name);
            let host = agent.node.clone();
            run_helper(&HelperInput { restic, operation, paths, host, scratch: scratch.path().to_owned() }).await
        }
        Order::Replace { contents, suffix } => {
            rename(move || {
                let all = Vec::from_iter(
                    contents.iter().map(|(location, content)| Staging::beside(&paths[location], content)),
                );
                all.iter().try_for_each(|staging| staging.check_fetched(&suffix))?;
                all.iter().try_for_each(|staging| staging.replace(&suffix))
            })
            .await
        }
        Order::Discard { contents } => {
            let discard = move || {
                contents.iter().try_for_each(|(location, content)| Staging::beside(&paths[location], content).discard())
            };
            rename(discard).await
        }
    }
}

async fn data_paths(agent: &Agent, order: &Order) -> Result<DataPaths, OrderError> {
    let data = agent.world.data();
    let mut paths = DataPaths::new();
    for location in order.locations() {
        let path = match order {
            Order::Restic(_, Operation::Fetch { .. }) => data.path_for_restore(location).await,
            Order::Restic(..) | Order::Replace { .. } | Order::Discard { .. } => data.real_path(location).await,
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
