//! The routes of the everyday commands that make no release.

use super::http::Backend;
use crate::client::sites::{self, Sites};
use crate::wire::SiteResponse;
use axum::extract::{Path, State};
use axum::{Extension, Json};
use regrow_agent::api::app_access::Deployer;
use regrow_agent::api::cluster::{by, command};
use regrow_api::AgentError;
use regrow_api::access::RequestContext;
use regrow_api::mount::name;
use regrow_api::openapi::{JsonBody, Route};
use regrow_api::wire::Refusal;
use regrow_app_planner::Operation;
use regrow_control::reconcile::Command;
use regrow_model::spec::EnvironmentValue;
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;

pub(super) fn operation<T>(path: &str, summary: &'static str, operation: fn(T) -> Operation) -> Route<Backend>
where
    T: DeserializeOwned + JsonSchema + 'static,
{
    let handler = move |backend: State<Backend>,
                        Path(app): Path<String>,
                        caller: Extension<RequestContext>,
                        body: JsonBody<T>| async move {
        let order = Command::App(name(&app)?, Box::new(operation(body.read()?)));
        command(&backend.agent, by(&caller, order)).await
    };
    Route::post(path, summary, handler)
}

/// It needs the permissions of a deploy, whose code could print the values too. As a `POST`, it is in the audit log.
pub(super) async fn reveal(
    backend: State<Backend>,
    Path(app): Path<String>,
    caller: Extension<RequestContext>,
) -> Result<Json<BTreeMap<String, String>>, Refusal> {
    let app = name(&app)?;
    let deployer = Deployer::of(&backend.agent, &caller, &app).await?;
    let variables = backend.deploys.inspect(app, |deploy| Ok(deploy.current_variables())).await?;
    let mut values = BTreeMap::new();
    for (variable, value) in variables {
        let text = match value {
            EnvironmentValue::Text(text) => text,
            EnvironmentValue::Secret(whole) => {
                deployer.may_use([&whole.secret])?;
                backend.agent.secret(&whole.secret).await.map_err(AgentError::Unavailable)?.expose().to_owned()
            }
        };
        values.insert(variable, text);
    }
    Ok(Json(values))
}

pub(super) async fn visit(
    backend: State<Backend>,
    Path(app): Path<String>,
) -> Result<Json<Vec<SiteResponse>>, Refusal> {
    Ok(Json(sites::visit(&backend.agent, name(&app)?, Sites::All).await?))
}
