//! Makes a database ready for its release: its record, its secrets and its programs.

mod recipe;

use crate::credentials::Credentials;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use regrow_agent::Agent;
use regrow_api::AgentError;
use regrow_app::context::{Context, DatabaseProvider, PrepareError};
use regrow_app::tasks::server_build::programs::{self, Freshness};
use regrow_control::features::database::{Registration, Request};
use regrow_control::reconcile::Command;
use regrow_model::Name;
use regrow_model::app::App;
use regrow_model::database::{AppDatabase, key_secret, login_secret};
use regrow_text::Secret;

/// The feature `app` calls this for each database of a release.
pub struct DatabaseInstaller;

impl DatabaseProvider for DatabaseInstaller {
    fn prepare<'a>(
        &'a self,
        context: &'a Context,
        app: App<'a>,
        database: &'a mut AppDatabase,
    ) -> BoxFuture<'a, Result<(), PrepareError>> {
        prepare(context, app, database).boxed()
    }
}

async fn prepare(context: &Context, app: App<'_>, database: &mut AppDatabase) -> Result<(), PrepareError> {
    database.port = Some(register(&context.agent, app, database).await?);
    if database.runtime.is_none() {
        let is_update = app.current().settings.databases.values().any(|running| running.name == database.name);
        let freshness = if is_update { Freshness::Newest } else { Freshness::Any };
        let recipe = recipe::of(database.engine(), &database.versions);
        database.runtime = Some(programs::install(context, app.name, &recipe, freshness).await?);
    }
    Ok(())
}

/// Returns the first of its ports.
async fn register(agent: &Agent, app: App<'_>, database: &AppDatabase) -> Result<u16, AgentError> {
    let name = &database.name;
    if let Some(port) = registered_port(agent, database).await? {
        return Ok(port);
    }
    // The password follows from the key that is stored in the end, which can be an earlier one.
    store_secret(agent, app, database, key_secret(name), Credentials::new_key()).await?;
    let key = agent.secret(&key_secret(name)).await.map_err(AgentError::Unavailable)?;
    let password = Credentials::of(key).login(database.login);
    store_secret(agent, app, database, login_secret(name, database.login), password).await?;
    let port = registered_port(agent, database).await?;
    port.ok_or_else(|| AgentError::Unavailable("its record is not there yet".to_owned()))
}

async fn registered_port(agent: &Agent, database: &AppDatabase) -> Result<Option<u16>, AgentError> {
    let name = database.name.clone();
    let secrets = database.secrets();
    let port = agent.inspect(move |reconciler| {
        let view = reconciler.view();
        let has_secrets = secrets.iter().all(|secret| view.secrets.contains_key(secret));
        view.databases.get(&name).filter(|_| has_secrets).map(|record| record.port)
    });
    port.await
}

async fn store_secret(
    agent: &Agent,
    app: App<'_>,
    database: &AppDatabase,
    secret: Name,
    value: Secret,
) -> Result<(), AgentError> {
    let sealed = agent.seal(secret.as_str(), value).await.map_err(AgentError::Refused)?;
    let registration = Registration {
        app: app.name.clone(),
        engine: database.engine(),
        login: database.login,
        is_temporary: app.wanted.preview_of.is_some(),
        secrets: [(secret, sealed)].into(),
    };
    agent.command(Command::Database(database.name.clone(), Box::new(Request::Register(registration)))).await.map(drop)
}
