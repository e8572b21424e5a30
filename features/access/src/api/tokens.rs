//! Tokens and the audit log over HTTP: what the command line uses.

use crate::tokens::Tokens;
use axum::extract::{Path, State};
use axum::response::Response;
use axum::{Extension, Json};
use regrow_agent::Agent;
use regrow_api::AgentError;
use regrow_api::access::RequestContext;
use regrow_api::mount::{Api, Permission, Query, lines, name, usage};
use regrow_api::openapi::{JsonBody, Route};
use regrow_api::wire::{AuditQuery, CreatedToken, Refusal, TokenLine, TokenRequest};
use regrow_control::access::Asked;
use regrow_model::access::{Grant, Role, Scope};
use regrow_model::app::App;
use regrow_model::{Name, View};
use std::sync::Arc;

type Shared = Arc<Tokens>;
type Answered<T> = Result<Json<T>, Refusal>;

const PERMISSIONS: &[Permission] = &[
    ("/api/tokens/*", |request| Asked::Credentials(request.access())),
    ("/api/audit", |request| Asked::Credentials(request.access())),
];

/// The API of a registry.
pub fn api(registry: Shared, agent: Agent) -> Api {
    let mut creation = Route::post("/api/tokens", "Creates a token. Only this response has its secret.", create);
    creation.handler = creation.handler.layer(Extension(agent));
    Api::new("/api", PERMISSIONS)
        .get("/api/tokens", "The tokens, without their secrets.", list)
        .with(creation)
        .get("/api/tokens/{id}", "One token, without its secret.", show)
        .post("/api/tokens/{id}/revoke", "Revokes a token.", revoke)
        .with(
            Route::get("/api/audit", "The entries of this node's audit log.", audit)
                .answers_lines::<serde_json::Map<String, serde_json::Value>>(),
        )
        .tagged("access")
        .with_state(registry)
}

async fn list(State(registry): State<Shared>) -> Answered<Vec<TokenLine>> {
    Ok(Json(registry.list().await?))
}

async fn create(
    State(registry): State<Shared>,
    Extension(context): Extension<RequestContext>,
    Extension(agent): Extension<Agent>,
    body: JsonBody<TokenRequest>,
) -> Answered<CreatedToken> {
    let mut request: TokenRequest = body.read()?;
    if request.grant.apps().next().is_some() || !request.grant.deploys.is_empty() {
        let grant = request.grant;
        request.grant = agent.report(move |snapshot| for_apps(&snapshot.view, grant)).await??;
    }
    let caller = context.caller();
    Ok(Json(registry.create(request, caller.name().to_owned(), agent.node_of(caller)).await?))
}

/// Checks the grant of a token for apps, and names each app as its records do, so that a rename changes no permission.
fn for_apps(view: &View, grant: Grant) -> Result<Grant, Refusal> {
    let has_only_apps = grant.is_narrowed() && grant.prefixes.is_empty() && grant.apps().count() == grant.kinds.len();
    if !has_only_apps || grant.role == Role::Admin {
        return Err(usage(
            "a token for apps is a viewer or a deployer, and has no prefixes and no other kinds".to_owned(),
        ));
    }
    let id = |app: Name| App::named(view, &app).map_or(app, |known| known.name.clone());
    let scopes = grant.apps().map(|app| Ok(Scope::of_app(&id(name(app)?))));
    let kinds = scopes.collect::<Result<_, Refusal>>()?;
    let deploys = grant.deploys.into_iter().map(|(app, privileges)| (id(app), privileges)).collect();
    Ok(Grant { kinds, deploys, ..grant })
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
