//! Groups in groups: who is below whom, and how deep.
//!
//! Source: ansible-core, `inventory/data.py` (`reconcile_inventory`) and `inventory/group.py`.

use super::{ALL, Inventory, InventoryError, Position, UNGROUPED};
use std::collections::BTreeSet;

impl Inventory {
    /// Puts a group below another one. `place`: where that is said.
    pub fn link(&mut self, parent: usize, child: usize, place: Option<&Position>) {
        if self.groups[child].place.is_none() {
            self.groups[child].place = place.cloned();
        }
        if !self.groups[parent].children.contains(&child) {
            self.groups[parent].children.push(child);
            self.groups[child].parents.push(parent);
        }
    }

    /// Sorts out what the sources said together: every group is below `all`, hosts without a group are in `ungrouped`,
    /// and each group knows how deep it is. Call it after the last source.
    ///
    /// # Errors
    /// When groups contain each other.
    pub fn settle(&mut self) -> Result<(), InventoryError> {
        let (all, ungrouped) = (self.group(ALL), self.group(UNGROUPED));
        for group in 0..self.groups.len() {
            if group != all && self.groups[group].parents.is_empty() {
                self.link(all, group, None);
            }
        }
        for (id, group) in self.groups.iter().enumerate() {
            for host in &group.hosts {
                self.hosts[*host].groups.push(id);
            }
        }
        let mut ungrouped_now = BTreeSet::new();
        for (id, host) in self.hosts.iter_mut().enumerate() {
            if host.groups.iter().any(|group| *group != all && *group != ungrouped) {
                host.groups.retain(|group| *group != ungrouped);
            } else {
                ungrouped_now.insert(id);
                if !host.groups.contains(&ungrouped) {
                    host.groups.push(ungrouped);
                }
            }
        }
        let listed = &mut self.groups[ungrouped].hosts;
        listed.retain(|host| ungrouped_now.remove(host));
        listed.extend(ungrouped_now);
        self.measure(all)
    }

    /// The longest way from `all` to each group: a group is measured when all its parents are.
    fn measure(&mut self, all: usize) -> Result<(), InventoryError> {
        let mut waits: Vec<usize> = self.groups.iter().map(|group| group.parents.len()).collect();
        let mut ready: Vec<usize> = (0..self.groups.len()).filter(|group| waits[*group] == 0).collect();
        let mut measured = 0;
        while let Some(group) = ready.pop() {
            measured += 1;
            let depth = self.groups[group].depth + 1;
            for child in self.groups[group].children.clone() {
                self.groups[child].depth = self.groups[child].depth.max(depth);
                waits[child] -= 1;
                if waits[child] == 0 {
                    ready.push(child);
                }
            }
        }
        if measured == self.groups.len() {
            return Ok(());
        }
        // A group that still waits is in a cycle or below one; following its parents leads into the cycle.
        let mut at = waits.iter().position(|waits| *waits > 0).unwrap_or(all);
        for _ in 0..self.groups.len() {
            at = self.groups[at].parents.iter().copied().find(|parent| waits[*parent] > 0).unwrap_or(at);
        }
        let what = format!("the group `{}` contains itself, by way of its children", self.groups[at].name);
        let place = self.groups[at].place.clone().unwrap_or_else(|| Position { file: "the inventory".into(), line: 0 });
        Err(InventoryError::Wrong { place, what })
    }

    /// The hosts of a group and of all groups below it, as `web[0]` counts them: its own first, then level by level.
    pub fn members(&self, group: usize) -> Vec<usize> {
        let (mut hosts, mut seen_hosts) = (Vec::new(), BTreeSet::new());
        let (mut level, mut seen) = (vec![group], BTreeSet::from([group]));
        while !level.is_empty() {
            let listed = level.iter().flat_map(|group| &self.groups[*group].hosts).copied();
            hosts.extend(listed.filter(|host| seen_hosts.insert(*host)));
            let children = level.iter().flat_map(|group| &self.groups[*group].children).copied();
            level = children.filter(|child| seen.insert(*child)).collect();
        }
        hosts
    }

    /// The groups that a host is in, `all` apart, in the order in which their variables are laid over each other.
    pub(super) fn groups_of(&self, host: usize) -> Vec<usize> {
        let mut groups: BTreeSet<usize> = BTreeSet::new();
        let mut open = self.hosts[host].groups.clone();
        while let Some(group) = open.pop() {
            if groups.insert(group) {
                open.extend(&self.groups[group].parents);
            }
        }
        let mut groups: Vec<usize> = groups.into_iter().filter(|group| self.groups[*group].name != ALL).collect();
        groups.sort_by_key(|group| {
            let group = &self.groups[*group];
            (group.depth, group.priority, group.name.as_str())
        });
        groups
    }
}
