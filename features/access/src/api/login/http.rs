//! The routes of logins below `/api`.

use super::{LimitedLogins, Proof};
use crate::wire::{Methods, Session};
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::Result;
use axum::{Extension, Json};
use regrow_api::access::{Credentials, Peer, RequestContext};
use regrow_api::mount::{Api, FORM_BYTES_MAX, Permission, Query, usage};
use regrow_api::openapi::{JsonBody, Route};
use regrow_api::wire::Refusal;
use regrow_control::access::{Access, Asked, Person};
use regrow_text::Secret;
use schemars::JsonSchema;
use serde::Deserialize;
use std::sync::Arc;

type Backend = State<Arc<LimitedLogins>>;

const PERMISSIONS: &[Permission] = &[
    ("/api/login/*", |_| Asked::Public),
    ("/api/logout", |_| Asked::Public),
    ("/api/people", |_| Asked::Credentials(Access::Read)),
];

const LOG_IN: &str = "Logs in with a password or a device code. `null`: the provider still waits for the user.";

/// The API of logins.
pub fn api(logins: Arc<LimitedLogins>) -> Api {
    Api::new("/api", PERMISSIONS)
        .with(Route::get("/api/login", "The ways to log in that the cluster offers.", methods).without_credentials())
        .with(Route::post("/api/login", LOG_IN, log_in).without_credentials().limit(FORM_BYTES_MAX))
        .with(
            Route::post("/api/login/device", "Begins a login at the OpenID provider (RFC 8628).", device_code)
                .without_credentials(),
        )
        .post("/api/logout", "Ends the login whose token the request has.", log_out)
        .get("/api/people", "The people who are logged in, or one account with its role.", people)
        .tagged("access")
        .with_state(logins)
}

#[derive(Deserialize, JsonSchema)]
#[serde(untagged)]
enum LoginRequest {
    Password { name: String, password: String },
    Device { device_code: String },
}

#[derive(Deserialize, JsonSchema)]
struct PeopleQuery {
    name: Option<String>,
}

async fn methods(backend: Backend) -> Result<Json<Methods>, Refusal> {
    Ok(Json(backend.logins.methods().await?))
}

async fn log_in(
    backend: Backend,
    peer: Extension<Peer>,
    context: Extension<RequestContext>,
    body: JsonBody<LoginRequest>,
) -> Result<Json<Option<Session>>> {
    let request = body.read_secret().ok_or_else(|| usage("send `name` and `password`, or `device_code`".to_owned()))?;
    let proof = match request {
        LoginRequest::Password { name, password } => Proof::Password(name, Secret::new(password)),
        LoginRequest::Device { device_code } => Proof::Device(Secret::new(device_code)),
    };
    backend.admit(&peer, Some(&proof))?;
    Ok(Json(backend.log_in(&context, proof).await?))
}

async fn device_code(backend: Backend, peer: Extension<Peer>) -> Result<Json<serde_json::Value>> {
    backend.admit(&peer, None)?;
    Ok(Json(backend.logins.device_code().await.map_err(Refusal::from)?))
}

async fn log_out(backend: Backend, headers: HeaderMap) -> Result<Json<()>, Refusal> {
    let token = Secret::new(Credentials::of(&headers).token().unwrap_or_default());
    Ok(backend.logins.log_out(token).await.map(Json)?)
}

async fn people(backend: Backend, Query(query): Query<PeopleQuery>) -> Result<Json<Vec<Person>>, Refusal> {
    Ok(Json(backend.logins.people(query.name).await?))
}
