//! The order to run the store's members on nodes of the cluster.

use super::error::OrderError;
use regrow_model::desired::{StoreMember, StoreMembers};
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::{CauseId, Key, Name, Recorded, View};
use regrow_plan::cluster_ref;
use regrow_scheduler::store;

/// What is asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replication {
    /// How many members.
    pub size: usize,
    /// The nodes; empty: chosen.
    pub nodes: Vec<Name>,
    /// Nodes that are not chosen.
    pub without: Vec<Name>,
    /// The port for clients on each node.
    pub client_port: u16,
    /// The port for other members on each node.
    pub peer_port: u16,
}

/// Most members: with more, writes become slower, and no more nodes can fail than anybody needs. etcd advises the same.
const SIZE_MAX: usize = 7;

/// Orders the members. Members that were ordered before and are not used yet stay as they are if they fit.
pub fn replicate(view: &View, wanted: &Replication, cause: &CauseId) -> Result<Recorded, OrderError> {
    let members = members(view, wanted)?;
    if view.store_members.as_ref().is_some_and(|before| before.members == members && before.size == wanted.size) {
        return Ok(Recorded::default());
    }
    let before = view.store_members.as_ref().map_or(1, |before| before.next);
    let next = before + members.len() as u64;
    let nodes: Vec<&str> = members.iter().map(|member| member.node.as_str()).collect();
    let message = format!("members of the store start on {}", nodes.join(", "));
    let token = format!("regrow-{cause}");
    let record = StoreMembers { size: wanted.size, members, next, token, in_use: false, cause: cause.clone() };
    Ok(Recorded {
        changes: vec![Change::Put(Record::StoreMembers(record))],
        events: vec![Draft::new(EventKind::StoreMembers, cluster_ref(view), message, cause)],
    })
}

/// The members that [`replicate`] orders.
pub fn members(view: &View, wanted: &Replication) -> Result<Vec<StoreMember>, OrderError> {
    let refuse = |why: String| Err(OrderError::Replication(why));
    let Replication { size, nodes, without, client_port, peer_port } = wanted;
    if !(3..=SIZE_MAX).contains(size) || size % 2 == 0 {
        return refuse(format!(
            "a replicated store has 3, 5 or 7 members, not {size}: with 3 it survives the loss of one node, with 5 of two"
        ));
    }
    if !nodes.is_empty() && nodes.len() != *size {
        return refuse(format!("{size} members need {size} nodes, and {} are named", nodes.len()));
    }
    if client_port == peer_port {
        return refuse(format!("clients and members need different ports, not both {client_port}"));
    }
    if let Some(node) = nodes.iter().enumerate().find_map(|(at, node)| nodes[..at].contains(node).then_some(node)) {
        return refuse(format!("node {node} is named twice"));
    }
    let before = view.store_members.as_ref();
    if let Some(before) = before.filter(|before| before.in_use) {
        let nodes: Vec<&str> = before.members.iter().map(|member| member.node.as_str()).collect();
        return refuse(format!("it has {} members already, on {}", before.members.len(), nodes.join(", ")));
    }
    if before.is_none() && !view.store_member_status.is_empty() {
        let nodes: Vec<&str> = view.store_member_status.keys().map(Name::as_str).collect();
        return refuse(format!("members of before still run on {}: try again in a minute", nodes.join(", ")));
    }
    let mut free = store::candidates(view);
    free.retain(|node| !without.contains(node));
    let chosen: Vec<Name> = match nodes.is_empty() {
        true => {
            // Those of an earlier attempt first, so that it goes on.
            let earlier = before.iter().flat_map(|before| &before.members).map(|member| &member.node);
            let mut chosen: Vec<Name> = earlier.filter(|node| free.contains(node)).cloned().collect();
            chosen.extend(free.iter().filter(|node| !chosen.contains(node)).cloned().collect::<Vec<_>>());
            chosen.truncate(*size);
            chosen.sort();
            chosen
        }
        false => nodes.clone(),
    };
    if let Some(unfit) = chosen.iter().find(|node| !free.contains(node)) {
        return refuse(format!(
            "node {unfit} is not there, is a worker, or is drained: `regrow node ls` lists the nodes"
        ));
    }
    if chosen.len() < *size {
        return refuse(format!(
            "{size} members need {size} nodes that are ready, and there are {}: `regrow node ls` lists them",
            chosen.len()
        ));
    }
    for port in [client_port, peer_port] {
        let end = format!(":{port}");
        let has = |node: &&Name| {
            let urls = view.nodes.get(*node).into_iter().flat_map(|node| node.etcd.iter().chain(&node.http));
            urls.into_iter().any(|url| url.ends_with(&end))
        };
        if let Some(node) = chosen.iter().find(has).filter(|_| *port != 0) {
            return refuse(format!("the agent of {node} uses port {port} itself: choose others for the members"));
        }
        if *port == 0 {
            return refuse("the members need fixed ports, not 0".to_owned());
        }
    }
    let addresses: Vec<&str> = chosen.iter().filter_map(|node| Some(view.nodes.get(node)?.address.as_str())).collect();
    if let Some(shared) = addresses.iter().enumerate().find(|(at, address)| addresses[..*at].contains(address)) {
        return refuse(format!("two of the nodes have the address {}: a member needs one of its own", shared.1));
    }
    let first = before.map_or(1, |before| before.next);
    let mut members: Vec<StoreMember> = chosen
        .iter()
        .zip(first..)
        .map(|(node, number)| store::member(view, node, number, *client_port, *peer_port))
        .collect();
    let initial = store::initial(&members);
    members.iter_mut().for_each(|member| member.initial.clone_from(&initial));
    let same = |before: &StoreMembers| {
        let place = |member: &StoreMember| (member.node.clone(), member.client.clone(), member.peer.clone());
        before.members.iter().map(place).eq(members.iter().map(place))
    };
    match before.filter(|before| same(before)) {
        Some(before) => Ok(before.members.clone()),
        None => Ok(members),
    }
}

/// Takes back what was ordered and is not in use.
pub fn end_replication(view: &View, cause: &CauseId) -> Result<Recorded, OrderError> {
    match &view.store_members {
        None => Ok(Recorded::default()),
        Some(members) if members.in_use => Err(OrderError::Replication(
            "the store is on its members: `regrow store move --to hosted` moves it to one node first".to_owned(),
        )),
        Some(_) => Ok(Recorded {
            changes: vec![Change::Delete(Key::StoreMembers)],
            events: vec![Draft::new(EventKind::StoreMembers, cluster_ref(view), "members of the store stop", cause)],
        }),
    }
}

/// Writes what [`store::next`] has decided; `None` removes the record. Refused if the record has changed since. One that is
/// missing is written again: somebody may have deleted all keys.
pub fn change_members(
    view: &View,
    record: Option<&StoreMembers>,
    why: &str,
    cause: &CauseId,
) -> Result<Recorded, OrderError> {
    let changed =
        |record: &StoreMembers, before: &StoreMembers| record.token != before.token || record.next < before.next;
    if let (Some(record), Some(before)) = (record, &view.store_members)
        && changed(record, before)
    {
        return Err(OrderError::Replication("its members have changed meanwhile".to_owned()));
    }
    let change = match record {
        Some(record) => Change::Put(Record::StoreMembers(StoreMembers { cause: cause.clone(), ..record.clone() })),
        None => Change::Delete(Key::StoreMembers),
    };
    let events = vec![Draft::new(EventKind::StoreMembers, cluster_ref(view), why, cause)];
    Ok(Recorded { changes: vec![change], events })
}
