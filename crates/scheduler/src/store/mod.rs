//! Keeps the members of a replicated store: one whose node is gone for good is replaced on another node.
//!
//! **Flow.** The leader asks etcd for its members and calls [`next`], does that one step, and asks again. A step that was cut
//! short is found and completed, or taken back, by the next look.
//!
//! **Guarantees.** A member is removed only while all the others answer, and only if a node is there to take its place. So a
//! replacement never makes the store less safe than the failure has made it.

use super::condition;
use regrow_model::desired::{NodeGoal, StoreMember, StoreMembers};
use regrow_model::{CauseId, Name, Standing, Time, View, observed};
use std::time::Duration;

/// A failed node may come back with its member for so long. A new member has to copy the whole store.
pub const REPLACED_AFTER: Duration = Duration::from_secs(600);

/// So much unused space in a member's file is never reclaimed: etcd uses it again.
const FREE_BYTES_KEPT: u64 = 32 << 20;

/// A member as etcd lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    /// etcd's id.
    pub id: u64,
    /// Its name; empty until it has started.
    pub name: String,
    /// Where other members reach it.
    pub peers: Vec<String>,
    /// It answers.
    pub answers: bool,
    /// It gets the data, and does not vote yet.
    pub is_learner: bool,
}

/// What is to be done.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    /// Tell etcd to remove a member, and then write the record.
    Remove {
        /// etcd's id of it.
        id: u64,
        /// The record without it; `None`: it does not have it.
        record: Option<StoreMembers>,
        /// Why, for people.
        why: String,
    },
    /// Tell etcd of a new member, and then write the record, so that its node starts it.
    Add {
        /// The member.
        peer: String,
        /// It must not vote yet: a single member would lose its majority before the new one runs.
        as_learner: bool,
        /// The record with it.
        record: StoreMembers,
        /// Why, for people.
        why: String,
    },
    /// Let the learner with this id vote. etcd refuses until it has caught up.
    Promote(u64),
    /// Write the record.
    Write {
        /// The record.
        record: StoreMembers,
        /// Why, for people.
        why: String,
    },
    /// Tell all agents where the members are.
    Announce(Vec<String>),
    /// Remove the record: the store was moved away, and its members are to stop.
    End,
}

/// The next step; `None`: all is as it is to be, or nothing can be done now.
///
/// `listed`: etcd's own list. `announced`: the addresses of the store that agents use now; none if one of them hosts it.
pub fn next(view: &View, listed: &[Listed], announced: &[String], now: Time) -> Option<Step> {
    let record = view.store_members.as_ref()?;
    let is_here = record.members.iter().any(|member| announced.contains(&member.client));
    match (record.in_use, is_here) {
        (false, false) => return None,
        (true, false) => return Some(Step::End),
        (false, true) => {
            let mut record = StoreMembers { in_use: true, ..(*record.value).clone() };
            record.members.iter_mut().for_each(|member| member.has_run = true);
            return Some(Step::Write { record, why: "the store is on its members now".to_owned() });
        }
        (true, true) => {}
    }
    let of = |member: &StoreMember| listed.iter().find(|listed| listed.peers.contains(&member.peer));
    // Added, and then whoever did it failed before the record was written: nobody starts it.
    let unknown = |listed: &&Listed| !record.members.iter().any(|member| listed.peers.contains(&member.peer));
    if let Some(unknown) = listed.iter().find(|listed| listed.name.is_empty() && unknown(listed)) {
        return Some(Step::Remove { id: unknown.id, record: None, why: "it was never started".to_owned() });
    }
    let without = |removed: &StoreMember| {
        let members = record.members.iter().filter(|member| *member != removed).cloned().collect();
        StoreMembers { members, ..(*record.value).clone() }
    };
    // Removed, and the record does not say so yet.
    if let Some(removed) = record.members.iter().find(|member| of(member).is_none()) {
        let why = format!("the store has no member on {} any more", removed.node);
        return Some(Step::Write { record: without(removed), why });
    }
    let has_begun = |member: &StoreMember| {
        !member.has_run && of(member).is_some_and(|listed| !listed.name.is_empty() && !listed.is_learner)
    };
    if let Some(begun) = record.members.iter().position(has_begun) {
        let mut record = (*record.value).clone();
        record.members[begun].has_run = true;
        let why = format!("the store's member on {} has joined", record.members[begun].node);
        return Some(Step::Write { record, why });
    }
    let answers = |member: &StoreMember| of(member).is_some_and(|listed| listed.answers);
    if let Some(learner) = listed.iter().find(|listed| listed.is_learner && listed.answers) {
        return Some(Step::Promote(learner.id));
    }
    let mut spares = candidates(view).into_iter().filter(|node| !record.members.iter().any(|it| it.node == *node));
    let spare = spares.next();
    // Two members are less safe than one: both are needed.
    let is_single = record.members.len() == 1;
    if let Some(spare) = spare.as_ref().filter(|_| !is_single || spares.next().is_some())
        && record.members.len() < record.size
        && record.members.iter().all(answers)
    {
        let (client_port, peer_port) = ports(record)?;
        let mut added = member(view, spare, record.next, client_port, peer_port);
        added.joins = true;
        let mut record = (*record.value).clone();
        record.next += 1;
        record.members.push(added.clone());
        added.initial = initial(&record.members);
        *record.members.last_mut()? = added.clone();
        let why = format!("a member of the store starts on {}", added.node);
        return Some(Step::Add { peer: added.peer, as_learner: is_single, record, why });
    }
    // The node of a member that has lost its data can have the next one.
    if let Some((lost, why)) = record.members.iter().find_map(|member| Some((member, gone(view, member, now)?)))
        && !is_single
        && (spare.is_some() || candidates(view).contains(&lost.node))
        && record.members.iter().filter(|member| *member != lost).all(answers)
    {
        let why = format!("the store's member on {} is replaced: {why}", lost.node);
        return Some(Step::Remove { id: of(lost)?.id, record: Some(without(lost)), why });
    }
    let mut urls: Vec<String> = record.members.iter().map(|member| member.client.clone()).collect();
    urls.sort();
    let mut known = announced.to_vec();
    known.sort();
    (urls != known && record.members.iter().all(answers)).then_some(Step::Announce(urls))
}

