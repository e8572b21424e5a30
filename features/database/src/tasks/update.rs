//! The leader's task that queues a release for each database with outdated programs, as `regrow db upgrade` does.

use crate::decide::update::{self, DueUpdate};
use crate::install::recipe::Recipe;
use regrow_agent::{Agent, Ticker};
use regrow_api::AgentError;
use regrow_app_planner::Operation;
use regrow_control::reconcile::Command;
use regrow_model::CauseId;
use regrow_model::app::{CommitInfo, ReleaseId, SettingsChange};
use regrow_model::database::DatabaseChange;
use regrow_node::clock::now;
use std::collections::BTreeMap;
use std::time::Duration;

pub(crate) const PERIOD: Duration = Duration::from_secs(30);

pub(crate) async fn run(agent: Agent, mut ticker: Ticker) {
    loop {
        ticker.tick().await;
        let result = round(&agent).await;
        if let Some(error) = ticker.report(&result) {
            tracing::warn!("cannot update the programs of a database: {error}");
        }
    }
}

async fn round(agent: &Agent) -> Result<(), AgentError> {
    if agent.inspect(|reconciler| reconciler.view().databases.is_empty()).await? {
        return Ok(());
    }
    let due =
        agent.report(|state| update::next(&state.view, now(), |database, record| Recipe::of(database, record).id()));
    let Some(DueUpdate { app, database }) = due.await? else { return Ok(()) };
    tracing::info!("deploy/{app}: updating the programs of the database {database}");
    let subject = format!("update the programs of {database}");
    let change = SettingsChange { databases: [(database, DatabaseChange::Install(None))].into(), ..Default::default() };
    let id = ReleaseId::of_amendment(&change, &CauseId::new(now(), regrow_sys::random::random()));
    let info = CommitInfo { id, author: "regrow".to_owned(), subject, upload: None, change: Some(Box::new(change)) };
    agent.command(Command::App(app, Box::new(Operation::Amend(info, BTreeMap::new())))).await.map(drop)
}
