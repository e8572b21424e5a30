//! Tries the way to other nodes through the tunnel. A handshake alone does not show that their firewalls let calls in.

use crate::Network;
use crate::client::tcp;
use crate::decide::peers::{Peers, advice};
use futures_util::{StreamExt, stream};
use regrow_agent::Ticker;
use regrow_model::Name;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Interval between two rounds.
pub(crate) const INTERVAL: Duration = Duration::from_secs(5);
/// The same while the node joins.
const JOINING: Duration = Duration::from_millis(300);
/// Longer than a lease, so that a node that has died is no fault of the network.
const SILENCE_MAX: Duration = Duration::from_secs(20);
const AT_ONCE: usize = 64;

/// The result of the last round.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Probed {
    /// The nodes that have answered since this one began to join.
    pub(crate) reached: BTreeSet<Name>,
    /// See [`regrow_model::tunnel::TunnelState::peer_problem`].
    pub(crate) problem: Option<String>,
}

pub(crate) async fn run(network: Arc<Network>, mut ticker: Ticker) {
    let (mut reached, mut silent_since) = (BTreeSet::new(), BTreeMap::<Name, Instant>::new());
    ticker.ignore_instances(true);
    loop {
        let Ok(peers) = network.agent.inspect(|it| Peers::of(it.view(), it.node())).await else { return };
        reached.retain(|_| peers.is_joining);
        let tried = Vec::from_iter(peers.to_try().filter(|(node, _)| !reached.contains(node)).cloned());
        let tries = stream::iter(tried).map(|(node, peer)| async move { (node, tcp::arrives(peer.address).await) });
        let (results, before) =
            (tries.buffer_unordered(AT_ONCE).collect::<Vec<_>>().await, std::mem::take(&mut silent_since));
        for (node, has_answered) in results {
            match has_answered {
                true => reached.extend(peers.is_joining.then_some(node)),
                false => _ = silent_since.insert(node.clone(), before.get(&node).copied().unwrap_or_else(Instant::now)),
            }
        }
        let is_overdue = |node: &Name| silent_since.get(node).is_some_and(|since| since.elapsed() > SILENCE_MAX);
        let overdue = peers.running.iter().find(|(node, _)| is_overdue(node));
        let problem =
            overdue.map(|(node, peer)| format!("{node} does not answer at {}; {}", peer.address, advice(node, peer)));
        let probed = Probed { reached: reached.clone(), problem };
        network.probed.send_if_modified(|known| std::mem::replace(known, probed.clone()) != probed);
        ticker.tick_within(if peers.is_joining { JOINING } else { INTERVAL }).await;
    }
}
