//! Address pools over HTTP.

use crate::Agent;
use axum::extract::{Path, State};
use axum::{Extension, Json};
use regrow_api::AgentError;
use regrow_api::mount::{Api, Permission, name, not_found};
use regrow_api::openapi::{JsonBody, Route};
use regrow_api::wire::Refusal;
use regrow_control::access::Asked;
use regrow_control::reconcile::Command;
use regrow_ec2_planner::pool::{PoolError, PoolStatus, Request};
use regrow_model::{CauseId, Kind, Name};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::time::Duration;

const PERMISSIONS: &[Permission] = &[("/api/pools/*", |request| Asked::Objects(request.access(), Kind::Pool))];
/// How often, and how far apart, the agent's view is asked for a change that the store has taken.
const LOOKS: (u32, Duration) = (250, Duration::from_millis(20));

type Shared = Agent;

/// The body of a claim or a release.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Holder {
    /// For elastic IPs the id of an instance; otherwise any name.
    pub holder: String,
}

pub(crate) fn api(agent: Shared) -> Api {
    let list = async |State(agent): State<Shared>| Ok::<_, Refusal>(Json(agent.status().await?.pools));
    let one =
        async |State(agent): State<Shared>, Path(pool): Path<String>| status(&agent, &name(&pool)?).await.map(Json);
    Api::new("/api/pools", PERMISSIONS)
        .get("/api/pools", "The pools of addresses, with their holders.", list)
        .get("/api/pools/{name}", "One pool.", one)
        .with(route("/api/pools/{name}/claim", "Gives an address of a pool to a holder.", Request::Claim))
        .with(route("/api/pools/{name}/release", "Returns a holder's address to its pool.", Request::Release))
        .with_state(agent)
}

/// Errors: `NotFound`.
pub async fn status(agent: &Agent, name: &Name) -> Result<PoolStatus, Refusal> {
    let found = agent.status().await?.pools.into_iter().find(|pool| pool.name == *name);
    found.ok_or_else(|| not_found(PoolError::NotFound(name.clone()).to_string()))
}

/// Changes a pool, and returns when [`status`] shows the change.
pub async fn change(agent: &Agent, pool: &Name, request: Request) -> Result<CauseId, Refusal> {
    let answer = agent.command(Command::Pool(pool.clone(), Box::new(request))).await?;
    for _ in 0..LOOKS.0 {
        if Some(agent.status().await?.revision) >= answer.revision {
            return Ok(answer.cause);
        }
        tokio::time::sleep(LOOKS.1).await;
    }
    Err(AgentError::Unavailable("the store has the change, but this agent does not see it yet; ask again".to_owned())
        .into())
}

fn route(path: &str, summary: &'static str, request: fn(String) -> Request) -> Route<Shared> {
    Route::post(
        path,
        summary,
        move |State(agent): State<Shared>, Path(pool): Path<String>, body: JsonBody<Holder>| async move {
            let (pool, Holder { holder }) = (name(&pool)?, body.read()?);
            let cause = change(&agent, &pool, request(holder)).await?;
            Ok::<_, Refusal>((Extension(cause), Json(status(&agent, &pool).await?)))
        },
    )
}
