//! Pools as `regrow pool ls` shows them.

use regrow_model::pool::{ClaimPhase, PoolState};
use regrow_model::{Name, Time, View, spec};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

/// An address pool.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PoolStatus {
    /// Its name.
    pub name: Name,
    /// How many addresses can be handed out.
    pub free: usize,
    /// Why EC2 cannot be asked.
    pub problem: Option<String>,
    /// Those of the spec, then those that have left it and are still held.
    pub addresses: Vec<AddressStatus>,
    /// It is the pool of `proxy.floating`, so all its addresses should be held.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_floating: bool,
}

/// One address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AddressStatus {
    /// Which.
    pub address: IpAddr,
    /// Who has claimed it.
    pub holder: Option<String>,
    /// How far the claim is.
    pub phase: Option<ClaimPhase>,
    /// When it was claimed.
    pub since: Option<Time>,
    /// Why it cannot be associated, or without a holder why it is not handed out.
    pub problem: Option<String>,
}

impl PoolStatus {
    /// `None`: the spec has no such pool.
    pub fn of(view: &View, name: &Name) -> Option<PoolStatus> {
        let (spec::Pool { addresses, .. }, none) = (super::spec_of(view, name)?, PoolState::default());
        let state = view.pools.get(name).map_or(&none, |state| &**state);
        let removed = state.claims.keys().filter(|address| !addresses.contains(address));
        let status = |address: &IpAddr| {
            let claim = state.claims.get(address);
            AddressStatus {
                address: *address,
                holder: claim.map(|claim| claim.holder.clone()),
                phase: claim.map(|claim| claim.phase),
                since: claim.map(|claim| claim.since),
                problem: claim.map_or_else(|| state.unusable.get(address).map(obstacle), |it| it.problem.clone()),
            }
        };
        let addresses: Vec<AddressStatus> = addresses.iter().chain(removed).map(status).collect();
        let free = addresses.iter().filter(|address| address.holder.is_none() && address.problem.is_none()).count();
        let is_floating = super::floating(view).is_some_and(|floating| floating.pool == *name);
        Some(PoolStatus { name: name.clone(), free, problem: state.problem.clone(), addresses, is_floating })
    }

    /// The address that a holder has claimed.
    pub fn held_by(&self, holder: &str) -> Option<&AddressStatus> {
        self.addresses.iter().find(|address| address.holder.as_deref() == Some(holder))
    }

    /// Whether visitors may be sent to a floating address that no node has.
    pub fn has_unattached_address(&self) -> bool {
        self.is_floating && self.addresses.iter().any(|address| address.problem.is_some())
    }

    /// Whether it cannot do what it is for.
    pub fn needs_attention(&self) -> bool {
        let is_used_up = self.free == 0 && !self.is_floating;
        is_used_up || self.problem.is_some() || self.has_unattached_address()
    }

    /// For people.
    pub fn summary(&self) -> String {
        let problem = self.problem.as_ref().map(|why| format!("; cannot ask EC2: {why}")).unwrap_or_default();
        if self.is_floating {
            let places: Vec<String> = self.addresses.iter().map(AddressStatus::place).collect();
            return format!("{}{problem}", places.join("; "));
        }
        format!("{} of {} addresses are free{problem}", self.free, self.addresses.len())
    }
}

impl AddressStatus {
    /// One word for people.
    pub fn state(&self) -> &'static str {
        match (self.phase, &self.problem) {
            (Some(ClaimPhase::Associating), _) => "associating",
            (Some(ClaimPhase::Held), _) => "held",
            (Some(ClaimPhase::Releasing), _) => "releasing",
            (None, Some(_)) => "unusable",
            (None, None) => "free",
        }
    }

    /// Where a floating address is.
    fn place(&self) -> String {
        let address = self.address;
        match (&self.holder, &self.problem) {
            (Some(holder), Some(why)) => format!("{holder} cannot attach {address}: {why}"),
            (Some(holder), None) if self.phase == Some(ClaimPhase::Held) => format!("{address} is on {holder}"),
            (Some(_), None) => format!("{address} is moving"),
            (None, Some(why)) => format!("{address} cannot be used: {why}"),
            (None, None) => format!("{address} waits for a node whose proxy listens"),
        }
    }
}

/// The status of each pool.
pub fn statuses(view: &View) -> Vec<PoolStatus> {
    view.cluster.iter().flat_map(|cluster| cluster.pools.keys()).filter_map(|name| PoolStatus::of(view, name)).collect()
}

fn obstacle(user: &Option<String>) -> String {
    match user {
        Some(user) => format!("it is associated with {user}"),
        None => "the account has no such elastic IP in this region".to_owned(),
    }
}
