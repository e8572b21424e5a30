//! The leader's planner of the private network.
//!
//! A node reports its key and gets an address. It becomes active when the others have answered it through the tunnel, and only then do
//! its instances move. When the network is turned off, the tunnels stay until the last instance has left them.

use super::{is_in_use, settings};
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::spec::NodeNetwork;
use regrow_model::tunnel::{PublicKey, Tunnel, TunnelState};
use regrow_model::{CauseId, Key, Kind, Name, Plan, Planned, Recorded, Ref, Time, View};
use regrow_plan::{cluster_ref, record};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

/// With their events, they stay below etcd's 128 operations.
const NODES_AT_ONCE: usize = 40;

/// One transaction at a time, so that no address is given out twice.
pub fn plan(view: &View, now: Time) -> Plan {
    let Some((_, cause)) = super::wanted(view) else { return Plan::default() };
    let (why, recorded) = match settings(view) {
        Some(network) => ("give the nodes their places in the private network", tunnels(view, network, cause, now)),
        None => ("no instance listens in the private network any more", removal(view, cause)),
    };
    let Recorded { changes, events } = recorded;
    let planned = (!changes.is_empty()).then(|| Planned { events, ..record(cluster_ref(view), changes, why, cause) });
    Plan { actions: planned.into_iter().collect(), ..Plan::default() }
}

/// The transaction for a node's report; `None`: it has no tunnel.
pub fn report(view: &View, node: &Name, state: Option<&TunnelState>, cause: &CauseId) -> Recorded {
    let problem = |state: &TunnelState| state.problem.clone().or(state.peer_problem.clone());
    let (old, new) = (view.tunnel_states.get(node).and_then(|it| problem(it)), state.and_then(problem));
    let event = match &new {
        Some(why) => (EventKind::NetworkFailed, format!("private network: {why}")),
        None => (EventKind::NetworkChanged, "the problem of its private network is over".to_owned()),
    };
    let change = match state {
        Some(state) => Change::Put(Record::Tunnel(node.clone(), state.clone())),
        None => Change::Delete(Key::Tunnel(node.clone())),
    };
    let event = (old != new).then(|| Draft::new(event.0, Ref::new(Kind::Node, node), event.1, cause));
    Recorded { changes: vec![change], events: event.into_iter().collect() }
}

/// The address at which other machines reach a node: the one that it advertises to gossip, or else its own.
pub fn public_address(view: &View, node: &Name) -> Option<IpAddr> {
    let advertised = view.members.get(node).and_then(|member| member.address.parse::<SocketAddr>().ok());
    let advertised = advertised.map(|it| it.ip()).filter(|ip| !ip.is_loopback() && !ip.is_unspecified());
    advertised.or_else(|| view.nodes.get(node)?.address.parse().ok())
}

/// The nodes that have not answered one that is not active yet. Once the network is in use, only active ones count:
/// a node that cannot join must not keep the next one out.
pub(super) fn unreached<'a>(view: &'a View, node: &'a Name) -> impl Iterator<Item = &'a Name> {
    let (state, is_in_use) = (view.tunnel_states.get(node), is_in_use(view));
    let counts = move |other: &Name| !is_in_use || view.tunnels.get(other).is_some_and(|it| it.is_active);
    running(view)
        .filter(move |other| *other != node && counts(other) && state.is_none_or(|it| !it.reached.contains(*other)))
}

fn running(view: &View) -> impl Iterator<Item = &Name> {
    view.nodes.keys().filter(|node| !view.is_unreachable(node))
}

fn tunnels(view: &View, network: &NodeNetwork, cause: &CauseId, now: Time) -> Recorded {
    let is_ready = |node: &Name| {
        view.tunnels.contains_key(node)
            && view.tunnel_states.get(node).is_some_and(|state| state.problem.is_none())
            && unreached(view, node).next().is_none()
    };
    // The first nodes begin together: an instance that has moved must be in reach of all.
    let may_activate = is_in_use(view) || running(view).all(is_ready);
    let mut keys: BTreeMap<&PublicKey, &Name> = view.tunnels.iter().map(|(node, it)| (&it.value.key, node)).collect();
    let (mut free, mut recorded) = (None, Recorded::default());
    for (node, state) in &view.tunnel_states {
        let (Some(key), Some(ip)) = (&state.value.key, public_address(view, node)) else { continue };
        // With the key of another node, it would take over that one's tunnel.
        if !view.nodes.contains_key(node) || *keys.entry(key).or_insert(node) != node {
            continue;
        }
        let (old, key, endpoint) =
            (view.tunnels.get(node).map(|it| &*it.value), key.clone(), SocketAddr::new(ip, network.port));
        let new = match old {
            Some(old) => {
                Tunnel { key, endpoint, is_active: old.is_active || may_activate && is_ready(node), ..old.clone() }
            }
            None if state.problem.is_some() => continue,
            None => {
                let Some(address) = free.get_or_insert_with(|| free_addresses(view, network)).next() else { continue };
                Tunnel {
                    address,
                    range: network.range,
                    key,
                    endpoint,
                    is_active: false,
                    since: now,
                    cause: cause.clone(),
                }
            }
        };
        if new.is_active && old.is_some_and(|old| !old.is_active) {
            let message = format!("is in the private network as {}", new.address);
            recorded.events.push(Draft::new(
                EventKind::NetworkChanged,
                Ref::new(Kind::Node, node),
                message,
                &new.cause,
            ));
        }
        recorded.changes.extend((old != Some(&new)).then(|| Change::Put(Record::DesiredTunnel(node.clone(), new))));
        if recorded.changes.len() == NODES_AT_ONCE {
            break;
        }
    }
    recorded
}

/// An instance can outlast the record of its node.
fn free_addresses(view: &View, network: &NodeNetwork) -> impl Iterator<Item = Ipv4Addr> + use<> {
    let of_instances = view.assignments.values().filter_map(|it| it.workload.connectivity().private_address);
    let taken: BTreeSet<Ipv4Addr> = view.tunnels.values().map(|it| it.address).chain(of_instances).collect();
    network.range.0.hosts().filter(move |address| !taken.contains(address))
}

fn removal(view: &View, cause: &CauseId) -> Recorded {
    let mut listeners = view.assignments.values().filter(|it| it.workload.connectivity().private_address.is_some());
    if view.tunnels.is_empty() || listeners.any(|it| !view.is_lost(&it.node)) {
        return Recorded::default();
    }
    let changes = view.tunnels.keys().take(NODES_AT_ONCE).map(|node| Change::Delete(Key::DesiredTunnel(node.clone())));
    let is_last = view.tunnels.len() <= NODES_AT_ONCE;
    let event =
        is_last.then(|| Draft::new(EventKind::NetworkChanged, cluster_ref(view), "the private network is off", cause));
    Recorded { changes: changes.collect(), events: event.into_iter().collect() }
}
