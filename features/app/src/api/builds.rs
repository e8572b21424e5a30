//! The requests for a build, and its response: one [`BuildEvent`] on each line. A build ends with its connection.

use crate::client::pipe;
use crate::tasks::server_build::log::BuildLog;
use axum::body::{Body, Bytes};
use futures_util::{StreamExt, stream};
use regrow_build::app::{ImageFacts, ImageOptions};
use regrow_client::connection::Client;
use regrow_client::exit::Failure;
use regrow_model::app::TreeEntry;
use regrow_model::duration::Span;
use regrow_model::spec::ImageSource;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::{Duration, Instant};

/// The routes by which one node builds for another.
pub(crate) const NODE_ROUTES: &str = "/api/node-builds";

/// A build without output says so after this time. That also shows both sides whether the other is still there.
const SILENCE_MAX: Duration = Duration::from_secs(9);
const EVENT_BYTES_MAX: usize = 4 << 20;

/// Whether the agent that responds can build.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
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

impl<T: Serialize + DeserializeOwned + Send + 'static> BuildEvent<T> {
    /// The response that runs `build` while it is read.
    pub(super) fn stream<F, E>(build: impl FnOnce(BuildLog) -> F) -> Body
    where
        F: Future<Output = Result<T, E>> + Send + 'static,
        E: ToString,
    {
        let (log, lines) = BuildLog::channel();
        let build = build(log);
        // A task of its own keeps checking its limits while the client reads nothing. Dropping the set ends the task.
        let mut task = tokio::task::JoinSet::new();
        task.spawn(async { build.await.map_or_else(|error| BuildEvent::Failed(error.to_string()), BuildEvent::Done) });
        let began = Instant::now();
        let output = stream::unfold(lines, move |mut lines| async move {
            let still_running = |_| Some(format!("    (still running, {} s in all)\n", began.elapsed().as_secs()));
            let text = tokio::time::timeout(SILENCE_MAX, lines.recv()).await.unwrap_or_else(still_running)?;
            Some((BuildEvent::Output(text), lines))
        });
        let end = stream::once(async move {
            let ended = task.join_next().await.expect("the set has one task");
            ended.unwrap_or_else(|error| BuildEvent::Failed(error.to_string()))
        });
        Body::from_stream(
            output.chain(end).map(|event| Ok::<_, Infallible>(Bytes::from(format!("{}\n", serde_json::json!(event))))),
        )
    }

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
