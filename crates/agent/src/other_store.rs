//! Warns in the log about members whose agents do not use this agent's store.

use super::Handle;
use regrow_control::features::member::on_other_store;
use regrow_node::clock::now;
use std::time::Duration;

/// Time between two looks.
const LOOK: Duration = Duration::from_secs(5);

/// Runs until the agent ends.
pub(super) async fn run(agent: Handle) {
    let mut known = Vec::new();
    loop {
        tokio::time::sleep(LOOK).await;
        let found = agent.look(|reconciler| {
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
