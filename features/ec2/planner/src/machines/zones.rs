//! How a group's machines are spread over zones.

use super::capacity::{has_hint, wanted};
use regrow_model::Time;
use regrow_model::machines::{Machine, MachineGroupState, PoolId};
use std::collections::BTreeMap;

/// Counts of machines by zone. A subnet whose zone is not known is a zone of its own. With `zones: any` there is only one.
#[derive(Clone)]
pub(super) struct ZoneCounts<'a> {
    /// By subnet.
    zones: BTreeMap<&'a str, &'a str>,
    counts: BTreeMap<&'a str, usize>,
}

impl<'a> ZoneCounts<'a> {
    pub(super) fn of(state: &'a MachineGroupState, machines: impl Iterator<Item = &'a Machine>) -> ZoneCounts<'a> {
        let is_even = state.spec().capacity.zones().is_even();
        let zones = state.pools.iter().map(|pool| {
            let subnet = pool.id.subnet.as_str();
            (subnet, if is_even { pool.zone.as_deref().unwrap_or(subnet) } else { "" })
        });
        let mut spread =
            ZoneCounts { counts: zones.clone().map(|(_, zone)| (zone, 0)).collect(), zones: zones.collect() };
        machines.for_each(|machine| spread.change(&machine.pool, 1));
        spread
    }

    /// Without the machines that have a hint, so that their spares go to their zones.
    pub(super) fn of_lasting(
        state: &'a MachineGroupState,
        kept: impl Iterator<Item = &'a Machine>,
        now: Time,
    ) -> ZoneCounts<'a> {
        ZoneCounts::of(state, kept.filter(|machine| !has_hint(machine, now)))
    }

    /// `None`: the spec no longer has its subnet.
    pub(super) fn zone(&self, pool: &PoolId) -> Option<&'a str> {
        self.zones.get(pool.subnet.as_str()).copied()
    }

    /// The machines in the zone of a pool.
    pub(super) fn count(&self, pool: &PoolId) -> usize {
        self.zone(pool).map_or(usize::MAX, |zone| self.counts[zone])
    }

    pub(super) fn change(&mut self, pool: &PoolId, by: isize) {
        if let Some(count) = self.zone(pool).and_then(|zone| self.counts.get_mut(zone)) {
            *count = count.saturating_add_signed(by);
        }
    }

    /// Whether the loss of another zone would take no more than its share, with one machine less in this pool.
    pub(super) fn can_spare(&self, pool: &PoolId, state: &MachineGroupState) -> bool {
        let Some(own) = self.zone(pool) else { return true };
        let (all, share) = (self.counts.values().sum::<usize>(), wanted(state).div_ceil(self.counts.len()));
        self.counts.iter().all(|(zone, count)| *zone == own || all - count > wanted(state) - share)
    }
}
