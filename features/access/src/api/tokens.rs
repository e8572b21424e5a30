//! Tokens and the audit log over HTTP: what the command line uses.
//!
//! | request | response |
//! |---|---|
//! | `GET /api/tokens` | [`TokenLine`]s by name |
//! | `POST /api/tokens` of a [`TokenRequest`] | [`CreatedToken`]: the only response that has the token |
//! | `GET /api/tokens/{id}` | a [`TokenLine`] |
//! | `POST /api/tokens/{id}/revoke` | the [`TokenLine`] as it is then |
//! | `GET /api/audit?last=&follow=&who=` | a line of the log a line |

use crate::tokens::Tokens;
use axum::body::Bytes;
use axum::extract::{Path, Query, State};
use axum::response::Response;
use axum::routing::{get, post};
use axum::{Extension, Json};
use regrow_agent::Agent;
use regrow_api::AgentError;
use regrow_api::access::RequestContext;
use regrow_api::mount::{Api, Permission, lines, name, read};
use regrow_api::wire::{AuditQuery, CreatedToken, Refusal, TokenLine, TokenRequest};
use regrow_control::access::Asked;
use regrow_model::feature::Feature;
use std::sync::Arc;

type Shared = Arc<Tokens>;
type Answered<T> = Result<Json<T>, Refusal>;

const PERMISSIONS: &[Permission] = &[
    ("/api/tokens/*", |request| Asked::Credentials(request.access())),
    ("/api/audit", |request| Asked::Credentials(request.access())),
];

/// The API of a registry.
pub fn api(registry: Shared, agent: Agent) -> Api {
    Api::new("/api", PERMISSIONS)
        .route("/api/tokens", get(list).post(create).layer(Extension(agent)))
        .route("/api/tokens/{id}", get(show))
        .route("/api/tokens/{id}/revoke", post(revoke))
        .route("/api/audit", get(audit))
        .with_state(registry)
}

async fn list(State(registry): State<Shared>) -> Answered<Vec<TokenLine>> {
    Ok(Json(registry.list().await?))
}

async fn create(
    State(registry): State<Shared>,
    Extension(context): Extension<RequestContext>,
    Extension(agent): Extension<Agent>,
    body: Bytes,
) -> Answered<CreatedToken> {
    let request: TokenRequest = read(body)?;
    if request.grant.kinds.iter().any(|scope| scope.names.is_some()) {
        agent.require(Feature::TokenNames).await?;
    }
    let caller = context.caller();
    Ok(Json(registry.create(request, caller.name().to_owned(), agent.node_of(caller)).await?))
}

async fn show(State(registry): State<Shared>, Path(id): Path<String>) -> Answered<TokenLine> {
    let found = registry.list().await?.into_iter().find(|token| token.id.as_str() == id);
    let missing = || AgentError::NotFound(format!("there is no token `{id}`: `regrow token ls` lists what is there"));
    Ok(Json(found.ok_or_else(missing)?))
}

async fn revoke(
    State(registry): State<Shared>,
    Extension(context): Extension<RequestContext>,
    Path(id): Path<String>,
) -> Answered<TokenLine> {
    Ok(Json(registry.revoke(name(&id)?, context.caller().name().to_owned()).await?))
}

async fn audit(State(registry): State<Shared>, Query(query): Query<AuditQuery>) -> Result<Response, Refusal> {
    Ok(lines(registry.audit(query).await?))
}
