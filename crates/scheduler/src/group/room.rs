//! The memory and processors that instances take on each node.
//!
//! A slot keeps its room from one incarnation to the next, so that a waiting instance cannot take it during a restart.

use regrow_model::{Name, Resources, View, spec};
use std::cell::RefCell;
use std::collections::BTreeMap;

/// The room that is taken on each node.
pub struct Bookings<'a> {
    view: &'a View,
    /// A node's sums are computed when they are first needed.
    nodes: RefCell<BTreeMap<Name, Booked>>,
}

/// The sums over the instances of one node.
#[derive(Clone, Copy, Default)]
pub struct Booked {
    /// See [`spec::Group::reserved`].
    pub reserved: Resources,
    /// See [`spec::Group::expected`].
    pub expected: Resources,
}

impl Booked {
    fn with(self, group: &spec::Group, operation: fn(Resources, Resources) -> Resources) -> Booked {
        Booked {
            reserved: operation(self.reserved, group.reserved()),
            expected: operation(self.expected, group.expected()),
        }
    }
}

impl<'a> Bookings<'a> {
    /// Those of all assigned instances.
    pub fn of(view: &'a View) -> Bookings<'a> {
        Bookings { view, nodes: RefCell::default() }
    }

    /// The sum on one node.
    pub fn on(&self, node: &Name) -> Booked {
        *self.nodes.borrow_mut().entry(node.clone()).or_insert_with(|| {
            let groups = self.view.active_assignments_on(node).filter_map(|(id, _)| self.view.groups.get(&id.group));
            groups.fold(Booked::default(), |sums, group| sums.with(&group.spec, Resources::plus))
        })
    }

    /// Books one more instance of a group.
    pub fn add(&mut self, node: &Name, group: &spec::Group) {
        self.book(node, group, Resources::plus);
    }

    pub(super) fn remove(&mut self, node: &Name, group: &spec::Group) {
        self.book(node, group, Resources::minus);
    }

    fn book(&mut self, node: &Name, group: &spec::Group, operation: fn(Resources, Resources) -> Resources) {
        if group.expected() != Resources::NONE {
            let sums = self.on(node).with(group, operation);
            self.nodes.get_mut().insert(node.clone(), sums);
        }
    }

    /// Whether the `needs` of one more instance fit. Without that, it does not go there.
    pub fn has_room(&self, node: &Name, group: &spec::Group) -> bool {
        self.is_within(node, || self.on(node).reserved.plus(group.reserved()), group.reserved())
    }

    /// Whether one more instance fits even if all use their `limits`. Such nodes are preferred.
    pub(super) fn has_ample_room(&self, node: &Name, group: &spec::Group) -> bool {
        self.is_within(node, || self.on(node).expected.plus(group.expected()), group.expected())
    }

    /// Whether the `needs` of an instance that is there already do not fit, as after they were raised.
    pub(super) fn is_overbooked(&self, node: &Name, group: &spec::Group) -> bool {
        !self.is_within(node, || self.on(node).reserved, group.reserved())
    }

    /// The room that is not reserved.
    pub(super) fn free(&self, node: &Name) -> Resources {
        self.capacity(node).unwrap_or_default().minus(self.on(node).reserved)
    }

    /// Only the resources that an instance asks for count.
    fn is_within(&self, node: &Name, total: impl FnOnce() -> Resources, asked: Resources) -> bool {
        asked == Resources::NONE
            || self.capacity(node).is_none_or(|capacity| {
                let total = total();
                (asked.memory_mib == 0 || total.memory_mib <= capacity.memory_mib)
                    && (asked.millicpus == 0 || total.millicpus <= capacity.millicpus)
            })
    }

    fn capacity(&self, node: &Name) -> Option<Resources> {
        self.view.nodes.get(node)?.capacity
    }
}
