//! The addresses to which the domains should point.

use regrow_ec2_planner::pool;
use regrow_model::proxy::DnsName;
use regrow_model::spec::{DnsProvider, Proxy, PublicDns};
use regrow_model::{Digest, Name, View, is_private_address};
use regrow_scheduler::network;
use regrow_scheduler::proxies::{Readiness, lost_nodes, readiness, settings};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// The addresses of the nodes, by how they stand. They are the same for all domains.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Targets {
    /// `None`: the cluster has no provider.
    pub settings: Option<PublicDns>,
    /// These get records.
    pub ready: BTreeSet<IpAddr>,
    /// These keep the records that they have.
    pub unconfirmed: BTreeSet<IpAddr>,
    /// Those of all nodes that the cluster remembers.
    pub known: BTreeSet<IpAddr>,
    /// Those of lost nodes, each with its node.
    pub lost: BTreeMap<IpAddr, Name>,
    /// A node is ready, with or without a public address.
    pub has_ready_node: bool,
}

impl Targets {
    /// With floating addresses, the domains point to those instead of the nodes.
    pub fn of(view: &View) -> Targets {
        let proxy = settings(view);
        let mut targets = Targets { settings: proxy.dns.clone(), ..Targets::default() };
        // Only a name server of one's own may be meant for a private network.
        let allows_private = proxy.dns.as_ref().is_some_and(|dns| dns.provider == DnsProvider::Rfc2136);
        let agents = view.members.iter().filter(|(_, member)| member.agent).map(|(node, _)| node);
        for node in view.nodes.keys().chain(agents) {
            let addresses = addresses_of(view, &proxy, node);
            targets.known.extend(&addresses);
            let publishable = addresses.into_iter().filter(|address| allows_private || !is_private_address(*address));
            match readiness(view, node) {
                Readiness::Ready => {
                    targets.has_ready_node = true;
                    targets.ready.extend(publishable);
                }
                Readiness::Unconfirmed => targets.unconfirmed.extend(publishable),
                Readiness::Out => {}
            }
        }
        if let Some(floating) = &proxy.floating {
            targets.known.extend(pool::spec_of(view, &floating.pool).into_iter().flat_map(|pool| &pool.addresses));
            targets.follow_floating(view, allows_private);
        }
        for node in lost_nodes(view) {
            targets.lost.extend(addresses_of(view, &proxy, node).into_iter().map(|address| (address, node.clone())));
        }
        // A new machine can have the address of a lost one.
        targets.lost.retain(|address, _| !targets.ready.contains(address) && !targets.unconfirmed.contains(address));
        targets
    }

    /// Only an address that is attached counts as ready. Until one is, the domains keep the records that they have.
    fn follow_floating(&mut self, view: &View, allows_private: bool) {
        self.ready.clear();
        self.unconfirmed.clear();
        self.has_ready_node = false;
        for (address, state, node) in pool::floating_addresses(view) {
            self.has_ready_node |= state == Readiness::Ready;
            match state {
                _ if is_private_address(address) && !allows_private => {}
                Readiness::Ready => _ = self.ready.insert(address),
                Readiness::Unconfirmed => _ = self.unconfirmed.insert(address),
                Readiness::Out => {
                    self.lost.extend(node.filter(|node| view.is_lost(node)).map(|node| (address, node.clone())))
                }
            }
        }
    }

    /// The addresses of lost nodes for a name. It remembers those of a node that the cluster has forgotten.
    pub fn lost_for(&self, record: &DnsName) -> BTreeMap<IpAddr, Name> {
        let mut lost = record.stale.clone();
        lost.retain(|address, _| !self.known.contains(address));
        lost.extend(self.lost.clone());
        lost
    }

    /// Differs when a domain can need other records.
    pub fn digest(&self) -> Digest {
        Digest::of_json(self)
    }
}

/// The addresses at which visitors reach a node.
pub fn addresses_of(view: &View, proxy: &Proxy, node: &Name) -> Vec<IpAddr> {
    if let Some(given) = proxy.dns.as_ref().and_then(|dns| dns.addresses.get(node)) {
        return given.clone();
    }
    let listener = proxy.address.filter(|address| !address.is_unspecified());
    listener.or_else(|| network::public_address(view, node)).into_iter().collect()
}
