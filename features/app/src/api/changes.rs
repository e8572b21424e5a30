//! Plans and queues an amendment: a release that changes only the app's settings. It is checked before anything is stored.

use super::http::Backend;
use super::releases::{Changed, PlanError, ReleasePlan, author, new_cause, one_line, secrets_of};
use super::values::{NewValues, with_secrets};
use crate::wire::{Amended, ChangePlan, NewChange};
use axum::extract::{Path, State};
use axum::{Extension, Json};
use regrow_agent::api::app_access::Deployer;
use regrow_agent::api::cluster::by;
use regrow_api::AgentError;
use regrow_api::access::RequestContext;
use regrow_api::mount::name;
use regrow_api::openapi::JsonBody;
use regrow_api::wire::Refusal;
use regrow_app_planner::{Deploy, Operation};
use regrow_control::reconcile::Command;
use regrow_model::Name;
use regrow_model::app::{CommitInfo, ReleaseId, SettingsChange};
use regrow_model::database::DatabaseChange;
use regrow_node::clock::now;

/// A change that the caller may make.
struct Amendment<'a> {
    change: SettingsChange,
    values: NewValues<'a>,
    /// `None`: the app has no release to amend.
    plan: Option<ReleasePlan>,
}

pub(super) async fn plan(
    backend: State<Backend>,
    Path(app): Path<String>,
    caller: Extension<RequestContext>,
    body: JsonBody<NewChange>,
) -> Result<Json<ChangePlan>, Refusal> {
    let plan = check(&backend, &caller, &name(&app)?, body.read()?).await?.plan;
    let plan = plan.map(|plan| ChangePlan { differences: plan.differences, unreached: plan.unreached });
    Ok(Json(plan.unwrap_or_default()))
}

pub(super) async fn amend(
    backend: State<Backend>,
    Path(app): Path<String>,
    caller: Extension<RequestContext>,
    body: JsonBody<NewChange>,
) -> Changed<Amended> {
    let app = name(&app)?;
    let asked: NewChange = body.read()?;
    let author = author(&asked.author, &caller);
    let Amendment { change, values, plan } = check(&backend, &caller, &app, asked).await?;
    let id = ReleaseId::of_amendment(&change, &new_cause());
    let subject = one_line(&subject_of(&change));
    let info = CommitInfo { id: id.clone(), author, subject, upload: None, change: Some(Box::new(change)) };
    let operation = Operation::Amend(info, values.seal().await?);
    let answer = backend.agent.command(by(&caller, Command::App(app, Box::new(operation)))).await?;
    Ok((Extension(answer.cause.clone()), Json(Amended { queued: plan.map(|plan| plan.queued(id, &answer)) })))
}

async fn check<'a>(
    backend: &'a Backend,
    caller: &RequestContext,
    app: &'a Name,
    asked: NewChange,
) -> Result<Amendment<'a>, Refusal> {
    let mut deployer = Deployer::of(&backend.agent, caller, app).await?;
    let known = backend.deploys.inspect(app.clone(), |deploy| Ok((deploy.current_variables(), secrets_of(deploy))));
    let (current, secrets) = known.await?;
    // A variable such as `LD_PRELOAD` can send the app's secrets anywhere.
    deployer.may_use(&secrets)?;
    let mut change = SettingsChange {
        reaches_databases: asked.databases,
        added_domains: asked.add_domains,
        removed_domains: asked.remove_domains,
        databases: asked.change_databases,
        keeps_variable: asked.keep_variable,
        is_of_deployer: deployer.is_limited(),
        ..SettingsChange::default()
    };
    let mut values = NewValues::new(&backend.agent, app);
    for (variable, text) in asked.variables {
        let value = match text {
            Some(text) => Some(values.variable(&variable, &text, &current).await?),
            None => None,
        };
        change.variables.insert(variable, value);
    }
    deployer.add_own_secrets(values.names());
    deployer.may_use(change.stored_secrets())?;
    let plan = plan_amendment(backend, deployer, app.clone(), change.clone(), values.names()).await?;
    Ok(Amendment { change, values, plan })
}

/// `None`: the app has no release to amend.
async fn plan_amendment(
    backend: &Backend,
    deployer: Deployer,
    app: Name,
    change: SettingsChange,
    assumed: Vec<Name>,
) -> Result<Option<ReleasePlan>, Refusal> {
    let plan = backend.agent.dry_run(move |snapshot| -> Result<_, PlanError> {
        let view = with_secrets(&snapshot.view, assumed);
        let deploy = Deploy::of(&view, &app)?;
        if deploy.state.current.is_none() {
            deploy.check_amendment(&change, deploy.current())?;
            return Ok(None);
        }
        let release = deploy.amended(&change)?;
        deploy.check_amendment(&change, &release)?;
        deployer.may_release(deploy, &release).map_err(PlanError::Forbidden)?;
        Ok(Some(ReleasePlan::new(deploy, &release, deploy.preview(&release, now())?)))
    });
    plan.await?.map_err(|error| match error {
        PlanError::Invalid(why) => AgentError::Refused(format!("{why}\n  nothing was changed")).into(),
        PlanError::Forbidden(refusal) => refusal,
    })
}

/// As `set API_KEY, unset DEBUG`.
fn subject_of(change: &SettingsChange) -> String {
    let variables = change.variables.iter().map(|(name, value)| match value {
        Some(_) => format!("set {name}"),
        None => format!("unset {name}"),
    });
    let added = change.added_domains.iter().map(|domain| format!("add {domain}"));
    let removed = change.removed_domains.iter().map(|domain| format!("remove {domain}"));
    let databases = change.databases.iter().map(|(name, change)| match change {
        DatabaseChange::Declare(_) | DatabaseChange::Require(_) => format!("add the database {name}"),
        DatabaseChange::Remove => format!("remove the database {name}"),
        DatabaseChange::Rotate => format!("rotate the password of {name}"),
        DatabaseChange::Install(_) => format!("update the programs of {name}"),
    });
    Vec::from_iter(variables.chain(added).chain(removed).chain(databases)).join(", ")
}
