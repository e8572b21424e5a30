//! Elastic IPs: what EC2 says about a pool, what that changes, and what is asked of EC2.

use super::edit::Edit;
use crate::machines::InstanceState;
use regrow_model::Time;
use regrow_model::event::EventKind;
use regrow_model::pool::{Claim, ClaimPhase, PoolState};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

/// EC2's lists lag behind its changes, so a holder that it does not know may have been launched just now.
const CONSISTENT_WITHIN: Duration = Duration::from_secs(300);
/// Usually that takes less than this.
const LISTED_WITHIN: Duration = Duration::from_secs(10);

/// What EC2 has said about a pool.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Survey {
    /// The account's elastic IPs in the region.
    pub addresses: BTreeMap<IpAddr, ElasticIp>,
    /// The holders that were asked for; `None`: EC2 does not know it.
    pub holders: BTreeMap<String, Option<InstanceState>>,
    /// Why the last [`Step`] for an address failed.
    pub errors: BTreeMap<IpAddr, String>,
}

/// An elastic IP.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ElasticIp {
    /// The id of its allocation.
    pub allocation: String,
    /// The id of its association, and that of the instance or network interface.
    pub association: Option<(String, String)>,
}

/// A call that brings EC2 in line with a claim.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Associate an address, only if it is free.
    Associate {
        /// The id of its allocation.
        allocation: String,
        /// The id of the instance.
        instance: String,
    },
    /// End the association with this id.
    Disassociate(String),
}

/// What EC2 must do for the claims that are recorded.
pub fn steps(state: &PoolState, survey: &Survey) -> Vec<(IpAddr, Step)> {
    let step = |(address, claim): (&IpAddr, &Claim)| {
        let ElasticIp { allocation, association } = survey.addresses.get(address)?.clone();
        let runs = survey.holders.get(&claim.holder) == Some(&Some(InstanceState::Running));
        match (claim.phase, association) {
            (ClaimPhase::Associating, None) if runs && survey.address_of(&claim.holder).is_none() => {
                Some(Step::Associate { allocation, instance: claim.holder.clone() })
            }
            (ClaimPhase::Releasing, Some((id, user))) if user == claim.holder => Some(Step::Disassociate(id)),
            _ => None,
        }
        .map(|step| (*address, step))
    };
    state.claims.iter().filter_map(step).collect()
}

impl Survey {
    pub(crate) fn apply(&self, edit: &mut Edit<'_>) {
        if edit.state.problem.take().is_some() {
            edit.event(EventKind::CloudRecovered, "can ask EC2 again".to_owned());
        }
        let mut displaced = Vec::new();
        for (address, claim) in edit.state.claims.clone() {
            let user = self.user(&address);
            let is_lost = !self.addresses.contains_key(&address) || user.is_some_and(|user| *user != claim.holder);
            // The state of a holder's association counts only if the holder was known when EC2 was asked.
            let Some(holder) = self.holders.get(&claim.holder) else { continue };
            match claim.phase {
                // More likely the region or the account is wrong than that the address is gone.
                ClaimPhase::Held if !self.addresses.contains_key(&address) => self.set(edit, address, ClaimPhase::Held),
                _ if user != Some(&claim.holder) && is_gone(*holder, &claim, edit.now) => {
                    edit.release(address, "is gone")
                }
                ClaimPhase::Releasing if user != Some(&claim.holder) => edit.release(address, "has given it up"),
                ClaimPhase::Associating
                    if self.address_of(&claim.holder).is_some_and(|own| is_unclaimed(edit, own)) =>
                {
                    edit.release(address, "has another address of the pool already");
                    displaced.push(claim);
                }
                ClaimPhase::Associating | ClaimPhase::Held if is_lost => {
                    edit.release(address, "cannot have it: it is used elsewhere or missing in EC2");
                    displaced.push(claim);
                }
                // Some emulators keep the association of a terminated instance.
                _ if *holder == Some(InstanceState::Terminated) => self.set(edit, address, ClaimPhase::Releasing),
                ClaimPhase::Releasing => self.set(edit, address, ClaimPhase::Releasing),
                _ => self.set(edit, address, if user.is_some() { ClaimPhase::Held } else { ClaimPhase::Associating }),
            }
        }
        let unclaimed = edit.spec.addresses.iter().filter(|address| !edit.state.claims.contains_key(address));
        let unusable =
            unclaimed.filter(|address| self.user(address).is_some() || !self.addresses.contains_key(address));
        edit.state.unusable = unusable.map(|address| (*address, self.user(address).cloned())).collect();
        // One that had its address was moved by a person, and is left without.
        for claim in displaced.iter().filter(|claim| claim.phase == ClaimPhase::Associating) {
            edit.claim(&claim.holder, claim.group.as_ref());
        }
    }

    fn set(&self, edit: &mut Edit<'_>, address: IpAddr, phase: ClaimPhase) {
        let Some(claim) = edit.state.claims.get_mut(&address) else { return };
        // A holder that was launched just now is not listed yet.
        let is_early = self.holders.get(&claim.holder) == Some(&None) && edit.now.since(claim.since) < LISTED_WITHIN;
        let problem = self.problem(address, &claim.holder, phase).filter(|_| !is_early);
        let is_new = claim.problem.is_none();
        (claim.phase, claim.problem) = (phase, problem.clone());
        if let Some(why) = problem.filter(|_| is_new) {
            edit.event(EventKind::CloudFailed, format!("{address}: {why}"));
        }
    }

    fn problem(&self, address: IpAddr, holder: &str, phase: ClaimPhase) -> Option<String> {
        match (phase, self.address_of(holder)) {
            _ if !self.addresses.contains_key(&address) => Some("EC2 does not have it in this region".to_owned()),
            (ClaimPhase::Held, _) => None,
            (ClaimPhase::Associating, Some(other)) => {
                Some(format!("{holder} has the elastic IP {other}; disassociate that first"))
            }
            (ClaimPhase::Associating, None) if self.holders.get(holder) == Some(&None) => {
                Some(format!("EC2 does not know {holder}; if that stays so, the claim ends after 5 minutes"))
            }
            (ClaimPhase::Associating | ClaimPhase::Releasing, _) => self.errors.get(&address).cloned(),
        }
    }

    fn user(&self, address: &IpAddr) -> Option<&String> {
        self.addresses.get(address)?.association.as_ref().map(|(_, user)| user)
    }

    /// The elastic IP that an instance has. Associating another one would take this one away.
    fn address_of(&self, instance: &str) -> Option<IpAddr> {
        self.addresses.keys().copied().find(|address| self.user(address).is_some_and(|user| user == instance))
    }
}

impl Edit<'_> {
    pub(super) fn fail(&mut self, why: &str) {
        if self.state.problem.replace(why.to_owned()).is_none() {
            self.event(EventKind::CloudFailed, format!("cannot ask EC2: {why}"));
        }
    }
}

/// A stopped instance keeps its address: it can be started again. Of a machine, its group decides this.
fn is_gone(state: Option<InstanceState>, claim: &Claim, now: Time) -> bool {
    claim.group.is_none()
        && state.map_or(now.since(claim.since) >= CONSISTENT_WITHIN, |state| state == InstanceState::Terminated)
}

fn is_unclaimed(edit: &Edit<'_>, address: IpAddr) -> bool {
    edit.spec.addresses.contains(&address) && !edit.state.claims.contains_key(&address)
}
