//! Gets the network right before machines are changed: their addresses, the ports between them, and their firewalls.
//!
//! **Flow.** [`Preflight::begin`] logs in to the cluster's other nodes, and chooses the addresses of machines behind NAT. When the
//! machines have their plans, [`Preflight::check`] tests the ports, and finds the firewalls to open. After the user's consent,
//! [`CheckedNetwork::open_firewalls`] opens those, and tests the ports that they had hidden.
//!
//! **Caveats.** A firewall that rejects as a closed port does, with a reset or "port unreachable", passes the test of TCP.

mod addresses;
mod firewalls;
mod ports;

use super::destination::Destination;
use super::{Candidate, Role};
use crate::cli::machines::MachineFlags;
use crate::client::remote::RemoteMachine;
use crate::decide::machine::Machine;
use crate::decide::plan::Entry;
use crate::decide::ports::{ClusterNetwork, Peer};
use clap::Args;
use firewalls::FirewallChange;
use ipnet::IpNet;
use regrow_client::exit::{Code, Failure, say};
use regrow_control::status::NodeStatus;
use regrow_model::Name;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The flags of the commands that make machines nodes.
#[derive(Args)]
pub(super) struct NetworkFlags {
    /// The network in which the nodes reach each other, such as 10.0.0.0/24. Default: the addresses that ssh connects to
    #[arg(long, value_name = "CIDR")]
    pub(super) network: Option<IpNet>,
    /// Whether to add rules to ufw and firewalld. Default: `open`, if you confirm the plan or give --yes
    #[arg(long, value_enum)]
    firewall: Option<FirewallPolicy>,
    /// Do not test the ports between the machines
    #[arg(long)]
    no_port_check: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum FirewallPolicy {
    /// Open 80 and 443 for all, and the cluster's ports for its nodes
    Open,
    /// Change nothing
    Keep,
}

pub(super) struct Preflight<'a> {
    flags: &'a NetworkFlags,
    destination: &'a Destination,
    network: ClusterNetwork,
    opens_firewalls: bool,
    /// The nodes that the command does not name, and that it has logged in to.
    other_nodes: BTreeMap<Name, RemoteMachine>,
}

/// The result of a check that has passed.
pub(super) struct CheckedNetwork<'a> {
    preflight: &'a Preflight<'a>,
    hosts: Vec<Host<'a>>,
    changes: Vec<FirewallChange<'a>>,
}

/// When a port is tested.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    BeforeOpening,
    /// For the ports that a firewall hides until it has its rules.
    AfterOpening,
}

/// A machine of the cluster as it will be.
struct Host<'a> {
    peer: Peer,
    /// `None`: it is a node without a login.
    remote: Option<&'a RemoteMachine>,
    /// `None`: the command does not name it.
    entry: Option<Entry>,
}

impl<'a> Preflight<'a> {
    /// `machines`: those that the command names. It gives those behind NAT their public addresses.
    pub(super) async fn begin(
        flags: &'a NetworkFlags,
        ssh: &MachineFlags,
        destination: &'a Destination,
        network: ClusterNetwork,
        mut machines: Vec<&mut RemoteMachine>,
    ) -> Result<Preflight<'a>, Failure> {
        let admitted = destination.routes().admitted;
        let is_in_place = |machine: &Machine| {
            let Some(node) = destination.node_of(machine) else { return false };
            // After an interrupted move, the firewalls may still admit the former address.
            let mut known = node.address.parse().into_iter().chain(admitted.get(&node.name).copied());
            known.all(|address| machine.addresses.contains(&address))
        };
        let adds_addresses = machines.iter().any(|remote| !is_in_place(&remote.machine));
        let opens_firewalls = match flags.firewall {
            Some(policy) => policy == FirewallPolicy::Open,
            None => adds_addresses && ssh.has_consent(),
        };
        let mut preflight = Preflight { flags, destination, network, opens_firewalls, other_nodes: BTreeMap::new() };
        if opens_firewalls || adds_addresses {
            preflight.log_in_to_other_nodes(ssh, &machines).await;
        }
        if network.private_port.is_some() {
            preflight.choose_addresses(&mut machines).await?;
        }
        Ok(preflight)
    }

    /// Prints the firewalls that will be opened, and the warnings. Errors: all closed ports. Nothing was changed.
    pub(super) async fn check(&'a self, candidates: &'a [Candidate]) -> Result<CheckedNetwork<'a>, Failure> {
        let hosts = self.hosts(candidates);
        let changes = if self.opens_firewalls { self.find_changes(&hosts).await? } else { Vec::new() };
        let checked = CheckedNetwork { preflight: self, hosts, changes };
        checked.show_changes()?;
        checked.test(Stage::BeforeOpening).await?;
        Ok(checked)
    }

    async fn log_in_to_other_nodes(&mut self, ssh: &MachineFlags, named: &[&mut RemoteMachine]) {
        let mut logins = self.destination.routes().logins;
        logins.retain(|name, _| self.destination.node(name).is_some());
        logins.retain(|name, _| !named.iter().any(|remote| remote.machine.node.as_ref() == Some(name)));
        let opened = ssh.open_quietly(&Vec::from_iter(logins.values().cloned())).await;
        for (name, result) in logins.into_keys().zip(opened) {
            match result {
                Ok(remote) if remote.machine.node.as_ref() == Some(&name) => _ = self.other_nodes.insert(name, remote),
                Ok(remote) => say(format!("Warning: {} is no longer the node {name}.", remote.login.host)),
                Err(failure) => say(format!("Warning: the firewall of {name} is not checked: {failure}")),
            }
        }
    }

    fn hosts(&'a self, candidates: &'a [Candidate]) -> Vec<Host<'a>> {
        let named = candidates.iter().map(|Candidate { remote, plan, role, .. }| {
            let is_control = self.destination.node(&plan.node).map_or(*role == Role::Control, |node| !node.worker);
            let is_new = matches!(plan.entry, Entry::New | Entry::Moved);
            let peer = Peer { node: plan.node.clone(), address: plan.address, is_control, is_new };
            Host { peer, remote: Some(remote), entry: Some(plan.entry) }
        });
        let other = |node: &NodeStatus| {
            let address = node.address.parse().ok()?;
            let peer = Peer { node: node.name.clone(), address, is_control: !node.worker, is_new: false };
            Some(Host { peer, remote: self.other_nodes.get(&node.name), entry: None })
        };
        let is_other = |node: &&NodeStatus| !candidates.iter().any(|candidate| candidate.plan.node == node.name);
        named.chain(self.destination.nodes.iter().filter(is_other).filter_map(other)).collect()
    }
}

