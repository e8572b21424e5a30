//! Secrets over HTTP. No route returns a value.
//!
//! | request | response |
//! |---|---|
//! | `GET /api/secrets` | [`SecretsStatus`] |
//! | `POST /api/secrets` with [`SetSecrets`] | a list of [`SetSecret`] |
//! | `POST /api/secrets/{name}/remove` | as for `/api/apply` |
//! | `POST /api/secrets/rotate` with [`Rotate`] | [`Rotated`] |

use super::cluster::{Changed, command};
use crate::Handle;
use crate::secrets::SecretsApi;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::routing::{get, post};
use axum::{Extension, Json};
use regrow_api::access::{RequestContext, Target};
use regrow_api::mount::{Api, Permission, name, read, usage};
use regrow_api::wire::Refusal;
use regrow_control::access::Asked;
use regrow_control::apply::Resolved;
use regrow_control::features::secret::{self, Request, SecretsStatus};
use regrow_control::reconcile::Command;
use regrow_model::{CauseId, Kind, Name, Ref};
use regrow_text::Secret;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The handlers also ask for the right to each secret.
const PERMISSIONS: &[Permission] = &[
    ("/api/secrets/*", |request| Asked::Objects(request.access(), Kind::Secret)),
    ("/api/secrets/rotate", |_| Asked::Maintenance("change the master key")),
];

/// New values.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SetSecrets {
    /// By name: text of 1 byte to 64 KiB.
    #[serde(deserialize_with = "secret_values")]
    pub values: BTreeMap<Name, Secret>,
    /// Only say what would change.
    #[serde(default)]
    pub dry_run: bool,
}

/// What became of one secret.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SetSecret {
    /// Its name.
    pub name: Name,
    /// Its newest version.
    pub version: u64,
    /// `false`: it had this value already.
    pub changed: bool,
    /// The objects that name it.
    pub used_by: Vec<Ref>,
}

/// The options of a rotation.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Rotate {
    /// Also add a data key for the values that are set from now on.
    pub data_key: bool,
    /// Only check that all nodes have the key.
    pub dry_run: bool,
}

/// The result of a rotation.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Rotated {
    /// The id of the master key before.
    pub from: String,
    /// The id of the one in use now.
    pub to: String,
    /// Nodes that were not asked, because they are down. They need the key before they return.
    pub absent: Vec<Name>,
}

type Backend = State<(Arc<SecretsApi>, Handle)>;

pub fn api(secrets: Arc<SecretsApi>, agent: Handle) -> Api {
    Api::new("/api/secrets", PERMISSIONS)
        .route("/api/secrets", get(status).post(set))
        .route("/api/secrets/{name}/remove", post(remove))
        .route("/api/secrets/rotate", post(rotate))
        .with_state((secrets, agent))
}

/// Refuses a caller without the right to a secret.
pub(crate) fn may_use(context: &RequestContext, secret: &str) -> Result<(), Refusal> {
    Ok(context.may(&Asked::Secret(secret), "use", || Target::Named(format!("secret/{secret}"))).map(drop)?)
}

/// Refuses a spec that adds or changes an object with a secret to which the caller has no right.
pub(crate) async fn may_apply(context: &RequestContext, agent: &Handle, resolved: &Resolved) -> Result<(), Refusal> {
    let mut foreign = secret::rights_needed(resolved);
    foreign.retain(|(_, secret)| context.caller().may(&Asked::Secret(secret)).is_err());
    if foreign.is_empty() {
        return Ok(());
    }
    let (differences, _) = agent.preview(resolved.clone()).await?;
    let mut changed = foreign.iter().filter(|(object, _)| differences.iter().any(|it| it.object == *object));
    changed.try_for_each(|(_, secret)| may_use(context, secret))
}

async fn status(State((secrets, _)): Backend) -> Result<Json<SecretsStatus>, Refusal> {
    Ok(Json(secrets.status().await?))
}

async fn set(
    State((secrets, _)): Backend,
    context: Extension<RequestContext>,
    body: Bytes,
) -> Result<(Option<Extension<CauseId>>, Json<Vec<SetSecret>>), Refusal> {
    // The parser's own error would quote a value.
    let malformed = |_| usage(r#"send {"values": {"NAME": "TEXT"}}, with names of a-z, 0-9, `-` and `_`"#.to_owned());
    let request: SetSecrets = serde_json::from_slice(&body).map_err(malformed)?;
    request.values.keys().try_for_each(|name| may_use(&context, name.as_str()))?;
    let (results, cause) = secrets.set(request).await?;
    Ok((cause.map(Extension), Json(results)))
}

async fn remove(State((_, agent)): Backend, context: Extension<RequestContext>, Path(secret): Path<String>) -> Changed {
    let name = name(&secret)?;
    may_use(&context, name.as_str())?;
    command(&agent, Command::Secret(Box::new(Request::Remove(name)))).await
}

async fn rotate(State((secrets, _)): Backend, body: Bytes) -> Result<Json<Rotated>, Refusal> {
    Ok(Json(secrets.rotate(read(body)?).await?))
}

fn secret_values<'de, D: serde::Deserializer<'de>>(from: D) -> Result<BTreeMap<Name, Secret>, D::Error> {
    Ok(BTreeMap::<Name, String>::deserialize(from)?.into_iter().map(|(name, text)| (name, Secret::new(text))).collect())
}
