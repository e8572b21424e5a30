//! Chooses the control nodes that a node asks for a pinned file.

use crate::api::{DownloadStatus, FILES};
use crate::catalog::PinnedFile;
use regrow_agent::{Agent, other_agents};
use regrow_client::connection::Client;
use regrow_model::{Name, View};
use std::collections::BTreeMap;
use std::time::Duration;

/// A node that takes longer to say what it has is not asked for the file.
const RESPONSE_TIME: Duration = Duration::from_secs(3);

/// The control nodes that respond, the best first. This node can be among them.
pub(crate) async fn of(agent: &Agent, file: &PinnedFile) -> Vec<Name> {
    let urls = agent.inspect(|reconciler| control_urls(reconciler.view())).await.unwrap_or_default();
    let path = &format!("{FILES}/{}", file.sha256);
    let ask = async |node: Name, client: Option<Client>| {
        let offer = match client {
            Some(client) => client.get(path).await.map_err(other_agents::refused)?,
            None => DownloadStatus::of(agent, file).await,
        };
        Ok((node, offer))
    };
    let mut offers = BTreeMap::new();
    agent.ask_nodes(urls, RESPONSE_TIME, ask, |response| offers.extend([response])).await;
    best_first(offers)
}

fn control_urls(view: &View) -> BTreeMap<Name, Result<String, String>> {
    view.control_nodes().map(|(node, _)| (node.clone(), other_agents::url(view, node))).collect()
}

/// All nodes arrive at the same order, so one of them downloads the file. That is not the leader, which keeps a copy of what
/// it asks for. So the file outlasts the failure of either.
fn best_first(offers: BTreeMap<Name, DownloadStatus>) -> Vec<Name> {
    let mut offers = Vec::from_iter(offers);
    offers.sort_by_key(|(_, offer)| (offer.progress, offer.is_leader));
    offers.into_iter().map(|(node, _)| node).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cache::DownloadProgress::{self, Begun, Complete, Missing};

    /// The order of the nodes `a`, `b` and `c`, of which `a` leads.
    fn order(progress: [DownloadProgress; 3]) -> String {
        let offer = |(node, progress): (&str, DownloadProgress)| {
            (node.parse().expect("a name"), DownloadStatus { progress, is_leader: node == "a" })
        };
        let offers = ["a", "b", "c"].into_iter().zip(progress).map(offer).collect();
        best_first(offers).iter().map(Name::as_str).collect()
    }

    #[test]
    fn the_furthest_node_comes_first_and_the_leader_last() {
        assert_eq!(order([Missing, Missing, Missing]), "bca");
        assert_eq!(order([Begun, Missing, Missing]), "abc");
        assert_eq!(order([Missing, Begun, Complete]), "cba");
    }
}
