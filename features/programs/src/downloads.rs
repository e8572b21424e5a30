//! Gets pinned files onto this node: from a control node that has them or downloads them, or else from their origin.

use crate::api::FILES;
use crate::cache::{DownloadError, FileCache, blocking};
use crate::catalog::PinnedFile;
use crate::sources;
use futures_util::{StreamExt, TryStreamExt};
use regrow_agent::{Agent, other_agents};
use regrow_api::AgentError;
use regrow_build::conda::{self, Channel};
use regrow_model::Name;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A node that sends nothing for so long has failed.
const SILENCE_MAX: Duration = Duration::from_secs(40);

/// The access of one node to the pinned files.
pub struct Downloads {
    cache: FileCache,
    mirror: Option<String>,
    /// `None`: this machine is not a node yet.
    agent: Option<Agent>,
}

#[derive(Debug, thiserror::Error)]
enum PeerError {
    #[error(transparent)]
    Agent(#[from] AgentError),
    #[error(transparent)]
    Connection(#[from] io::Error),
    #[error("it has stopped responding")]
    Silent(#[from] tokio::time::error::Elapsed),
}

impl Downloads {
    /// With the mirror of the cluster's spec.
    pub async fn of(agent: &Agent) -> Result<Downloads, AgentError> {
        let mirror = agent.inspect(|reconciler| reconciler.view().cluster.as_ref()?.runtimes.mirror.clone()).await?;
        Ok(Downloads { cache: FileCache::in_data(&agent.data), mirror, agent: Some(agent.clone()) })
    }

    /// For a data folder whose agent need not run.
    pub fn in_data(data: &Path, mirror: Option<&str>) -> Downloads {
        Downloads { cache: FileCache::in_data(data), mirror: mirror.map(str::to_owned), agent: None }
    }

    /// See `runtimes.mirror`.
    pub fn mirror(&self) -> Option<&str> {
        self.mirror.as_deref()
    }

    /// conda-forge, or that mirror.
    pub fn channel(&self) -> Channel {
        Channel::new(self.mirror())
    }

    /// Returns the path of the file on this node.
    pub async fn get(&self, file: &PinnedFile) -> Result<PathBuf, DownloadError> {
        if let Some(path) = self.cache.find(file).await? {
            return Ok(path);
        }
        let Some(agent) = &self.agent else { return self.download_here(file).await };
        for node in sources::of(agent, file).await.iter().take_while(|node| **node != agent.node) {
            match from_node(agent, node, file).await {
                Ok(content) => {
                    if let Some(path) = self.cache.add(file, content).await? {
                        return Ok(path);
                    }
                }
                Err(error) => tracing::debug!("node {node} does not provide {}: {error}", file.name()),
            }
        }
        self.download_here(file).await
    }

    /// Returns the path of micromamba on this node.
    pub async fn installer(&self) -> Result<PathBuf, DownloadError> {
        let file = PinnedFile::installer().ok_or(DownloadError::Architecture(std::env::consts::ARCH))?;
        let package = self.get(&file).await?;
        let folder = self.cache.folder().join(file.sha256);
        blocking(move || Ok(conda::unpack_installer(&package, &folder)?)).await
    }

    pub(crate) async fn download_here(&self, file: &PinnedFile) -> Result<PathBuf, DownloadError> {
        self.cache.download(file, self.mirror()).await
    }
}

/// Waits while that node downloads it.
async fn from_node(agent: &Agent, node: &Name, file: &PinnedFile) -> Result<Vec<u8>, PeerError> {
    let node = node.clone();
    let url = agent.inspect(move |reconciler| other_agents::url(reconciler.view(), &node)).await?;
    let client = agent.others.client(&url.map_err(AgentError::Unavailable)?)?;
    let path = format!("{FILES}/{}", file.sha256);
    let mut content = Vec::new();
    while content.is_empty() {
        let response = tokio::time::timeout(SILENCE_MAX, client.download(&path, serde_json::Value::Null)).await?;
        let mut chunks = response.map_err(other_agents::refused)?.boxed();
        while let Some(chunk) = tokio::time::timeout(SILENCE_MAX, chunks.try_next()).await?? {
            content.extend_from_slice(&chunk);
        }
    }
    Ok(content)
}
