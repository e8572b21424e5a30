//! The checks of `--moved`, before the nodes with new addresses get their plans.

use super::destination::Destination;
use crate::client::remote::RemoteMachine;
use crate::decide::nat;
use crate::wire::REACH;
use futures_util::future::join_all;
use regrow_client::exit::{Code, Failure};
use regrow_client::ssh::Ssh;
use regrow_control::status::{NodeStatus, Status};

type OpenedMachine = Result<RemoteMachine, Failure>;

/// The logins of the nodes that must learn the new address. If a named machine hosts the store, those are all others.
///
/// Errors: no agent answers, so no certificate can be issued.
pub(super) fn dependent_nodes(destination: &Destination, named: &[&RemoteMachine]) -> Result<Vec<Ssh>, Failure> {
    if destination.is_new() {
        return Err(Failure::usage("--moved: none of these machines is a node"));
    }
    if destination.client.is_none() {
        return Err(Failure::new(Code::Unreachable, "a node can move only while its cluster responds; nothing was changed").with_hint("if most members of the store have new addresses, first run `regrow store recover` on one that has kept its address\n  \
             if all have, restore the old addresses, or use `regrow cluster restore`"));
    }
    let hosts_store =
        |remote: &&RemoteMachine| destination.node_of(&remote.machine).is_some_and(|node| node.hosts_store);
    if !named.iter().any(hosts_store) {
        return Ok(Vec::new());
    }
    let mut logins = destination.routes().logins;
    logins.retain(|name, _| !named.iter().any(|remote| remote.machine.node.as_ref() == Some(name)));
    Ok(logins.into_values().collect())
}

pub(super) fn replace_public_addresses(machines: &mut [OpenedMachine]) {
    for remote in machines.iter_mut().flatten() {
        if let Some(dialed) = remote.dialed {
            nat::replace_public_address(&mut remote.machine, dialed);
        }
    }
}

/// A machine from a node's disk image has that node's keys too. It must not take the place of the running original.
pub(super) async fn refuse_copies(machines: Vec<OpenedMachine>, destination: &Destination) -> Vec<OpenedMachine> {
    let check = async |opened: OpenedMachine| {
        let remote = opened?;
        let Some(node) = destination.node_of(&remote.machine) else { return Ok(remote) };
        let has_address = node.address.parse().is_ok_and(|address| remote.machine.addresses.contains(&address));
        if has_address || !runs_elsewhere(node, &remote, destination).await {
            return Ok(remote);
        }
        let why = format!("it has the keys of {}, but that node still runs at {}", node.name, node.address);
        Err(Failure::new(Code::Refused, why).with_hint("if it is a copy, remove its /var/lib/regrow"))
    };
    join_all(machines.into_iter().map(check)).await
}

async fn runs_elsewhere(node: &NodeStatus, remote: &RemoteMachine, destination: &Destination) -> bool {
    // A copy of this node has a store of its own, in which its agent has registered at another time.
    if node.hosts_store {
        let own = remote.client().get::<Status>("/api/status").await;
        let is_same_agent = |own: &NodeStatus| own.name == node.name && own.since == node.since;
        return !own.is_ok_and(|status| status.nodes.iter().any(is_same_agent));
    }
    let has_witness = destination.nodes.iter().any(|other| !other.worker && other.name != node.name);
    match &destination.client {
        Some(cluster) if has_witness => cluster.get::<()>(&format!("{REACH}/{}", node.name)).await.is_ok(),
        _ => false,
    }
}
