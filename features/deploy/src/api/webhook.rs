//! `POST /api/deploy-hooks/{name}`: a forge says that something was pushed.
//!
//! The body is only verified, never read: what is deployed comes from the fetch. So any event and any content type will
//! do, and a replayed request causes one needless fetch. The response does not wait for the fetch.

use super::http::Backend;
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Path, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::routing::post;
use regrow_api::mount::{Api, CrossOrigin, Permission};
use regrow_api::signature::{is_hmac, is_secret};
use regrow_api::wire::{Refusal, RefusalKind};
use regrow_control::access::Asked;
use regrow_control::features::deploy::Request;
use regrow_control::reconcile::Command;
use regrow_model::Name;
use regrow_text::Secret;

/// Largest body. It is in memory before its signature is verified.
const BODY_BYTES_MAX: usize = 4 << 20;

/// The headers with an HMAC-SHA256 of the body. GitLab sends the secret itself.
const SIGNATURES: [&str; 4] = ["x-hub-signature-256", "x-gitea-signature", "x-forgejo-signature", "x-gogs-signature"];

const PERMISSIONS: &[Permission] = &[("/api/deploy-hooks/*", |_| Asked::Signed)];

pub(crate) fn api(backend: Backend) -> Api {
    let api = Api::new("/api/deploy-hooks", PERMISSIONS).cross_origin(CrossOrigin::Signed);
    api.route("/api/deploy-hooks/{name}", post(pushed).layer(DefaultBodyLimit::max(BODY_BYTES_MAX))).with_state(backend)
}

async fn pushed(
    backend: State<Backend>,
    Path(name): Path<String>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<StatusCode, Refusal> {
    let denied = || Refusal {
        kind: RefusalKind::Denied,
        error: "there is no such webhook, or its secret is not the one that the deploy's `webhook` names".to_owned(),
    };
    let name = Name::new(&name).map_err(|_| denied())?;
    if !is_signed(backend.deploys.webhook(name.clone()).await?.as_ref(), &headers, &body) {
        return Err(denied());
    }
    backend.agent.command(Command::Deploy(name, Box::new(Request::Sync))).await?;
    Ok(StatusCode::ACCEPTED)
}

fn is_signed(secret: Option<&Secret>, headers: &HeaderMap, body: &[u8]) -> bool {
    let header = |name| headers.get(name).map(HeaderValue::as_bytes);
    match SIGNATURES.into_iter().find_map(header) {
        Some(signature) => is_hmac(secret, body, signature.strip_prefix(b"sha256=").unwrap_or(signature)),
        None => header("x-gitlab-token").is_some_and(|token| is_secret(secret, token)),
    }
}