/// The record of members that are in use, if it is missing: somebody may have deleted all keys. The nodes tell what they run.
pub fn restored(view: &View, announced: &[String]) -> Option<StoreMembers> {
    if view.store_members.is_some() || announced.is_empty() {
        return None;
    }
    let told = |url: &String| {
        let mut statuses = view.store_member_status.values().map(|status| &*status.value);
        statuses.find(|status| status.member.client == *url)
    };
    let told = announced.iter().map(told).collect::<Option<Vec<_>>>()?;
    let member = |status: &&observed::StoreMember| StoreMember { has_run: true, ..status.member.clone() };
    let members: Vec<StoreMember> = told.iter().map(member).collect();
    let numbers = members.iter().filter_map(|member| member.name.rsplit('-').next()?.parse::<u64>().ok());
    let (next, first) = (numbers.max()? + 1, told.first()?);
    let cause = view.cluster.as_ref().map_or_else(|| CauseId::new(Time(0), 0), |cluster| cluster.cause.clone());
    Some(StoreMembers { size: members.len(), members, next, token: first.token.clone(), in_use: true, cause })
}

/// Why a member does not run; `None`: it runs.
pub fn problem(view: &View, member: &StoreMember) -> Option<String> {
    match view.store_member_status.get(&member.node).filter(|status| status.member.name == member.name) {
        Some(status) => status.error.as_ref().map(|error| format!("does not run: {error}")),
        None => match view.members.get(&member.node).map(|node| node.standing) {
            Some(Standing::Failed) => Some("has failed with its node".to_owned()),
            Some(Standing::Left) => Some("has left with its node".to_owned()),
            // The agent restarts while the member goes on.
            Some(Standing::Alive) | None => None,
        },
    }
}

/// Whether the store loses its majority when a node stops.
pub fn depends_on(view: &View, node: &Name) -> bool {
    let Some(record) = view.store_members.as_ref().filter(|record| record.in_use) else { return false };
    let others = record.members.iter().filter(|member| member.node != *node);
    let running = others.filter(|member| problem(view, member).is_none()).count();
    running < record.members.len() / 2 + 1 && record.members.iter().any(|member| member.node == *node)
}

