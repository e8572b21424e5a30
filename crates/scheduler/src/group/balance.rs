//! Moving instances to nodes that have fewer, such as one that has returned: one at a time, and only while the group is
//! whole.
//!
//! Each move makes a group more even over the parts of the cluster, or else over the nodes, or else the nodes as a whole. So
//! moves come to an end. They are planned after the turns of all groups, and only if those assign nothing.

use super::nodes;
use super::placement::{Demand, Placements};
use crate::roster::Member;
use regrow_model::{Name, View};
use std::collections::BTreeMap;

/// No move begins while so many groups are [`Mobility::Leaving`]. A node's load grows only when an instance arrives, so
/// without a bound every group would stop an instance for the same empty node.
pub(super) const MOVES_MAX: usize = 8;

/// Whether a group can move an instance.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Mobility {
    /// It is bound to its nodes, is changing, or cannot spare an instance.
    #[default]
    Fixed,
    /// One of its instances is stopping, and may start on another node.
    Leaving,
    /// It is whole, and can spare an instance.
    Movable,
}

/// How the instances of a group, and of all groups, are spread.
pub(super) struct Balance<'b, 'a> {
    view: &'a View,
    places: &'b Placements<'a>,
    demand: Demand<'b>,
    parts: BTreeMap<Option<&'a str>, u32>,
    nodes: BTreeMap<&'a Name, u32>,
}

impl<'b, 'a> Balance<'b, 'a> {
    pub(super) fn of(
        view: &'a View,
        places: &'b Placements<'a>,
        demand: Demand<'b>,
        members: &[Member<'a>],
    ) -> Balance<'b, 'a> {
        let mut balance = Balance { view, places, demand, parts: BTreeMap::new(), nodes: BTreeMap::new() };
        for member in members {
            let node = &member.assignment.value.node;
            *balance.parts.entry(balance.part(node)).or_default() += 1;
            *balance.nodes.entry(node).or_default() += 1;
        }
        balance
    }

    fn part(&self, node: &Name) -> Option<&'a str> {
        nodes::part(self.view, self.demand.group, node)
    }

    /// The instances of the group in a node's part of the cluster and on the node, and those of all groups there.
    fn weight(&self, node: &Name) -> (u32, u32, u32) {
        let part = self.parts.get(&self.part(node)).copied().unwrap_or(0);
        (part, self.nodes.get(node).copied().unwrap_or(0), self.places.load(node))
    }

    /// Whether an instance on `node` should move to another one.
    pub(super) fn is_crowded(&self, node: &Name) -> bool {
        let (part, group, all) = self.weight(node);
        let mut others = self.places.lightest().iter().map(|(_, other)| other).filter(|other| *other != node);
        others.any(|other| {
            let (other_part, other_group, other_all) = self.weight(other);
            let is_same_part = self.part(other) == self.part(node);
            let after = (if is_same_part { part } else { other_part + 1 }, other_group + 1, other_all + 1);
            // Unless it can go there, the instance would start where it was, and be chosen again.
            after < (part, group, all) && self.places.is_inviting(self.demand, other)
        })
    }

    /// The instance that should move first, if one should.
    pub(super) fn surplus<'m>(&self, members: &'m [Member<'a>]) -> Option<&'m Member<'a>> {
        let heaviest = members.iter().max_by_key(|member| self.weight(&member.assignment.node))?;
        let node = &heaviest.assignment.node;
        // A node whose agent restarts counts as full, but its instances must keep running.
        let has_known_load = nodes::load(self.view, node).is_some();
        (has_known_load && self.is_crowded(node)).then_some(heaviest)
    }
}
