//! Makes a database ready for its release: its record, its secrets and its programs.

pub(crate) mod recipe;
mod runtime;

use crate::credentials::Credentials;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use recipe::Recipe;
use regrow_agent::Agent;
use regrow_api::AgentError;
use regrow_app::context::{Context, DatabaseProvider, PrepareError};
use regrow_control::reconcile::Command;
use regrow_database_planner::{Registration, Request};
use regrow_model::Name;
use regrow_model::app::App;
use regrow_model::database::{AppDatabase, DatabaseRecord, key_secret, login_secret};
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
    let record = register(&context.agent, app, database).await?;
    database.port = Some(record.port);
    if database.runtime.is_none() {
        let recipe = Recipe::of(database, &record);
        database.runtime = Some(runtime::provide(context, app, &database.name, &recipe).await?);
        database.recipe = Some(recipe.id());
    }
    Ok(())
}

async fn register(agent: &Agent, app: App<'_>, database: &AppDatabase) -> Result<DatabaseRecord, AgentError> {
    let name = &database.name;
    if let Some(record) = complete_record(agent, database).await? {
        return Ok(record);
    }
    // The password follows from the key that is stored in the end, which can be an earlier one.
    store_secret(agent, app, database, key_secret(name), Credentials::new_key()).await?;
    let key = agent.secret(&key_secret(name)).await.map_err(AgentError::Unavailable)?;
    let password = Credentials::of(key).login(database.login);
    store_secret(agent, app, database, login_secret(name, database.login), password).await?;
    let record = complete_record(agent, database).await?;
    record.ok_or_else(|| AgentError::Unavailable("its record is not there yet".to_owned()))
}

/// `None`: the release needs a record, a secret or an extension that is not registered yet.
async fn complete_record(agent: &Agent, database: &AppDatabase) -> Result<Option<DatabaseRecord>, AgentError> {
    let name = database.name.clone();
    let secrets = database.secrets();
    let needs_postgis = database.declared.needs_postgis();
    let record = agent.inspect(move |reconciler| {
        let view = reconciler.view();
        let record = view.databases.get(&name)?;
        let has_secrets = secrets.iter().all(|secret| view.secrets.contains_key(secret));
        (has_secrets && (record.has_postgis || !needs_postgis)).then(|| DatabaseRecord::clone(record))
    });
    record.await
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
        needs_postgis: database.declared.needs_postgis(),
        secrets: [(secret, sealed)].into(),
    };
    agent.command(Command::Database(database.name.clone(), Box::new(Request::Register(registration)))).await.map(drop)
}
