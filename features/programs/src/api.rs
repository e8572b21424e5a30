//! `POST /api/program-files/{sha256}`, by which nodes get a pinned file. An empty response means: ask again, it is on its way.

use crate::catalog::PinnedFile;
use crate::downloads::Downloads;
use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::Method;
use regrow_agent::Agent;
use regrow_api::AgentError;
use regrow_api::mount::{Api, Permission};
use regrow_api::wire::Refusal;
use regrow_control::access::Asked;
use std::time::Duration;

pub(crate) const FILES: &str = "/api/program-files";
const PERMISSIONS: &[Permission] = &[("/api/program-files/*", |_| Asked::Uplink)];
/// Shorter than the patience of the node that asks.
const WAIT_MAX: Duration = Duration::from_secs(20);

pub(crate) fn api(agent: Agent) -> Api {
    let summary = "Responds with a file of the programs that Regrow installs.";
    Api::new(FILES, PERMISSIONS).internal(Method::POST, "/api/program-files/{sha256}", summary, send).with_state(agent)
}

/// A caller names only a checksum of this release's list, so it cannot make the node request any other URL.
async fn send(State(agent): State<Agent>, Path(sha256): Path<String>) -> Result<Body, Refusal> {
    let unknown = || AgentError::NotFound("this release of Regrow has no such file".to_owned());
    let file = PinnedFile::with_checksum(&sha256).ok_or_else(unknown)?;
    let downloads = Downloads::of(&agent).await?;
    let Ok(downloaded) = tokio::time::timeout(WAIT_MAX, downloads.download_here(&file)).await else {
        return Ok(Body::empty());
    };
    let path = downloaded.map_err(|error| AgentError::Unavailable(error.to_string()))?;
    let content = tokio::fs::read(path).await.map_err(|error| AgentError::Unavailable(error.to_string()))?;
    Ok(content.into())
}
