//! The pool of `proxy.floating`: its addresses follow the nodes whose proxies serve.

use super::edit::Edit;
use regrow_model::event::EventKind;
use regrow_model::pool::{Claim, ClaimPhase};
use regrow_model::spec::FloatingAddresses;
use regrow_model::{Name, Time, View};
use regrow_scheduler::proxies::{Readiness, readiness};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

/// An address that its holder cannot attach for so long goes to the next node.
const ATTACH_WITHIN: Duration = Duration::from_secs(30);

/// The settings of the floating addresses, if the cluster has any.
pub fn floating(view: &View) -> Option<&FloatingAddresses> {
    view.cluster.as_ref()?.value.proxy.floating.as_ref()
}

/// The claimed floating addresses, each with how it stands and with its node.
pub fn floating_addresses(view: &View) -> Vec<(IpAddr, Readiness, Option<&Name>)> {
    let Some(name) = floating(view).map(|floating| &floating.pool) else { return Vec::new() };
    let candidates = candidates(view, name);
    let claims = view.pools.get(name).into_iter().flat_map(|pool| &pool.claims);
    let all = claims.map(|(address, claim)| {
        let node = candidates.get(&claim.holder).copied();
        let state = match node.map_or(Readiness::Out, |node| readiness(view, node)) {
            _ if claim.problem.is_some() => Readiness::Out,
            Readiness::Ready if claim.phase != ClaimPhase::Held => Readiness::Unconfirmed,
            state => state,
        };
        (*address, state, node)
    });
    all.collect()
}

/// Why visitors of a floating address may still come to a node that is drained `since` then.
pub fn pending_move(view: &View, node: &Name, since: Time) -> Option<String> {
    let name = &floating(view)?.pool;
    let claims = &view.pools.get(name)?.claims;
    let is_moving = |claim: &Claim| claim.phase != ClaimPhase::Held && claim.since >= since;
    if let Some((address, claim)) = claims.iter().find(|(_, claim)| is_moving(claim)) {
        let problem = claim.problem.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
        return Some(format!("{address} has not moved yet{problem}"));
    }
    let candidates = candidates(view, name);
    let (address, _) = claims.iter().find(|(_, claim)| candidates.get(&claim.holder) == Some(&node))?;
    let has_other_node = candidates.values().any(|other| readiness(view, other) != Readiness::Out);
    has_other_node.then(|| format!("it holds {address} until another node can take that"))
}

impl Edit<'_> {
    pub(super) fn is_floating(&self) -> bool {
        floating(self.view).is_some_and(|floating| floating.pool == *self.name)
    }

    /// An address stays where it is unless a better node can take it. Returns when a failing one is due to move.
    pub(super) fn follow_proxies(&mut self) -> Option<Time> {
        let view = self.view;
        let candidates = candidates(view, self.name);
        let mut recheck = None;
        for (address, claim) in self.state.claims.clone() {
            let is_out = candidates.get(&claim.holder).is_none_or(|node| readiness(view, node) == Readiness::Out);
            let gives_up_at = claim.problem.as_ref().map(|_| claim.since.after(ATTACH_WITHIN));
            recheck = recheck.into_iter().chain(gives_up_at.filter(|at| *at > self.now)).min();
            let has_given_up = gives_up_at.is_some_and(|at| at <= self.now);
            let successor = self.successor(&candidates, &claim.holder).filter(|successor| {
                is_out || has_given_up || self.count_held(&claim.holder) > self.count_held(successor) + 1
            });
            if successor.is_none() && self.spec.addresses.contains(&address) {
                continue;
            }
            if self.spec.elastic.is_some() {
                // It is free when EC2 shows it so.
                self.state.claims.entry(address).and_modify(|claim| claim.phase = ClaimPhase::Releasing);
                continue;
            }
            self.release(address, "gives it to another node");
            if let Some(successor) = successor {
                self.claim(&successor, None);
            }
        }
        while self.free().is_some()
            && let Some(holder) = self.successor(&candidates, "")
        {
            self.claim(&holder, None);
        }
        recheck
    }

    /// The ready node with the fewest addresses. Among equals it is the next after the holder, so that each gets its turn.
    fn successor(&self, candidates: &BTreeMap<String, &Name>, holder: &str) -> Option<String> {
        let ready = candidates.iter().filter(|(_, node)| readiness(self.view, node) == Readiness::Ready);
        let others = ready.map(|(other, _)| other).filter(|other| *other != holder);
        // An instance has only one elastic IP.
        let able = others.filter(|other| self.spec.elastic.is_none() || self.count_held(other) == 0);
        able.min_by_key(|other| (self.count_held(other), other.as_str() < holder)).cloned()
    }

    fn count_held(&self, holder: &str) -> usize {
        self.state.claims.values().filter(|claim| claim.holder == holder).count()
    }

    /// Records the result of a holder's command. One about an earlier claim is ignored.
    pub(super) fn attached(&mut self, address: IpAddr, holder: &str, problem: Option<&str>) {
        let Some(claim) = self.state.claims.get_mut(&address).filter(|claim| claim.holder == holder) else { return };
        let was_failing = claim.problem.is_some();
        claim.phase = if problem.is_some() { ClaimPhase::Associating } else { ClaimPhase::Held };
        claim.problem = problem.map(regrow_model::limits::truncated_output);
        if let Some(why) = problem.filter(|_| !was_failing) {
            self.event(EventKind::CloudFailed, format!("{holder} cannot attach {address}: {why}"));
        }
    }
}

/// The nodes that can hold an address, by their name as a holder. Workers do not see pools, so they cannot run the command.
fn candidates<'a>(view: &'a View, pool: &Name) -> BTreeMap<String, &'a Name> {
    if super::spec_of(view, pool).is_none_or(|pool| pool.elastic.is_none()) {
        return view.control_nodes().map(|(node, _)| (node.to_string(), node)).collect();
    }
    let machines = view.machine_states.values().flat_map(|state| &state.value.machines);
    let launched = machines.filter_map(|(node, machine)| Some((machine.id.clone()?, node)));
    let tagged = view.nodes.keys().filter_map(|node| Some((view.tags(node)?.get("instance_id")?.clone(), node)));
    launched.chain(tagged).collect()
}
