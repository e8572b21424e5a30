//! The cluster as the loop sees it, for the tender and for the API of jobs.

use regrow_agent::{Agent, Ticker};
use regrow_control::job::order::{self, OrderError, RunRequest};
use regrow_model::run::Order;
use regrow_model::{Entry, Name, Standing, View, desired};
use regrow_queue::BoxFuture;
use regrow_queue::tend::Cluster;
use regrow_text::url::host_of;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::sync::watch;

/// Hosts that gossip reports as failed: members by name, and by address unless a live member has the same one.
/// The state in the cluster's records applies until this node's own gossip sees the member alive.
pub(crate) fn dead(view: &View) -> BTreeSet<String> {
    let mut dead: BTreeMap<&Name, &str> = BTreeMap::new();
    let mut alive: Vec<&str> = Vec::new();
    for (name, member) in &view.members {
        match member.standing {
            Standing::Failed => drop(dead.insert(name, &member.address)),
            Standing::Alive => alive.push(&member.address),
            Standing::Left => {}
        }
    }
    for (name, peer) in &view.local.peers.by_name {
        match peer.standing {
            Standing::Failed => drop(dead.insert(name, &peer.address)),
            Standing::Alive => {
                dead.remove(name);
                alive.push(&peer.address);
            }
            Standing::Left => drop(dead.remove(name)),
        }
    }
    let alive = std::cell::LazyCell::new(|| BTreeSet::from_iter(alive.into_iter().map(host_of)));
    let addresses = dead.values().map(|address| host_of(address)).filter(|host| !alive.contains(host));
    dead.keys().map(|name| name.as_str()).chain(addresses).map(str::to_owned).collect()
}

/// Expires, sweeps and schedules the runs of the queue.
pub(crate) async fn tend(agent: Agent, ticker: Ticker) {
    let (_until_cancelled, end) = watch::channel(false);
    regrow_queue::tend::tend(
        agent.queue().clone(),
        Arc::new(AgentCluster { agent, ticker }),
        regrow_agent::queue::clock(),
        end,
    )
    .await;
}

struct AgentCluster {
    agent: Agent,
    ticker: Ticker,
}

impl Cluster for AgentCluster {
    fn schedules(&self) -> BoxFuture<'_, BTreeMap<Name, Entry<desired::Schedule>>> {
        Box::pin(async {
            let active = |view: &View| if view.is_drill() { BTreeMap::new() } else { view.schedules.clone() };
            self.agent.inspect(move |reconciler| active(reconciler.view())).await.unwrap_or_default()
        })
    }

    fn order(&self, job: Name, request: RunRequest, by: String) -> BoxFuture<'_, Option<Result<Order, OrderError>>> {
        Box::pin(async move {
            let now = regrow_node::clock::now();
            self.agent.inspect(move |reconciler| order::order(reconciler.view(), &job, &request, &by, now)).await.ok()
        })
    }

    fn dead(&self) -> BoxFuture<'_, Option<BTreeSet<String>>> {
        // Each round begins with this.
        self.ticker.ran();
        Box::pin(async { self.agent.inspect(|reconciler| dead(reconciler.view())).await.ok() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use regrow_model::key::Record;
    use regrow_model::{CauseId, Peer, Revision, Time};

    /// Shows that the record counts until gossip sees the member alive, and that a shared address is not dead.
    #[test]
    fn the_dead() {
        let name = |text: &str| Name::new(text).expect("a name");
        let mut view = View::default();
        for (node, standing, address) in
            [("a", "alive", "10.0.0.1:7946"), ("b", "failed", "10.0.0.2:7946"), ("c", "failed", "10.0.0.1:7947")]
        {
            let member = serde_json::json!({
                "standing": standing, "incarnation": 1, "address": address, "tags": {}, "agent": true, "listing": null,
                "by": "a", "why": "", "since": 0, "confirmed": null, "cause": CauseId::new(Time(1), 1),
            });
            let member = serde_json::from_value(member).expect("a member");
            view.put(Record::Member(name(node), Box::new(member)), Revision(1));
        }
        let texts = |view: &View| dead(view).into_iter().collect::<Vec<_>>();
        assert_eq!(texts(&view), ["10.0.0.2", "b", "c"]);
        let peer = |standing, address: &str| Peer {
            standing,
            suspect: false,
            quarantined: false,
            incarnation: 2,
            address: address.to_owned(),
            tags: BTreeMap::new(),
            since: Time(0),
            why: String::new(),
            history: Vec::new(),
        };
        view.local.peers.by_name.insert(name("b"), peer(Standing::Alive, "10.0.0.2:7946"));
        assert_eq!(texts(&view), ["c"]);
        view.local.peers.by_name.insert(name("d"), peer(Standing::Failed, "10.0.0.4:7946"));
        assert_eq!(texts(&view), ["10.0.0.4", "c", "d"]);
    }
}
