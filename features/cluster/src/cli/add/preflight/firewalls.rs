//! Finds the firewalls that lack rules for the cluster, and adds those.

use super::{Candidate, CheckedNetwork, FirewallPolicy, Host, Preflight};
use crate::cli::machines::{combined, named};
use crate::client::firewall::{self, FirewallRules};
use crate::client::remote::RemoteMachine;
use crate::decide::machine::Firewall;
use crate::decide::plan::Entry;
use crate::decide::ports::{Port, VISITOR_PORTS};
use futures_util::future::{join_all, try_join_all};
use regrow_client::exit::{Failure, print, say};
use regrow_model::Name;
use std::collections::BTreeSet;
use std::net::IpAddr;

/// A firewall that lacks rules.
pub(super) struct FirewallChange<'a> {
    pub(super) node: Name,
    remote: &'a RemoteMachine,
    firewall: Firewall,
    rules: FirewallRules,
}

impl<'a> Preflight<'a> {
    pub(super) async fn find_changes(&self, hosts: &[Host<'a>]) -> Result<Vec<FirewallChange<'a>>, Failure> {
        let routes = self.destination.routes();
        let mut away = routes.admitted;
        away.retain(|name, _| !hosts.iter().any(|host| host.peer.node == *name));
        if hosts.iter().any(|host| host.peer.is_new) {
            for login in away.keys().filter_map(|name| routes.logins.get(name)) {
                let repair = format!("When it is back, run `regrow node add {} --firewall open`.", login.host);
                say(format!("Warning: {} is away, so its firewall is not opened for new nodes. {repair}", login.host));
            }
        }
        let nodes = BTreeSet::from_iter(hosts.iter().map(|host| host.peer.address).chain(away.into_values()));
        let change = |host: &Host<'a>| {
            let remote = host.remote?;
            // On a node, the user may have limited these ports to a load balancer.
            let is_public = match host.entry {
                Some(Entry::New) => true,
                Some(_) => self.flags.firewall == Some(FirewallPolicy::Open),
                None => false,
            };
            let rules = FirewallRules {
                public_ports: if is_public { VISITOR_PORTS.map(Port::tcp).into() } else { Vec::new() },
                node_ports: self.network.node_ports(),
                nodes: nodes.iter().copied().filter(|address| *address != host.peer.address).collect(),
            };
            Some(FirewallChange { node: host.peer.node.clone(), remote, firewall: remote.machine.firewall?, rules })
        };
        let if_missing = async |change: FirewallChange<'a>| {
            let is_missing = change.rules.are_missing(change.remote).await;
            let is_missing = is_missing.map_err(|failure| change.failed("read", failure))?;
            Ok::<_, Failure>(is_missing.then_some(change))
        };
        let changes = try_join_all(hosts.iter().filter_map(change).map(if_missing)).await?;
        Ok(changes.into_iter().flatten().collect())
    }
}

impl CheckedNetwork<'_> {
    pub(super) fn show_changes(&self) -> Result<(), Failure> {
        if self.changes.is_empty() {
            return Ok(());
        }
        let firewalls = self.changes.iter().map(|change| format!("{} ({})", change.node, change.firewall.as_str()));
        let node_ports = self.preflight.network.node_ports();
        let mut text = format!(
            "The firewalls of {} are opened. The rules for ssh stay as they are.\n  for the other nodes: {}\n",
            Vec::from_iter(firewalls).join(", "),
            Vec::from_iter(node_ports.iter().map(Port::to_string)).join(", ")
        );
        let public = self.changes.iter().filter(|change| !change.rules.public_ports.is_empty());
        let public = Vec::from_iter(public.map(|change| change.node.as_str()));
        if !public.is_empty() {
            text += &format!("  for everybody, on {}: 80/tcp, 443/tcp\n", public.join(", "));
        }
        let strict = self.changes.iter().filter(|change| change.remote.machine.denies_outgoing);
        let strict = Vec::from_iter(strict.map(|change| change.node.as_str()));
        if !strict.is_empty() {
            text += &format!(
                "  outgoing, on {}: those ports of the other nodes, and the private network\n",
                strict.join(", ")
            );
        }
        print(&text)
    }

    /// Removes the rules for the addresses that these nodes had before. A provider gives those to other customers.
    pub(in crate::cli::add) async fn shut_out_former_addresses(&self, nodes: &[&Candidate]) {
        if !self.preflight.opens_firewalls {
            return;
        }
        let admitted = self.preflight.destination.routes().admitted;
        let is_unused = |address: &&IpAddr| !self.hosts.iter().any(|host| host.peer.address == **address);
        for former in nodes.iter().filter_map(|node| admitted.get(&node.plan.node)).filter(is_unused) {
            say(format!("Closing the firewalls for the former address {former}"));
            let close = async |host: &Host<'_>| {
                let Some(remote) = host.remote else { return };
                if let Err(failure) = firewall::shut_out(remote, *former).await {
                    say(format!("Warning: the firewall of {} may still admit {former}: {failure}", host.peer.node));
                }
            };
            join_all(self.hosts.iter().map(close)).await;
        }
    }

    pub(super) async fn add_rules(&self) -> Result<(), Failure> {
        let add = async |change: &FirewallChange<'_>| {
            say(format!("{}: opening {}", change.node, change.firewall.as_str()));
            change.rules.add(change.remote).await.map_err(|failure| change.failed("change", failure))
        };
        let failures = Vec::from_iter(join_all(self.changes.iter().map(add)).await.into_iter().filter_map(Result::err));
        combined("not all firewalls are open, so no machine was added", &failures)
    }
}

impl FirewallChange<'_> {
    fn failed(&self, verb: &str, failure: Failure) -> Failure {
        named(format!("{}: cannot {verb} the rules of {}", self.node, self.firewall.as_str()), failure)
    }
}
