//! Secrets over HTTP. No route returns a value.

use super::app_access::may_use;
use super::cluster::{Changed, command};
use crate::Agent;
use crate::secrets::SecretsApi;
use axum::extract::{Path, State};
use axum::{Extension, Json};
use regrow_api::access::RequestContext;
use regrow_api::mount::{Api, Permission, name, usage};
use regrow_api::openapi::JsonBody;
use regrow_api::wire::Refusal;
use regrow_api::wire::secrets::{RestoreSecret, Rotate, Rotated, SetSecret, SetSecrets};
use regrow_control::access::Asked;
use regrow_control::reconcile::Command;
use regrow_model::{CauseId, Kind};
use regrow_scheduler::secret::{Request, SecretsStatus};
use std::sync::Arc;

/// The handlers also ask for the right to each secret.
const PERMISSIONS: &[Permission] = &[
    ("/api/secrets/*", |request| Asked::Objects(request.access(), Kind::Secret)),
    ("/api/secrets/rotate", |_| Asked::Maintenance("change the master key")),
];

type Backend = State<(Arc<SecretsApi>, Agent)>;

pub(crate) fn api(secrets: Arc<SecretsApi>, agent: Agent) -> Api {
    Api::new("/api/secrets", PERMISSIONS)
        .get("/api/secrets", "The secrets with their versions and their users, without values.", status)
        .post("/api/secrets", "Sets secrets.", set)
        .post("/api/secrets/{name}/restore", "Gives a secret an earlier value again.", restore)
        .post("/api/secrets/{name}/remove", "Removes a secret.", remove)
        .post("/api/secrets/rotate", "Encrypts the data keys with the newest master key.", rotate)
        .with_state((secrets, agent))
}

async fn status(State((secrets, _)): Backend) -> Result<Json<SecretsStatus>, Refusal> {
    Ok(Json(secrets.status().await?))
}

async fn set(
    State((secrets, _)): Backend,
    context: Extension<RequestContext>,
    body: JsonBody<SetSecrets>,
) -> Result<(Option<Extension<CauseId>>, Json<Vec<SetSecret>>), Refusal> {
    let malformed = || usage(r#"send {"values": {"NAME": "TEXT"}}, with names of a-z, 0-9, `-` and `_`"#.to_owned());
    let request = body.read_secret().ok_or_else(malformed)?;
    request.values.keys().try_for_each(|name| may_use(&context, name.as_str()))?;
    let (results, cause) = secrets.set(request).await?;
    Ok((cause.map(Extension), Json(results)))
}

async fn restore(
    State((secrets, _)): Backend,
    context: Extension<RequestContext>,
    Path(secret): Path<String>,
    body: JsonBody<RestoreSecret>,
) -> Result<(Option<Extension<CauseId>>, Json<Vec<SetSecret>>), Refusal> {
    let name = name(&secret)?;
    may_use(&context, name.as_str())?;
    let request: RestoreSecret = body.read()?;
    let (results, cause) = secrets.restore(name, request).await?;
    Ok((cause.map(Extension), Json(results)))
}

async fn remove(State((_, agent)): Backend, context: Extension<RequestContext>, Path(secret): Path<String>) -> Changed {
    let name = name(&secret)?;
    may_use(&context, name.as_str())?;
    command(&agent, Command::Secret(Box::new(Request::Remove(name)))).await
}

async fn rotate(State((secrets, _)): Backend, body: JsonBody<Rotate>) -> Result<Json<Rotated>, Refusal> {
    Ok(Json(secrets.rotate(body.read()?).await?))
}
