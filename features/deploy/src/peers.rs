//! Gets the files of an upload from the nodes that have them.

use crate::client::blobs::{Blobs, Presence};
use crate::client::pipe::{self, blocking};
use crate::context::Context;
use regrow_agent::other_agents;
use regrow_model::deploy::Tree;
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
    pub(crate) async fn fetch_tree(&self, app: &Name, id: Digest) -> Result<Tree, String> {
        let blobs = self.blobs(app);
        let failed = |error: io::Error| format!("cannot keep the files in {}: {error}", self.uploads.display());
        let (mut here, mut failure) = (presence(&blobs, id).await.map_err(failed)?, String::new());
        for pause in PAUSES {
            if matches!(here, Presence::Whole(_)) {
                break;
            }
            tokio::time::sleep(pause).await;
            if !pause.is_zero() {
                // An upload may have brought the files meanwhile.
                here = presence(&blobs, id).await.map_err(failed)?;
            }
            for (node, url) in self.peers().await? {
                while let Presence::Lacks(wanted) = &here {
                    match self.download(url.clone(), app, wanted).await {
                        Ok(0) => break,
                        Ok(_) => here = presence(&blobs, id).await.map_err(failed)?,
                        Err(error) if error.kind() == io::ErrorKind::StorageFull => return Err(failed(error)),
                        Err(error) => {
                            failure = format!(" (node/{node}: {error})");
                            break;
                        }
                    }
                }
            }
        }
        match here {
            Presence::Whole(tree) => Ok(tree),
            Presence::Lacks(_) => Err(format!("no node that answers has its files{failure}; deploy them again")),
        }
    }

    /// The other control nodes with their URLs, in an order that differs from node to node.
    async fn peers(&self) -> Result<Vec<(Name, Result<String, String>)>, String> {
        let peers = self.agent.inspect(|it| {
            let others = it.view().control_nodes().map(|(node, _)| node).filter(|node| *node != it.node());
            others.map(|node| (node.clone(), other_agents::url(it.view(), node))).collect::<Vec<_>>()
        });
        let mut peers = peers.await.map_err(|error| error.to_string())?;
        peers.sort_by_cached_key(|(node, _)| Digest::of_json(&(node, &self.agent.node)));
        Ok(peers)
    }

    async fn download(&self, url: Result<String, String>, app: &Name, wanted: &BTreeSet<Digest>) -> io::Result<usize> {
        let client = self.agent.others.client(&url.map_err(io::Error::other)?).map_err(io::Error::other)?;
        let path =
            if self.agent.is_worker() { format!("/api/uplink/files/{app}") } else { format!("/api/apps/{app}/files") };
        let blobs = self.blobs(app);
        let response = tokio::time::timeout(ANSWER_MAX, client.download(&path, serde_json::json!(wanted))).await?;
        let archive = pipe::reader(response.map_err(|failure| io::Error::other(other_agents::refused(failure)))?);
        blocking(move || blobs.receive(archive)).await
    }
}

async fn presence(blobs: &Blobs, id: Digest) -> io::Result<Presence> {
    let blobs = blobs.clone();
    blocking(move || blobs.presence(id)).await
}
