//! The ports that are taken at each address. Agents that share a machine share its ports.

use regrow_model::spec::Ports;
use regrow_model::tunnel::Tunnel;
use regrow_model::{Entry, View};
use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};

/// The ports of the view's assignments, with the changes of one plan.
pub(super) struct TakenPorts<'a> {
    view: &'a View,
    /// Ports that are taken here and free in the view, or the reverse.
    changed: BTreeSet<(&'a str, u16)>,
    /// Where the search for a free port of a range goes on: below it everything is taken. Without it, a group of
    /// ten thousand would look at fifty million ports.
    searched: RefCell<BTreeMap<(&'a str, u16), u16>>,
    /// The private address of each machine. A program can listen on all addresses, so its port is taken at both.
    private: OnceCell<BTreeMap<&'a str, String>>,
}

impl<'a> TakenPorts<'a> {
    pub(super) fn of(view: &'a View) -> TakenPorts<'a> {
        TakenPorts { view, changed: BTreeSet::new(), searched: RefCell::default(), private: OnceCell::new() }
    }

    pub(super) fn has_changed(&self) -> bool {
        !self.changed.is_empty()
    }

    pub(super) fn is_free(&self, address: &'a str, port: u16) -> bool {
        self.is_free_in_view(address, port) != self.changed.contains(&(address, port))
    }

    pub(super) fn has_free(&self, address: &'a str, ports: Ports) -> bool {
        // A range fills from its first port.
        self.is_free(address, ports.last) || self.lowest_free(address, ports).is_some()
    }

    pub(super) fn lowest_free(&self, address: &'a str, ports: Ports) -> Option<u16> {
        let mut searched = self.searched.borrow_mut();
        let from = searched.entry((address, ports.first)).or_insert(ports.first);
        let port = (*from..=ports.last).find(|port| self.is_free(address, *port));
        *from = port.unwrap_or(ports.last).max(*from);
        port
    }

    pub(super) fn take(&mut self, address: &'a str, port: u16) {
        self.set_free(address, port, false);
    }

    pub(super) fn release(&mut self, address: &'a str, port: u16) {
        self.set_free(address, port, true);
        for (_, from) in self.searched.get_mut().range_mut((address, 0)..=(address, port)) {
            *from = port.min(*from);
        }
    }

    fn set_free(&mut self, address: &'a str, port: u16, is_free: bool) {
        match self.is_free_in_view(address, port) == is_free {
            true => self.changed.remove(&(address, port)),
            false => self.changed.insert((address, port)),
        };
    }

    fn is_free_in_view(&self, address: &str, port: u16) -> bool {
        let (view, assignments) = (self.view, &self.view.assignments);
        let private = self.private.get_or_init(|| {
            let pair = |(node, it): (_, &Entry<Tunnel>)| {
                Some((view.nodes.get(node)?.value.address.as_str(), it.address.to_string()))
            };
            view.tunnels.iter().filter_map(pair).collect()
        });
        let is_free =
            |address: &str| assignments.ids_at(address, port).iter().all(|id| view.is_parked(id, &assignments[id]));
        is_free(address) && private.get(address).is_none_or(|private| is_free(private))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::World;

    #[test]
    fn a_released_port_is_found_in_a_range_that_was_full() {
        let mut world = World::web(serde_json::json!({"port": "8000-8002"}));
        world.settle();
        let (mut taken, address, range) = (TakenPorts::of(&world.view), "127.0.0.1", Ports { first: 8000, last: 8002 });
        assert!(!taken.has_free(address, range));
        taken.release(address, 8001);
        assert_eq!(taken.lowest_free(address, range), Some(8001));
        taken.take(address, 8001);
        assert!(!taken.has_free(address, range) && !taken.has_changed());
    }
}