impl CheckedNetwork<'_> {
    /// Errors: a firewall refuses its rules, or ports behind it are closed all the same.
    pub(super) async fn open_firewalls(&self) -> Result<(), Failure> {
        if self.changes.is_empty() {
            return Ok(());
        }
        self.add_rules().await?;
        self.test(Stage::AfterOpening).await
    }

    /// Saves the addresses that the firewalls admit. A new cluster has a context only when it has a node.
    /// `added`: the machines that have become nodes. One that has failed to move keeps its former address.
    pub(super) fn remember_admitted(&self, added: &[&Candidate]) -> Result<(), Failure> {
        let has_firewall = |host: &Host<'_>| host.remote.is_some_and(|remote| remote.machine.firewall.is_some());
        if !self.preflight.opens_firewalls || !self.hosts.iter().any(has_firewall) {
            return Ok(());
        }
        let admitted = |host: &Host<'_>| -> (Name, IpAddr) { (host.peer.node.clone(), host.peer.address) };
        let is_settled = |host: &&Host<'_>| {
            host.entry != Some(Entry::Moved) || added.iter().any(|node| node.plan.node == host.peer.node)
        };
        self.preflight.destination.remember_admitted(self.hosts.iter().filter(is_settled).map(admitted))
    }

    fn opens(&self, host: &Host<'_>) -> bool {
        self.changes.iter().any(|change| change.node == host.peer.node)
    }

    /// `from`: `None` for visitors.
    fn stage_of(&self, from: Option<&Host<'_>>, to: &Host<'_>) -> Stage {
        let is_held_back = from.is_some_and(|from| from.denies_outgoing() && self.opens(from));
        if is_held_back || self.opens(to) { Stage::AfterOpening } else { Stage::BeforeOpening }
    }

    async fn test(&self, stage: Stage) -> Result<(), Failure> {
        if self.preflight.flags.no_port_check {
            return Ok(());
        }
        let (between_nodes, for_visitors) =
            tokio::join!(self.closed_between_nodes(stage), self.problems_for_visitors(stage));
        if stage == Stage::AfterOpening && !for_visitors.is_empty() {
            let problems = String::from_iter(for_visitors.iter().map(|problem| format!("\n  {problem}")));
            let hint = "a rule that denies the port may come first. If visitors take another way, add --no-port-check";
            let message = format!("visitors would not reach the nodes; only the firewalls were changed{problems}");
            return Err(Failure::new(Code::Refused, message).with_hint(hint));
        }
        for problem in for_visitors {
            say(format!("Warning: {problem}"));
        }
        let problems = String::from_iter(between_nodes?.iter().map(|problem| format!("\n  {problem}")));
        if problems.is_empty() {
            return Ok(());
        }
        let state = match stage {
            Stage::BeforeOpening => "nothing was changed",
            Stage::AfterOpening => "only the firewalls were changed",
        };
        let hint = "open them for the other nodes, also in your provider's firewall, and run the same command again";
        Err(Failure::new(Code::Refused, format!("ports between the nodes are closed; {state}{problems}"))
            .with_hint(hint))
    }
}

impl Host<'_> {
    fn denies_outgoing(&self) -> bool {
        self.remote.is_some_and(|remote| remote.machine.denies_outgoing)
    }
}
