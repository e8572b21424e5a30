//! Commands that ask each node.

use crate::connection::{Client, escaped};
use crate::exit::{Code, Failure};
use clap::Args;
use futures_util::StreamExt;
use regrow_model::Name;
use serde::de::DeserializeOwned;

/// Nodes that are asked at the same time.
const AT_ONCE: usize = 16;

/// Selects nodes.
#[derive(Args)]
pub struct Nodes {
    /// Only this node. Can be given several times
    #[arg(long = "node", value_name = "NAME")]
    only: Vec<Name>,
}

impl Nodes {
    /// Those of `--node`; else those that may need `image`, or all.
    pub async fn names(&self, client: &Client, image: Option<&str>) -> Result<Vec<Name>, Failure> {
        let query = image.filter(|_| self.only.is_empty()).map(|image| format!("?image={}", escaped(image)));
        let mut names: Vec<Name> = client.get(&format!("/api/docker/nodes{}", query.unwrap_or_default())).await?;
        if let Some(unknown) = self.only.iter().find(|node| !names.contains(node)) {
            let text = format!("no agent runs on a node `{unknown}`: `regrow node ls` lists the nodes");
            return Err(Failure::new(Code::NotFound, text));
        }
        names.retain(|node| self.only.is_empty() || self.only.contains(node));
        Ok(names)
    }

    /// Each node's response to a GET of `/api/docker/nodes/NAME/ROUTE`, in the order of their names.
    pub async fn ask<T: DeserializeOwned>(
        &self,
        client: &Client,
        route: &str,
    ) -> Result<Vec<(Name, Result<T, Failure>)>, Failure> {
        self.each(client, async |node| client.get(&format!("/api/docker/nodes/{node}/{route}")).await).await
    }

    /// The result of `request` for each, in the order of their names.
    pub async fn each<T>(&self, client: &Client, request: impl AsyncFn(&Name) -> T) -> Result<Vec<(Name, T)>, Failure> {
        let ask = async |node: Name| {
            let answer = request(&node).await;
            (node, answer)
        };
        Ok(futures_util::stream::iter(self.names(client, None).await?).map(&ask).buffered(AT_ONCE).collect().await)
    }
}

/// One failure for those of several nodes, with the exit code of the first. `what`: its first line.
pub fn failures(what: &str, failures: &[(Name, Failure)]) -> Result<(), Failure> {
    let Some((_, first)) = failures.first() else { return Ok(()) };
    let lines: String = failures.iter().map(|(node, failure)| format!("\n  {node}: {failure}")).collect();
    Err(Failure::new(first.code, format!("{what}{lines}")))
}
