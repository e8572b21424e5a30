//! The memory and processors that instances take on each node.
//!
//! A slot keeps its room from one incarnation to the next, so that a waiting instance cannot take it during a restart.

use regrow_model::{Name, Resources, View, spec};
use std::collections::BTreeMap;

/// The room that is taken on each node.
pub(crate) struct Bookings<'a> {
    view: &'a View,
    nodes: BTreeMap<&'a Name, Booked>,
}

/// The sums over the instances of one node.
#[derive(Clone, Copy, Default)]
pub(crate) struct Booked {
    /// See [`spec::Group::reserved`].
    pub(crate) reserved: Resources,
    /// See [`spec::Group::expected`].
    pub(crate) expected: Resources,
}

impl<'a> Bookings<'a> {
    pub(crate) fn of(view: &'a View) -> Bookings<'a> {
        let mut bookings = Bookings { view, nodes: BTreeMap::new() };
        for (name, group) in view.groups.iter().filter(|(_, group)| group.spec.expected() != Resources::NONE) {
            view.assignments_of(name).for_each(|(_, assignment)| bookings.add(&assignment.value.node, &group.spec));
        }
        bookings
    }

    pub(crate) fn on(&self, node: &Name) -> Booked {
        self.nodes.get(node).copied().unwrap_or_default()
    }

    pub(crate) fn add(&mut self, node: &'a Name, group: &spec::Group) {
        let Booked { reserved, expected } = self.nodes.entry(node).or_default();
        (*reserved, *expected) = (reserved.plus(group.reserved()), expected.plus(group.expected()));
    }

    pub(super) fn remove(&mut self, node: &'a Name, group: &spec::Group) {
        let Booked { reserved, expected } = self.nodes.entry(node).or_default();
        (*reserved, *expected) = (reserved.minus(group.reserved()), expected.minus(group.expected()));
    }

    /// Whether the `needs` of one more instance fit. Without that, it does not go there.
    pub(crate) fn has_room(&self, node: &Name, group: &spec::Group) -> bool {
        self.is_within(node, self.on(node).reserved.plus(group.reserved()), group.reserved())
    }

    /// Whether one more instance fits even if all use their `limits`. Such nodes are preferred.
    pub(super) fn has_ample_room(&self, node: &Name, group: &spec::Group) -> bool {
        self.is_within(node, self.on(node).expected.plus(group.expected()), group.expected())
    }

    /// Whether the `needs` of an instance that is there already do not fit, as after they were raised.
    pub(super) fn is_overbooked(&self, node: &Name, group: &spec::Group) -> bool {
        !self.is_within(node, self.on(node).reserved, group.reserved())
    }

    /// The room that is not reserved.
    pub(super) fn free(&self, node: &Name) -> Resources {
        self.capacity(node).unwrap_or_default().minus(self.on(node).reserved)
    }

    /// Only the resources that an instance asks for count.
    fn is_within(&self, node: &Name, total: Resources, asked: Resources) -> bool {
        asked == Resources::NONE
            || self.capacity(node).is_none_or(|capacity| {
                (asked.memory_mib == 0 || total.memory_mib <= capacity.memory_mib)
                    && (asked.millicpus == 0 || total.millicpus <= capacity.millicpus)
            })
    }

    fn capacity(&self, node: &Name) -> Option<Resources> {
        self.view.nodes.get(node)?.capacity
    }
}
