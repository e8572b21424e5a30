//! `POST /api/deploy-hooks/{name}`: a forge says that something was pushed.
//!
//! The body is only verified, never read: what is deployed comes from the fetch. So any event and any content type will
//! do, and a replayed request causes one needless fetch. The response does not wait for the fetch.

use super::signature::Verifier;
use axum::body::Body;
use axum::extract::{Path, RawQuery, State};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::routing::post;
use futures_util::StreamExt;
use regrow_api::mount::{Api, CrossOrigin, Permission, usage};
use regrow_api::openapi::Route;
use regrow_api::wire::{Refusal, RefusalKind};
use regrow_app::context::Context;
use regrow_app_planner::Request;
use regrow_control::access::Asked;
use regrow_control::reconcile::Command;
use regrow_model::Name;
use regrow_text::Secret;
use std::sync::Arc;

/// GitHub sends up to 25 MB of JSON, and a form can triple that.
const BODY_BYTES_MAX: usize = 75 << 20;

const PERMISSIONS: &[Permission] = &[("/api/deploy-hooks/*", |_| Asked::Signed)];

pub(crate) fn api(apps: Arc<Context>) -> Api {
    let api = Api::new("/api/deploy-hooks", PERMISSIONS).cross_origin(CrossOrigin::Signed).streaming_bodies();
    let summary =
        "The webhook of a forge, which makes the app fetch its repository. It needs the secret of the app's `webhook`.";
    let route =
        Route::untyped("/api/deploy-hooks/{name}", summary, &[Method::GET, Method::POST], post(pushed).get(pushed));
    api.with(route.without_credentials()).with_state(apps)
}

async fn pushed(
    apps: State<Arc<Context>>,
    Path(name): Path<String>,
    headers: HeaderMap,
    method: Method,
    RawQuery(query): RawQuery,
    body: Body,
) -> Result<StatusCode, Refusal> {
    let denied = || Refusal {
        kind: RefusalKind::Denied,
        error: "there is no such webhook, or its secret is not the one that the deploy's `webhook` names".to_owned(),
    };
    let name = Name::new(&name).map_err(|_| denied())?;
    let secret = secret_of(&apps, &name).await?;
    // Gitea can send its form in the URL.
    let body = if method == Method::GET { Body::from(query.unwrap_or_default()) } else { body };
    let mut verifier = Verifier::new(secret.as_ref(), &headers);
    let mut pieces = body.into_data_stream();
    let mut bytes = 0;
    while let Some(piece) = pieces.next().await {
        let piece = piece.map_err(|error| usage(format!("cannot read the body: {error}")))?;
        bytes += piece.len();
        if bytes > BODY_BYTES_MAX {
            return Ok(StatusCode::PAYLOAD_TOO_LARGE);
        }
        verifier.update(&piece);
    }
    if !verifier.finish() {
        return Err(denied());
    }
    apps.agent.command(Command::Deploy(name, Box::new(Request::Sync))).await?;
    Ok(StatusCode::ACCEPTED)
}

/// `None`: the app has no webhook, or does not exist.
async fn secret_of(apps: &Context, name: &Name) -> Result<Option<Secret>, Refusal> {
    let snapshot = apps.snapshot().await?;
    let Some(wanted) = snapshot.view.apps.get(name) else { return Ok(None) };
    let secret = apps.secret(wanted, "webhook", wanted.git().and_then(|spec| spec.webhook.as_ref())).await;
    Ok(secret.inspect_err(|why| tracing::warn!("deploy/{name}: {why}")).unwrap_or_default().map(Secret::trimmed))
}
