//! Which groups need another turn, and the results of the others.
//!
//! A turn without actions is repeated only when its recheck is due, or when one of these has changed: the records of its
//! group, those of a node that the group has instances on, or one of its [`Topic`]s. A turn with actions is always repeated,
//! because actions contain the time.

use super::balance::{MOVES_MAX, Mobility};
use super::cluster::{Cluster, GroupPlan, is_paused};
use super::nodes::NodeSummary;
use super::topic::Topic;
use super::{forget, halt};
use crate::canary;
use crate::roster::Roster;
use regrow_model::{Held, Name, Plan, Planned, Time, View};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

/// The results of the last turns. Its owner reports each change of the view, or replaces it with a new one.
#[derive(Clone, Debug, Default)]
pub struct Cache {
    /// Groups that get a turn in the next plan.
    stale: BTreeSet<Name>,
    /// Groups that get one when a plan may create more slots.
    deferred: BTreeSet<Name>,
    /// The groups that have read a topic since it last changed.
    readers: BTreeMap<Topic, BTreeSet<Name>>,
    held: BTreeMap<Name, Vec<Held>>,
    rechecks: Rechecks,
    /// Groups that are [`Mobility::Leaving`].
    leaving: BTreeSet<Name>,
    /// Groups that are [`Mobility::Movable`], and are known to need no move.
    balanced: BTreeSet<Name>,
    /// The other movable groups.
    to_balance: BTreeSet<Name>,
    nodes: Arc<NodeSummary>,
    are_nodes_stale: bool,
    awaited: Arc<BTreeMap<Name, Name>>,
    is_paused: bool,
}

/// The time at which each group wants another turn.
#[derive(Clone, Debug, Default)]
struct Rechecks {
    by_group: BTreeMap<Name, Time>,
    by_time: BTreeSet<(Time, Name)>,
}

impl Cache {
    /// One in which every group with any record is stale.
    pub fn of(view: &View) -> Cache {
        let mut names: Vec<&Name> = view.assignments.keys().chain(view.instances.keys()).map(|id| &id.group).collect();
        names.dedup();
        names.extend(view.groups.keys().chain(view.group_status.keys()).chain(view.governor.keys()));
        names.extend(view.endpoints.groups());
        Cache { stale: names.into_iter().cloned().collect(), are_nodes_stale: true, ..Cache::default() }
    }

    /// The plan for all groups. It creates at most `new_slots` slots, for the groups that are first by name.
    pub fn plan(&mut self, view: &View, new_slots: usize, now: Time) -> Plan {
        if let Some(halt) = &view.halt {
            return halt::plan(view, &Roster::of(view), halt, now);
        }
        self.refresh(view, now);
        let mut actions = self.take_turns(view, new_slots, now);
        if self.deferred.is_empty() && actions.iter().all(|planned| planned.action.assigned_node().is_none()) {
            actions.extend(self.moves(view, now));
        }
        actions.extend(forget::nodes(view));
        let settles_at = self.nodes.settles_at.filter(|_| !self.balanced.is_empty() || !self.to_balance.is_empty());
        let recheck_at = [self.rechecks.first(), settles_at, self.nodes.recovers_at].into_iter().flatten().min();
        Plan { actions, held: self.held.values().flatten().cloned().collect(), recheck_at }
    }

    /// A record of one of a group's instances has changed.
    pub fn instance_changed(&mut self, group: &Name) {
        self.stale.insert(group.clone());
        self.topic_changed(&Topic::Instances(group.clone()));
    }

    /// The spec or the status of a group has changed.
    pub fn group_changed(&mut self, view: &View, group: &Name) {
        self.stale.insert(group.clone());
        self.topic_changed(&Topic::Group(group.clone()));
        // A failed start counts against its node once the version is the good one.
        for (node, _) in view.conditions.iter().filter(|(_, condition)| condition.failed_starts.contains_key(group)) {
            self.node_changed(view, node);
        }
    }

    /// A record of a node has changed.
    pub fn node_changed(&mut self, view: &View, node: &Name) {
        for id in view.assignments.ids_on(node).chain(view.instances.ids_on(node)) {
            self.instance_changed(&id.group);
        }
        self.topic_changed(&Topic::Nodes);
        // The ports of its slots are free while those are parked.
        self.room_changed(node, view.assignments.on(node).map(|(_, assignment)| assignment.address.as_str()));
    }

    /// A slot has taken or left a place.
    pub fn place_changed(&mut self, view: &View, node: &Name, address: &str) {
        self.room_changed(node, [address]);
        if view.node_goals.contains_key(node) {
            self.topic_changed(&Topic::Nodes);
        }
        if !self.balanced.is_empty() {
            self.to_balance.extend(view.assignments.ids_on(node).filter_map(|id| self.balanced.take(&id.group)));
        }
    }

    /// Drops the turns of the groups that read this topic.
    pub fn topic_changed(&mut self, topic: &Topic) {
        self.stale.extend(self.readers.remove(topic).unwrap_or_default());
    }

