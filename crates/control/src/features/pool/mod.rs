//! Address pools: each address has one holder.
//!
//! Flow: a caller or [`plan`], for the machines of a group, writes a claim. For elastic IPs the leader then compares the
//! claims with EC2 ([`Survey`]), associates what is claimed, and frees what a terminated instance had.
//!
//! Guarantees: all claims of a pool are one record, which is written by compare-and-swap. An address is free again only
//! when its holder has released it or is terminated. Regrow never takes an elastic IP from another instance.

mod elastic;
mod request;
mod status;
#[cfg(test)]
mod tests;

pub use elastic::{ElasticIp, Step, Survey, steps};
pub use request::{PoolError, Request};
pub(crate) use status::statuses;
pub use status::{AddressStatus, PoolStatus};

use crate::features::record;
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::machines::MachinePhase;
use regrow_model::pool::{Claim, ClaimPhase, PoolState};
use regrow_model::{CauseId, Digest, Key, Kind, Name, Plan, Planned, Recorded, Ref, Time, View, spec};
use std::collections::BTreeSet;
use std::net::IpAddr;

/// A copy of a pool's record, with the events of its changes.
pub struct Edit<'a> {
    view: &'a View,
    name: &'a Name,
    spec: &'a spec::Pool,
    state: PoolState,
    /// The records of pools that addresses have moved here from, without the claims of those.
    others: Vec<Change>,
    events: Vec<Draft>,
    cause: &'a CauseId,
    now: Time,
}

/// Gives the machines of groups their addresses, and frees those of terminated machines.
pub fn plan(view: &View, now: Time) -> Plan {
    let mut plan = Plan::default();
    for name in view.cluster.iter().flat_map(|cluster| cluster.pools.keys()) {
        let cause = CauseId::new(now, Digest::of_json(name).number());
        let Ok(mut edit) = Edit::of(view, name, &cause, now) else { continue };
        edit.follow_groups();
        let Recorded { changes, events } = edit.end();
        if !changes.is_empty() {
            plan.actions.push(Planned { events, ..record(Ref::new(Kind::Pool, name), changes, "its holders", &cause) });
        }
    }
    // The claims of a removed pool stay, in case its addresses come back while their holders still use them.
    for (name, _) in view.pools.iter().filter(|(name, state)| state.claims.is_empty() && spec_of(view, name).is_none())
    {
        let (changes, cause) = (vec![Change::Delete(Key::Pool(name.clone()))], CauseId::new(now, 0));
        plan.actions.push(record(Ref::new(Kind::Pool, name), changes, "it is no longer in the spec", &cause));
    }
    plan
}

/// A pool as the spec has it.
pub fn spec_of<'a>(view: &'a View, name: &Name) -> Option<&'a spec::Pool> {
    view.cluster.as_ref()?.pools.get(name)
}

impl<'a> Edit<'a> {
    fn of(view: &'a View, name: &'a Name, cause: &'a CauseId, now: Time) -> Result<Edit<'a>, PoolError> {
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

    fn end(mut self) -> Recorded {
        let is_empty = self.free().is_none();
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

    fn event(&mut self, kind: EventKind, message: String) {
        self.events.push(Draft::new(kind, Ref::new(Kind::Pool, self.name), message, self.cause));
    }

    /// The first address that can be handed out.
    fn free(&self) -> Option<IpAddr> {
        let PoolState { claims, unusable, .. } = &self.state;
        self.spec
            .addresses
            .iter()
            .copied()
            .find(|address| !claims.contains_key(address) && !unusable.contains_key(address))
    }

    fn held_by(&self, holder: &str) -> Option<IpAddr> {
        self.state.claims.iter().find(|(_, claim)| claim.holder == holder).map(|(address, _)| *address)
    }

    /// Another pool that has given this instance an elastic IP. A second one would displace the first, again and again.
    fn other_elastic_pool(&self, holder: &str) -> Option<&'a Name> {
        let is_elastic = |name: &Name| spec_of(self.view, name).is_some_and(|pool| pool.elastic.is_some());
        let mut others =
            self.view.pools.iter().filter(|(name, _)| *name != self.name && is_elastic(name) && is_elastic(self.name));
        others.find(|(_, pool)| pool.claims.values().any(|claim| claim.holder == holder)).map(|(name, _)| name)
    }

    /// Returns whether there was an address: the one that the holder uses already, or a free one.
    fn claim(&mut self, holder: &str, group: Option<&Name>) -> bool {
        let own = self.state.unusable.iter().find(|(_, user)| user.as_deref() == Some(holder)).map(|(own, _)| *own);
        let Some(address) = own.or_else(|| self.free()) else { return false };
        self.state.unusable.remove(&address);
        let phase = if self.spec.elastic.is_some() { ClaimPhase::Associating } else { ClaimPhase::Held };
        let claim = Claim { holder: holder.to_owned(), group: group.cloned(), phase, since: self.now, problem: None };
        self.state.claims.insert(address, claim);
        self.event(EventKind::Claimed, format!("{address} is claimed by {holder}"));
        true
    }

    fn release(&mut self, address: IpAddr, why: &str) {
        if let Some(claim) = self.state.claims.remove(&address) {
            self.event(EventKind::Released, format!("{address} is released: {} {why}", claim.holder));
        }
    }

    fn follow_groups(&mut self) {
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
