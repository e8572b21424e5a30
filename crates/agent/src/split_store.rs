//! Warns in the log about members whose agents do not use this agent's store.

use super::Agent;
use crate::background::{Task, Ticker};
use regrow_node::clock::now;
use regrow_scheduler::member::on_other_store;
use std::time::Duration;

pub(super) fn task(agent: &Agent) -> Task {
    Task::new("split-store", agent.clone(), run).every(Duration::from_secs(5))
}

async fn run(agent: Agent, mut ticker: Ticker) {
    let mut known = Vec::new();
    loop {
        ticker.tick().await;
        let found = agent.inspect(|reconciler| {
            let view = reconciler.view();
            let hosts_store = view.nodes.get(reconciler.node()).is_some_and(|node| node.hosts_store);
            (on_other_store(view, now()).map(ToString::to_string).collect::<Vec<String>>(), hosts_store)
        });
        let Ok((found, hosts_store)) = found.await else { return };
        if found != known && !found.is_empty() {
            let names = found.join(", ");
            let hint = if hosts_store {
                "; if the store was restored from a backup, stop the agents that use the old one, and remove `store`, \
                 `store.json` and `etcd` from their data folders"
            } else {
                ""
            };
            tracing::warn!("members run, but do not use this agent's store: {names}{hint}");
        }
        known = found;
    }
}