/// Why a member is to be replaced, if it is.
fn gone(view: &View, member: &StoreMember, now: Time) -> Option<String> {
    let node = &member.node;
    let status = view.store_member_status.get(node).filter(|status| status.member.name == member.name);
    if status.is_some_and(|status| status.is_lost) {
        return Some("its data is gone or damaged".to_owned());
    }
    if member.is_retired {
        return Some("an operator has asked for it".to_owned());
    }
    if view.nodes.contains_key(node) && !member.peer.starts_with(&format!("https://{}:", host(view, node))) {
        return Some(format!("the node has the new address {}", host(view, node)));
    }
    if view.node_goals.get(node).is_some_and(|wanted| wanted.goal != NodeGoal::Drain) {
        return Some("the node leaves the cluster".to_owned());
    }
    if view.nodes.contains_key(node) {
        return None;
    }
    match view.members.get(node) {
        Some(member) if member.standing == Standing::Left => Some("the node has left the cluster".to_owned()),
        Some(member) if member.standing == Standing::Failed && now >= member.since.after(REPLACED_AFTER) => {
            Some(format!("the node has been failed for {} minutes", REPLACED_AFTER.as_secs() / 60))
        }
        _ => None,
    }
}

/// Nodes that can run a member, by name. The machines of groups come last: they can vanish.
pub fn candidates(view: &View) -> Vec<Name> {
    let is_ready = |node: &&Name| {
        !view.node_goals.contains_key(*node) && !view.is_unreachable(node) && !condition::has_full_disk(view, node)
    };
    let present = view.control_nodes().filter(|(_, record)| !record.away).map(|(name, _)| name);
    let mut nodes: Vec<Name> = present.filter(is_ready).cloned().collect();
    nodes.sort_by_cached_key(|node| is_of_group(view, node));
    nodes
}

/// Whether a node is a machine of a group.
pub fn is_of_group(view: &View, node: &Name) -> bool {
    view.machine_states.values().any(|state| state.machines.contains_key(node))
}

/// A new member on a node. Its `initial` is empty.
pub fn member(view: &View, node: &Name, number: u64, client_port: u16, peer_port: u16) -> StoreMember {
    let host = host(view, node);
    StoreMember {
        node: node.clone(),
        name: format!("{node}-{number}"),
        client: format!("https://{host}:{client_port}"),
        peer: format!("https://{host}:{peer_port}"),
        initial: String::new(),
        joins: false,
        has_run: false,
        is_retired: false,
    }
}

/// The address of a node as the host of a URL.
fn host(view: &View, node: &Name) -> String {
    let address = view.nodes.get(node).map_or("", |record| &record.address);
    if address.contains(':') { format!("[{address}]") } else { address.to_owned() }
}

/// Why a member cannot be replaced now.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the variants and their fields are")]
pub enum RetireError {
    #[error("the store is not replicated")]
    NotReplicated,
    #[error("node {0} has no member: `regrow store status` lists them")]
    NoMember(Name),
    #[error("the member on {other} {problem}, so the store needs this one")]
    Needed { other: Name, problem: String },
    #[error("no node can take the new member: add a node first")]
    NoFreeNode,
}

/// The record in which the member on a node is to be replaced.
pub fn retire(view: &View, node: &Name) -> Result<StoreMembers, RetireError> {
    let record = view.store_members.as_ref().filter(|record| record.in_use);
    let mut record = StoreMembers::clone(record.ok_or(RetireError::NotReplicated)?);
    let member = record.members.iter_mut().find(|member| member.node == *node);
    member.ok_or_else(|| RetireError::NoMember(node.clone()))?.is_retired = true;
    for other in record.members.iter().filter(|member| member.node != *node) {
        if let Some(problem) = problem(view, other) {
            return Err(RetireError::Needed { other: other.node.clone(), problem: problem.to_string() });
        }
    }
    if !candidates(view).iter().any(|free| free == node || !record.members.iter().any(|it| it.node == *free)) {
        return Err(RetireError::NoFreeNode);
    }
    Ok(record)
}

/// Whether a member's file, of which `in_use` bytes are used, is worth the pause that defragmenting it takes.
pub fn is_fragmented(bytes: u64, in_use: u64) -> bool {
    bytes.saturating_sub(in_use) > in_use.max(FREE_BYTES_KEPT)
}

/// etcd's `--initial-cluster` for these members.
pub fn initial(members: &[StoreMember]) -> String {
    members.iter().map(|member| format!("{}={}", member.name, member.peer)).collect::<Vec<_>>().join(",")
}

/// The ports of the members: they are the same on all nodes.
fn ports(record: &StoreMembers) -> Option<(u16, u16)> {
    let port = |url: &str| url.rsplit(':').next()?.parse().ok();
    let first = record.members.first()?;
    Some((port(&first.client)?, port(&first.peer)?))
}
