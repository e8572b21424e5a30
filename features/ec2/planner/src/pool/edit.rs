//! One transaction on a pool: its next claims, and events.

use super::error::PoolError;
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::machines::MachinePhase;
use regrow_model::pool::{Claim, ClaimPhase, PoolState};
use regrow_model::{CauseId, Kind, Name, Recorded, Ref, Time, View, spec};
use std::collections::BTreeSet;
use std::net::IpAddr;

/// A copy of a pool's record, with the events of its changes.
pub(crate) struct Edit<'a> {
    pub(super) view: &'a View,
    pub(super) name: &'a Name,
    pub(super) spec: &'a spec::Pool,
    pub(super) state: PoolState,
    /// The records of pools that addresses have moved here from, without the claims of those.
    others: Vec<Change>,
    events: Vec<Draft>,
    pub(super) cause: &'a CauseId,
    pub(super) now: Time,
}

/// A pool as the spec has it.
pub fn spec_of<'a>(view: &'a View, name: &Name) -> Option<&'a spec::Pool> {
    view.cluster.as_ref()?.pools.get(name)
}

impl<'a> Edit<'a> {
    pub(super) fn of(view: &'a View, name: &'a Name, cause: &'a CauseId, now: Time) -> Result<Edit<'a>, PoolError> {
        let spec = spec_of(view, name).ok_or_else(|| PoolError::NotFound(name.clone()))?;
        let mut state = view.pools.get(name).map(|state| PoolState::clone(state)).unwrap_or_default();
        let mut others = Vec::new();
        let has_moved = |address: &IpAddr| spec.addresses.contains(address);
        for (other, old) in view.pools.iter().filter(|(other, old)| *other != name && old.claims.keys().any(has_moved))
        {
            let mut rest = PoolState::clone(old);
            state.claims.extend(rest.claims.extract_if(.., |address, _| has_moved(address)));
            others.push(Change::Put(Record::Pool(other.clone(), Box::new(rest))));
        }
        Ok(Edit { view, name, spec, state, others, events: Vec::new(), cause, now })
    }

    pub(super) fn end(mut self) -> Recorded {
        // All floating addresses are meant to be held.
        let is_empty = self.free().is_none() && !self.is_floating();
        if is_empty && !self.state.is_empty {
            self.event(EventKind::PoolEmpty, format!("none of its {} addresses is free", self.spec.addresses.len()));
        }
        self.state.is_empty = is_empty;
        if self.view.pools.get(self.name).map_or(&PoolState::default(), |old| &**old) == &self.state
            && self.others.is_empty()
        {
            return Recorded::default();
        }
        self.others.push(Change::Put(Record::Pool(self.name.clone(), Box::new(self.state))));
        Recorded { changes: self.others, events: self.events }
    }

    pub(super) fn event(&mut self, kind: EventKind, message: String) {
        self.events.push(Draft::new(kind, Ref::new(Kind::Pool, self.name), message, self.cause));
    }

    /// The first address that can be handed out.
    pub(super) fn free(&self) -> Option<IpAddr> {
        let PoolState { claims, unusable, .. } = &self.state;
        self.spec
            .addresses
            .iter()
            .copied()
            .find(|address| !claims.contains_key(address) && !unusable.contains_key(address))
    }

    pub(super) fn held_by(&self, holder: &str) -> Option<IpAddr> {
        self.state.claims.iter().find(|(_, claim)| claim.holder == holder).map(|(address, _)| *address)
    }

    /// Another pool that has given this instance an elastic IP. A second one would displace the first, again and again.
    pub(super) fn other_elastic_pool(&self, holder: &str) -> Option<&'a Name> {
        let is_elastic = |name: &Name| spec_of(self.view, name).is_some_and(|pool| pool.elastic.is_some());
        let mut others =
            self.view.pools.iter().filter(|(name, _)| *name != self.name && is_elastic(name) && is_elastic(self.name));
        others.find(|(_, pool)| pool.claims.values().any(|claim| claim.holder == holder)).map(|(name, _)| name)
    }

    /// Returns whether there was an address: the one that the holder uses already, or a free one.
    pub(super) fn claim(&mut self, holder: &str, group: Option<&Name>) -> bool {
        let own = self.state.unusable.iter().find(|(_, user)| user.as_deref() == Some(holder)).map(|(own, _)| *own);
        let Some(address) = own.or_else(|| self.free()) else { return false };
        self.state.unusable.remove(&address);
        let needs_attaching = self.spec.elastic.is_some() || self.is_floating();
        let phase = if needs_attaching { ClaimPhase::Associating } else { ClaimPhase::Held };
        let claim = Claim { holder: holder.to_owned(), group: group.cloned(), phase, since: self.now, problem: None };
        self.state.claims.insert(address, claim);
        self.event(EventKind::Claimed, format!("{address} is claimed by {holder}"));
        true
    }

    pub(super) fn release(&mut self, address: IpAddr, why: &str) {
        if let Some(claim) = self.state.claims.remove(&address) {
            self.event(EventKind::Released, format!("{address} is released: {} {why}", claim.holder));
        }
    }

    pub(super) fn follow_groups(&mut self) {
        let view = self.view;
        let machines = view.machine_states.values().flat_map(|state| state.machines.values());
        let alive = machines.filter(|machine| machine.phase != MachinePhase::Terminated);
        let alive: BTreeSet<&String> = alive.filter_map(|machine| machine.id.as_ref()).collect();
        let gone =
            self.state.claims.iter().filter(|(_, claim)| claim.group.is_some() && !alive.contains(&claim.holder));
        for address in gone.map(|(address, _)| *address).collect::<Vec<_>>() {
            self.release(address, "is terminated");
        }
        let holders: BTreeSet<String> = self.state.claims.values().map(|claim| claim.holder.clone()).collect();
        for (group, state) in view.machine_states.iter().filter(|(_, it)| it.spec().pool.as_ref() == Some(self.name)) {
            let running =
                state.machines.values().filter(|it| it.address.is_some() && it.phase <= MachinePhase::Serving);
            for id in running.filter_map(|machine| machine.id.as_ref()).filter(|id| !holders.contains(*id)) {
                if self.free().is_none() {
                    return;
                }
                if self.other_elastic_pool(id).is_none() {
                    self.claim(id, Some(group));
                }
            }
        }
    }
}
