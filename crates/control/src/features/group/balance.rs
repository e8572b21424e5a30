//! Moving instances to nodes that have fewer, such as one that has returned: one at a time, and only while the group is
//! whole.
//!
//! Each move makes a group more even over the parts of the cluster, or else over the nodes, or else the nodes as a whole. So
//! moves come to an end.

use super::placement::{Demand, Placements};
use crate::features::Member;
use regrow_model::{Name, Time, View};
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a node must have been there before instances move to it: one that fails again and again gets none.
pub(super) const SETTLED: Duration = Duration::from_secs(30);

/// How the instances of a group, and of all groups, are spread.
pub(super) struct Balance<'b, 'a> {
    view: &'a View,
    places: &'b Placements<'a>,
    demand: Demand<'b>,
    now: Time,
    parts: BTreeMap<Option<&'a str>, u32>,
    nodes: BTreeMap<&'a Name, u32>,
}

impl<'b, 'a> Balance<'b, 'a> {
    pub(super) fn of(
        view: &'a View,
        places: &'b Placements<'a>,
        demand: Demand<'b>,
        members: &[Member<'a>],
        now: Time,
    ) -> Balance<'b, 'a> {
        let mut balance = Balance { view, places, demand, now, parts: BTreeMap::new(), nodes: BTreeMap::new() };
        for member in members {
            let node = &member.assignment.value.node;
            *balance.parts.entry(balance.part(node)).or_default() += 1;
            *balance.nodes.entry(node).or_default() += 1;
        }
        balance
    }

    fn part(&self, node: &Name) -> Option<&'a str> {
        self.view.tags(node).and_then(|tags| self.demand.group.placement.part(tags))
    }

    /// The instances of the group in a node's part of the cluster and on the node, and those of all groups there.
    fn weight(&self, node: &Name) -> (u32, u32, u32) {
        let part = self.parts.get(&self.part(node)).copied().unwrap_or(0);
        (part, self.nodes.get(node).copied().unwrap_or(0), self.places.load(node))
    }

    /// Whether an instance on `node` should move to another one.
    pub(super) fn is_crowded(&self, node: &Name) -> bool {
        let (part, group, all) = self.weight(node);
        let is_settled =
            |other: &&&Name| self.view.nodes.get(**other).is_some_and(|other| other.since.after(SETTLED) <= self.now);
        // Otherwise the instance would start where it was, and be chosen again.
        let is_open = |other: &&&Name| self.places.is_inviting(self.demand, other);
        let others = self.places.lightest().iter().filter(|other| **other != node);
        let mut others = others.filter(is_settled).filter(is_open);
        others.any(|other| {
            let (other_part, other_group, other_all) = self.weight(other);
            let is_same_part = self.part(other) == self.part(node);
            let after = (if is_same_part { part } else { other_part + 1 }, other_group + 1, other_all + 1);
            after < (part, group, all)
        })
    }

    /// The instance that should move first, if one should.
    pub(super) fn surplus<'m>(&self, members: &'m [Member<'a>]) -> Option<&'m Member<'a>> {
        let heaviest = members.iter().max_by_key(|member| self.weight(&member.assignment.node))?;
        self.is_crowded(&heaviest.assignment.node).then_some(heaviest)
    }
}