    fn room_changed<'a>(&mut self, node: &Name, addresses: impl IntoIterator<Item = &'a str>) {
        self.are_nodes_stale = true;
        self.topic_changed(&Topic::Room);
        let is_lightest = self.nodes.lightest.iter().any(|(_, other)| other == node);
        if is_lightest || addresses.into_iter().any(|address| self.nodes.addresses.contains(address)) {
            self.balance_all();
        }
    }

    fn balance_all(&mut self) {
        self.to_balance.extend(std::mem::take(&mut self.balanced));
    }

    /// Updates the facts that all turns share, and finds the turns that these or the time make stale.
    fn refresh(&mut self, view: &View, now: Time) {
        if self.is_paused != is_paused(view, now) {
            self.is_paused = !self.is_paused;
            self.stale.extend(view.groups.keys().cloned());
        }
        let awaited = canary::awaited(view);
        if awaited != *self.awaited {
            self.stale.extend(awaited.keys().chain(self.awaited.keys()).cloned());
            self.awaited = Arc::new(awaited);
        }
        if self.nodes.recovers_at.is_some_and(|at| at <= now) {
            view.conditions.keys().for_each(|node| self.room_changed(node, []));
        }
        if std::mem::take(&mut self.are_nodes_stale) || self.nodes.settles_at.is_some_and(|at| at <= now) {
            let nodes = NodeSummary::of(view, now);
            if nodes.lightest != self.nodes.lightest {
                self.topic_changed(&Topic::Room);
                self.balance_all();
            }
            self.nodes = Arc::new(nodes);
        }
        self.stale.extend(self.rechecks.due(now).cloned());
    }

    /// Returns the actions of all turns, the urgent ones first.
    fn take_turns(&mut self, view: &View, new_slots: usize, now: Time) -> Vec<Planned> {
        let (nodes, awaited) = (self.nodes.clone(), self.awaited.clone());
        let mut cluster = Cluster::of(view, &nodes, &awaited, new_slots, now);
        let (mut urgent, mut others, mut last) = (Vec::new(), Vec::new(), Bound::Unbounded);
        while let Some(name) = self.next_group(&cluster, last.as_ref()) {
            let mut turn = cluster.plan_group(&name);
            let depends_on_plan = cluster.has_less_room() && turn.topics.contains(&Topic::Room);
            match depends_on_plan || !turn.urgent.is_empty() || !turn.plan.actions.is_empty() {
                true => self.stale.insert(name.clone()),
                false => self.stale.remove(&name),
            };
            urgent.append(&mut turn.urgent);
            others.append(&mut turn.plan.actions);
            self.save(&name, turn);
            last = Bound::Excluded(name);
        }
        urgent.append(&mut others);
        urgent
    }

    /// Turns are in the order of names, because each gets the room that those before it have left.
    fn next_group(&self, cluster: &Cluster<'_>, last: Bound<&Name>) -> Option<Name> {
        let deferred = (cluster.new_slots > 0).then_some(&self.deferred);
        let searching = self.readers.get(&Topic::Room).filter(|_| cluster.has_less_room());
        let sets = [Some(&self.stale), deferred, searching].into_iter().flatten();
        sets.filter_map(|names| names.range::<Name, _>((last, Bound::Unbounded)).next()).min().cloned()
    }

    fn save(&mut self, name: &Name, turn: GroupPlan) {
        let sets = [&mut self.deferred, &mut self.leaving, &mut self.balanced, &mut self.to_balance];
        for names in sets.into_iter().chain(self.readers.get_mut(&Topic::Room)) {
            names.remove(name);
        }
        self.deferred.extend(turn.is_deferred.then(|| name.clone()));
        match turn.mobility {
            Mobility::Fixed => {}
            Mobility::Leaving => _ = self.leaving.insert(name.clone()),
            Mobility::Movable => _ = self.to_balance.insert(name.clone()),
        }
        for topic in turn.topics {
            self.readers.entry(topic).or_default().insert(name.clone());
        }
        match turn.plan.held.is_empty() {
            true => self.held.remove(name),
            false => self.held.insert(name.clone(), turn.plan.held),
        };
        self.rechecks.set(name, turn.plan.recheck_at);
    }

    fn moves(&mut self, view: &View, now: Time) -> Vec<Planned> {
        let mut cluster = Cluster::of(view, &self.nodes, &self.awaited, 0, now);
        let (mut moves, mut moving) = (Vec::new(), Vec::new());
        while self.leaving.len() + moves.len() < MOVES_MAX
            && let Some(name) = self.to_balance.pop_first()
        {
            match cluster.plan_move(&name) {
                Some(planned) => {
                    moves.push(planned);
                    moving.push(name);
                }
                None => _ = self.balanced.insert(name),
            }
        }
        self.to_balance.extend(moving);
        moves
    }
}

impl Rechecks {
    fn set(&mut self, group: &Name, at: Option<Time>) {
        if let Some(old) = self.by_group.remove(group) {
            self.by_time.remove(&(old, group.clone()));
        }
        if let Some(at) = at {
            self.by_group.insert(group.clone(), at);
            self.by_time.insert((at, group.clone()));
        }
    }

    fn first(&self) -> Option<Time> {
        self.by_time.first().map(|(at, _)| *at)
    }

    fn due(&self, now: Time) -> impl Iterator<Item = &Name> {
        self.by_time.iter().take_while(move |(at, _)| *at <= now).map(|(_, group)| group)
    }
}
