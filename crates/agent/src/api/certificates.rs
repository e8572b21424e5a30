//! `POST /api/certificates/renew` of a node's [`Certificate`]: its successor. Only the node with the authority's key has one.

use crate::other_agents::refused;
use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::Method;
use axum::routing::post;
use regrow_api::AgentError;
use regrow_api::mount::{Api, Permission, read};
use regrow_api::openapi::Route;
use regrow_api::wire::Refusal;
use regrow_client::keys::{Folder, now, renewal};
use regrow_control::access::Asked;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use tokio::sync::Mutex;

pub(crate) const RENEW: &str = "/api/certificates/renew";

/// The authority's signature on the old certificate is the credential.
const PERMISSIONS: &[Permission] = &[(RENEW, |_| Asked::Signed)];

#[derive(Serialize, Deserialize)]
pub(crate) struct Certificate {
    pub(crate) pem: String,
}

/// One request at a time reads the keys: anybody may ask.
type Keys = Arc<Mutex<Folder>>;

pub(crate) fn api(folder: Folder) -> Api {
    Api::new("/api/certificates", PERMISSIONS)
        .with(
            Route::internal(RENEW, "Renews a node's certificate, which is the credential.", Method::POST, post(renew))
                .without_credentials(),
        )
        .with_state(Keys::new(Mutex::new(folder)))
}

async fn renew(State(keys): State<Keys>, body: Bytes) -> Result<Json<Certificate>, Refusal> {
    let old: Certificate = read(body)?;
    let folder = keys.lock_owned().await;
    let issued = tokio::task::spawn_blocking(move || renewal::issue(&folder, &old.pem, now())).await;
    let pem = issued.map_err(|error| AgentError::Unavailable(error.to_string()))?.map_err(refused)?;
    Ok(Json(Certificate { pem }))
}
