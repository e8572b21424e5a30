//! The requests for a build, and its response: one [`BuildEvent`] on each line. A build ends with its connection.

use super::NewRelease;
use crate::client::pipe;
use futures_util::StreamExt;
use regrow_build::app::{ImageFacts, ImageOptions};
use regrow_client::connection::Client;
use regrow_client::exit::Failure;
use regrow_model::app::TreeEntry;
use regrow_model::duration::Span;
use regrow_model::spec::ImageSource;
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The routes by which one node builds for another.
pub(crate) const NODE_ROUTES: &str = "/api/node-builds";

const EVENT_BYTES_MAX: usize = 4 << 20;

/// Whether the agent that responds can build.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct BuilderFacts {
    /// Its node has the program `docker`.
    pub has_docker: bool,
    /// Some node is known to run containers.
    pub has_container_nodes: bool,
    /// The caller may build images on its node.
    pub may_build_images: bool,
}

/// The results of earlier builds that are not reused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, clap::Args)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Refresh {
    /// Take the newest images for their tags, and the newest runtime within the app's version
    #[arg(long)]
    pub(crate) pull: bool,
    /// Install the dependencies again, and repeat all steps of a Dockerfile
    #[arg(long)]
    pub(crate) no_cache: bool,
}

/// It can have secrets, so it has no `Debug`.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewBuild {
    /// Its tree is the source. Nothing of it is stored.
    pub(crate) release: NewRelease,
    pub(crate) target: BuildTarget,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum BuildTarget {
    /// The plan in the tree. The result is the id of the built tree.
    Plan(Refresh),
    /// The result is a [`PackedImage`].
    Image(Box<ImageOrder>),
}

/// The nodes that get Docker.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum InstallScope {
    Cluster,
    Node,
}

/// The build of one image. It can have secrets, so it has no `Debug`.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ImageOrder {
    pub(crate) source: ImageSource,
    pub(crate) options: ImageOptions,
    /// A tree has none, but a Dockerfile can rely on them.
    #[serde(default)]
    pub(crate) empty_folders: Vec<String>,
    pub(crate) timeout: Span,
}

/// The files of an image, which are on the node that has built it.
#[derive(Serialize, Deserialize)]
pub(crate) struct PackedImage {
    pub(crate) entries: BTreeMap<String, TreeEntry>,
    pub(crate) facts: ImageFacts,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum BuildEvent<T> {
    /// Whole lines.
    Output(String),
    Done(T),
    Failed(String),
}

impl<T: DeserializeOwned> BuildEvent<T> {
    /// Sends a request, passes the output to `show`, and returns the result.
    pub(crate) async fn follow(
        client: &Client,
        path: &str,
        request: &impl Serialize,
        mut show: impl FnMut(String),
    ) -> Result<T, Failure> {
        let mut chunks = client.download(path, serde_json::json!(request)).await?.boxed();
        let mut received = Vec::new();
        while let Ok(Some(Ok(chunk))) = tokio::time::timeout(pipe::SILENCE_MAX, chunks.next()).await
            && received.len() < EVENT_BYTES_MAX
        {
            received.extend(chunk);
            while let Some(end) = received.iter().position(|byte| *byte == b'\n') {
                match serde_json::from_slice(received.drain(..=end).as_slice()).map_err(Failure::failed)? {
                    BuildEvent::Output(lines) => show(lines),
                    BuildEvent::Done(result) => return Ok(result),
                    BuildEvent::Failed(why) => return Err(Failure::failed(why)),
                }
            }
        }
        Err(Failure::failed("the connection to its node was lost; deploy again"))
    }
}
