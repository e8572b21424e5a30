//! The leader's task: gives each database its token and its settings, and records what its managers report.

use crate::credentials::Credentials;
use crate::decide::history::History;
use crate::decide::keys::Keys;
use crate::decide::report::Reports;
use crate::decide::settings::Settings;
use crate::decide::upkeep;
use regrow_agent::json_key::JsonKey;
use regrow_agent::{Agent, Ticker};
use regrow_api::AgentError;
use regrow_control::reconcile::Command;
use regrow_database_planner::Request;
use regrow_model::access::{Grant, Role, Seal, TOKENS, Token};
use regrow_model::database::{DatabaseRecord, TOKEN_PREFIX, key_secret};
use regrow_model::{Digest, InstanceId, Name, View};
use regrow_node::clock::now;
use regrow_store::DeleteRangeRequest;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The time between two readings of a database's reports.
const PERIOD: Duration = Duration::from_secs(5);

/// The work for one database, as the view has it.
struct DatabaseWork {
    name: Name,
    record: DatabaseRecord,
    settings: Option<Settings>,
    is_forgotten: bool,
    archive_move: Option<(InstanceId, Name)>,
}

/// The last complete round of a database.
struct LastRound {
    settings: Settings,
    at: Instant,
}

#[derive(Debug, thiserror::Error)]
enum UpkeepError {
    #[error(transparent)]
    Store(#[from] regrow_store::Error),
    #[error(transparent)]
    Agent(#[from] AgentError),
}

pub(crate) async fn run(agent: Agent, mut ticker: Ticker) {
    let mut last_rounds = BTreeMap::new();
    loop {
        super::next_round(&agent, &mut ticker, PERIOD, |view, _| !view.databases.is_empty()).await;
        let Ok(all) = agent.report(|snapshot| work_of(&snapshot.view)).await else { return };
        last_rounds.retain(|name, _| all.iter().any(|database| database.name == *name));
        let mut result = Ok(());
        for database in all {
            let kept = keep(&agent, &database, &mut last_rounds).await;
            result = result.and(kept.map_err(|error| format!("database {}: {error}", database.name)));
        }
        if let Some(error) = ticker.report(&result) {
            tracing::warn!("{error}");
        }
    }
}

fn work_of(view: &View) -> Vec<DatabaseWork> {
    let of_database = |name: &Name, record: &DatabaseRecord| DatabaseWork {
        name: name.clone(),
        record: record.clone(),
        settings: Settings::of(view, name, record),
        is_forgotten: upkeep::is_forgotten(view, name, record),
        archive_move: upkeep::archive_move(view, name, record, now()),
    };
    view.databases.iter().map(|(name, record)| of_database(name, record)).collect()
}

async fn keep(
    agent: &Agent,
    database: &DatabaseWork,
    last_rounds: &mut BTreeMap<Name, LastRound>,
) -> Result<(), UpkeepError> {
    let name = &database.name;
    let keys = Keys::of(name);
    if database.is_forgotten {
        return forget(agent, name, &keys).await;
    }
    let Some(settings) = &database.settings else { return Ok(()) };
    if last_rounds.get(name).is_some_and(|last| last.settings == *settings && last.at.elapsed() < PERIOD) {
        return Ok(());
    }
    if database.record.is_lost {
        mark_lost(agent, name, &keys).await?;
    }
    if !last_rounds.contains_key(name) {
        create_token(agent, name, &keys).await?;
    }
    let (mut key, stored) = JsonKey::read::<Settings>(&agent.store, keys.settings()).await?;
    if stored.as_ref() != Some(settings) {
        tracing::debug!("database {name}: new settings: {settings:?}");
        key.write(settings).await?;
    }
    let reports = Reports {
        history: read(agent, keys.history()).await?,
        primary: read(agent, keys.primary_report()).await?.unwrap_or_default(),
        archive: read(agent, keys.archive_report()).await?.unwrap_or_default(),
        founding_error: read(agent, keys.founding_report()).await?,
        loss: read(agent, keys.loss_report()).await?,
    };
    let report = reports.sum(name, settings, now());
    request(agent, name, Request::Observe { version: reports.version(), report }).await?;
    if let Some((instance, node)) = database.archive_move.clone() {
        tracing::info!("database {name}: the node of its archive is gone, so {instance} starts empty on {node}");
        agent.command(Command::Move { instance, node }).await?;
    }
    last_rounds.insert(name.clone(), LastRound { settings: settings.clone(), at: Instant::now() });
    Ok(())
}

/// Makes the instances restore their data from the archive.
async fn mark_lost(agent: &Agent, name: &Name, keys: &Keys) -> Result<(), UpkeepError> {
    let (mut key, history) = JsonKey::read::<History>(&agent.store, keys.history()).await?;
    if let Some(history) = history
        && !key.write(&History { is_lost: true, ..history }).await?
    {
        return Ok(());
    }
    request(agent, name, Request::Reset).await
}

async fn create_token(agent: &Agent, name: &Name, keys: &Keys) -> Result<(), UpkeepError> {
    let (id, seal) = token_of(agent, name).await?;
    let (mut key, known) = JsonKey::read::<Token>(&agent.store, format!("{TOKENS}{id}")).await?;
    if known.is_none() {
        let token = Token {
            seal,
            grant: Grant { prefixes: vec![keys.prefix.clone()], ..Grant::whole(Role::Operator) },
            note: format!("the database {name} needs it to fail over"),
            created: now(),
            created_by: "regrow".to_owned(),
            node: None,
            expires: None,
            revoked: None,
            login: None,
        };
        key.write(&token).await?;
    }
    Ok(())
}

async fn forget(agent: &Agent, name: &Name, keys: &Keys) -> Result<(), UpkeepError> {
    tracing::info!("database {name} has neither instances nor data any more, so its keys are deleted");
    let (id, _) = token_of(agent, name).await?;
    agent.store.delete_range(DeleteRangeRequest::key(format!("{TOKENS}{id}"))).await?;
    agent.store.delete_range(DeleteRangeRequest::prefix(keys.prefix.clone())).await?;
    request(agent, name, Request::Forget).await
}

/// The name of a token is never used twice, so it has a part of the token's hash.
async fn token_of(agent: &Agent, name: &Name) -> Result<(Name, Seal), AgentError> {
    let key = agent.secret(&key_secret(name)).await.map_err(AgentError::Unavailable)?;
    let seal = Seal::of(Credentials::of(key).store_token().expose());
    let id = Name::shortened(&format!("{TOKEN_PREFIX}{name}-{}", Digest::of_json(&seal).short()));
    Ok((id.expect("all parts have only the characters of names"), seal))
}

async fn read<T: DeserializeOwned>(agent: &Agent, key: String) -> Result<Option<T>, UpkeepError> {
    Ok(JsonKey::read(&agent.store, key).await?.1)
}

async fn request(agent: &Agent, name: &Name, request: Request) -> Result<(), UpkeepError> {
    agent.command(Command::Database(name.clone(), Box::new(request))).await?;
    Ok(())
}
