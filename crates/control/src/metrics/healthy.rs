//! Counts the healthy instances. A count costs as much as the groups that have changed since the last one.

use regrow_model::{Key, Name, View};
use std::collections::{BTreeMap, BTreeSet};

/// The number of [healthy](View::is_healthy) instances of a view whose changes are noted.
#[derive(Debug, Default)]
pub struct HealthyCount {
    /// `None`: nothing was counted yet.
    by_group: Option<BTreeMap<Name, usize>>,
    stale: BTreeSet<Name>,
}

impl HealthyCount {
    /// Notes a key that has changed.
    pub fn note(&mut self, view: &View, key: &Key) {
        match key {
            Key::Assignment(id) | Key::Instance(id) | Key::Endpoint(_, id) => _ = self.stale.insert(id.group.clone()),
            Key::DesiredGroup(group) => _ = self.stale.insert(group.clone()),
            Key::Node(node) | Key::Member(node) => {
                self.stale.extend(view.instances.ids_on(node).map(|id| id.group.clone()))
            }
            _ => {}
        }
    }

    /// The number in all groups.
    pub fn total(&mut self, view: &View) -> usize {
        if self.by_group.is_none() {
            self.stale.extend(view.assignments.keys().map(|id| id.group.clone()));
        }
        let by_group = self.by_group.get_or_insert_default();
        for group in std::mem::take(&mut self.stale) {
            match view.assignments.of_group(&group).filter(|(id, _)| view.is_healthy(id)).count() {
                0 => by_group.remove(&group),
                count => by_group.insert(group, count),
            };
        }
        by_group.values().sum()
    }
}
