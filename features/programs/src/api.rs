//! `/api/program-files/{sha256}`, by which nodes get a pinned file. An empty response to `POST` means: ask again, it is on its way.

use crate::cache::{DownloadProgress, FileCache};
use crate::catalog::PinnedFile;
use crate::downloads::Downloads;
use axum::Json;
use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::Method;
use regrow_agent::Agent;
use regrow_api::AgentError;
use regrow_api::mount::{Api, Permission};
use regrow_api::wire::Refusal;
use regrow_control::access::Asked;
use serde::{Deserialize, Serialize};
use std::time::Duration;

pub(crate) const FILES: &str = "/api/program-files";
const PERMISSIONS: &[Permission] = &[("/api/program-files/*", |_| Asked::Uplink)];
/// Shorter than the patience of the node that asks.
const WAIT_MAX: Duration = Duration::from_secs(20);

/// A control node's state with regard to one file.
#[derive(Serialize, Deserialize)]
pub(crate) struct DownloadStatus {
    pub(crate) progress: DownloadProgress,
    pub(crate) is_leader: bool,
}

impl DownloadStatus {
    pub(crate) async fn of(agent: &Agent, file: &PinnedFile) -> DownloadStatus {
        let is_leader = agent.inspect(|reconciler| reconciler.leads()).await.unwrap_or_default();
        DownloadStatus { progress: FileCache::in_data(&agent.data).progress(file), is_leader }
    }
}

pub(crate) fn api(agent: Agent) -> Api {
    let path = "/api/program-files/{sha256}";
    Api::new(FILES, PERMISSIONS)
        .internal(Method::GET, path, "Says whether this node has a file of the programs that Regrow installs.", offer)
        .internal(Method::POST, path, "Responds with a file of the programs that Regrow installs.", send)
        .with_state(agent)
}

/// A caller names only a checksum of this release's list, so it cannot make the node request any other URL.
fn pinned(sha256: &str) -> Result<PinnedFile, AgentError> {
    let unknown = || AgentError::NotFound("this release of Regrow has no such file".to_owned());
    PinnedFile::with_checksum(sha256).ok_or_else(unknown)
}

async fn offer(State(agent): State<Agent>, Path(sha256): Path<String>) -> Result<Json<DownloadStatus>, Refusal> {
    Ok(Json(DownloadStatus::of(&agent, &pinned(&sha256)?).await))
}

async fn send(State(agent): State<Agent>, Path(sha256): Path<String>) -> Result<Body, Refusal> {
    let file = pinned(&sha256)?;
    let downloads = Downloads::of(&agent).await?;
    let Ok(downloaded) = tokio::time::timeout(WAIT_MAX, downloads.download_here(&file)).await else {
        return Ok(Body::empty());
    };
    let path = downloaded.map_err(|error| AgentError::Unavailable(error.to_string()))?;
    let content = tokio::fs::read(path).await.map_err(|error| AgentError::Unavailable(error.to_string()))?;
    Ok(content.into())
}
