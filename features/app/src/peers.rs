//! Gets the files of an upload from the nodes that have them.

use crate::client::FileError;
use crate::client::blobs::{Blobs, Presence};
use crate::client::pipe::{self, blocking};
use crate::context::Context;
use regrow_agent::other_agents;
use regrow_client::connection::Client;
use regrow_model::app::Tree;
use regrow_model::{Digest, Name};
use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

/// The pauses before each round over all nodes. An agent that restarts is back by the last one.
const PAUSES: [Duration; 3] = [Duration::ZERO, Duration::from_secs(2), Duration::from_secs(8)];
/// A node that hangs must not hold up the others for long.
const ANSWER_MAX: Duration = Duration::from_secs(10);

impl Context {
    /// Returns a tree when this node has all its files.
    pub(crate) async fn fetch_tree(&self, app: &Name, id: Digest) -> Result<Tree, FileError> {
        let blobs = self.blobs(app);
        let failed = |error: io::Error| FileError::Keep { folder: self.uploads.clone(), error };
        let mut here = presence(&blobs, id).await.map_err(failed)?;
        let mut failure = FileError::Lost;
        for pause in PAUSES {
            if matches!(here, Presence::Whole(_)) {
                break;
            }
            tokio::time::sleep(pause).await;
            if !pause.is_zero() {
                // An upload may have brought the files meanwhile.
                here = presence(&blobs, id).await.map_err(failed)?;
            }
            for node in self.peers().await? {
                while let Presence::Lacks(wanted) = &here {
                    tracing::debug!("deploy/{app}: asking node/{node} for {} files", wanted.len());
                    match self.download(node.clone(), app, wanted).await {
                        Ok(0) => break,
                        Ok(_) => here = presence(&blobs, id).await.map_err(failed)?,
                        Err(error) if error.kind() == io::ErrorKind::StorageFull => return Err(failed(error)),
                        Err(error) => {
                            failure = FileError::Download { node, error };
                            break;
                        }
                    }
                }
            }
        }
        match here {
            Presence::Whole(tree) => Ok(tree),
            Presence::Lacks(_) => Err(failure),
        }
    }

    /// The other control nodes, in an order that differs from node to node.
    async fn peers(&self) -> Result<Vec<Name>, FileError> {
        let peers = self.agent.inspect(|reconciler| {
            let others =
                reconciler.view().control_nodes().map(|(node, _)| node).filter(|node| *node != reconciler.node());
            others.cloned().collect::<Vec<_>>()
        });
        let mut peers = peers.await?;
        peers.sort_by_cached_key(|node| Digest::of_json(&(node, &self.agent.node)));
        Ok(peers)
    }

    async fn download(&self, node: Name, app: &Name, wanted: &BTreeSet<Digest>) -> io::Result<usize> {
        let url = self.agent.inspect(move |reconciler| other_agents::url(reconciler.view(), &node));
        let url = url.await.map_err(io::Error::other)?;
        let client = self.agent.others.client(&url.map_err(io::Error::other)?).map_err(io::Error::other)?;
        let path =
            if self.agent.is_worker() { format!("/api/uplink/files/{app}") } else { format!("/api/apps/{app}/files") };
        download_from(&client, &path, wanted, self.blobs(app)).await
    }
}

/// Returns the number of files that came.
pub(crate) async fn download_from(
    client: &Client,
    path: &str,
    wanted: &BTreeSet<Digest>,
    blobs: Blobs,
) -> io::Result<usize> {
    let path = format!("{path}?compression=zstd");
    let response = tokio::time::timeout(ANSWER_MAX, client.download(&path, serde_json::json!(wanted))).await?;
    let archive = pipe::reader(response.map_err(|failure| io::Error::other(other_agents::refused(failure)))?);
    blocking(move || blobs.receive(archive)).await
}

async fn presence(blobs: &Blobs, id: Digest) -> io::Result<Presence> {
    let blobs = blobs.clone();
    blocking(move || blobs.presence(id)).await
}
