//! Checks name resolution on this node.

use crate::config::Settings;
use crate::node_address::host;
use futures_util::future::join_all;
use regrow_control::doctor::Finding;
use regrow_control::doctor::names::{Lookup, NameSource, judge};
use regrow_control::doctor::peers::Peer;
use regrow_node::doctor::resolve;
use std::net::IpAddr;

/// The host names in the agent's settings.
pub(super) struct Names(Vec<(String, NameSource)>);

impl Names {
    pub(super) fn of(settings: &Settings) -> Names {
        let store = settings.store.iter().flat_map(|store| &store.0).map(|url| (host(url), "--store"));
        let seeds = settings.gossip.iter().flat_map(|gossip| &gossip.join).map(|seed| (host(seed), "--join"));
        let names = store.chain(seeds).filter(|(host, _)| !host.is_empty() && host.parse::<IpAddr>().is_err());
        Names(names.map(|(name, flag)| (name.to_owned(), NameSource::Flag(flag))).collect())
    }

    /// Looks these up, and the names of the nodes on other machines.
    pub(super) async fn check(&self, peers: &[&Peer]) -> Vec<Finding> {
        let mut names = self.0.clone();
        for peer in peers {
            let address = peer.address.filter(|address| !address.is_loopback());
            names.extend(address.map(|address| (peer.name.clone(), NameSource::Node(address))));
        }
        judge(&join_all(names.into_iter().map(|(name, source)| look_up(name, source))).await)
    }
}

async fn look_up(name: String, source: NameSource) -> Lookup {
    Lookup { addresses: resolve(&name).await, name, source }
}
