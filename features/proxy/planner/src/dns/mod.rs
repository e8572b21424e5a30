//! The domains of the routes in public DNS.
//!
//! **Flow.** [`plan`] finds the names whose [`Targets`] have changed. The leader reads such a name at the provider, [`Change`]
//! decides, and the result goes into its [`DnsName`]. Without a provider, the leader only looks whether a name points to a lost node.
//!
//! **Guarantees.** A record is changed only if it has the address of a node, or was created by Regrow. A record is removed only
//! when that of a serving node remains.

mod change;
mod report;
mod targets;
#[cfg(test)]
mod tests;

pub use change::{Change, Existing, confirmed, failed, observed};
pub(crate) use report::objects_of;
pub(super) use report::recorded;
pub use report::{DnsProblem, explanation, problems};
pub use targets::{Targets, addresses_of};

use regrow_model::proxy::DnsName;
use regrow_model::spec::{Proxy, Route};
use regrow_model::{Domain, Key, Time, View};
use std::collections::BTreeSet;

/// Without a provider, so many names are looked up while a node is lost.
const OBSERVED_MAX: usize = 50;

/// The work that is due, the most urgent first.
#[derive(Debug, Default)]
pub struct Plan {
    /// At most one for each name.
    pub jobs: Vec<Job>,
    /// When the next job is due if nothing changes.
    pub recheck: Option<Time>,
}

/// One step for one name.
#[derive(Clone, Debug)]
pub struct Job {
    /// The name.
    pub domain: Domain,
    /// Its record as it is in the store.
    pub record: DnsName,
    /// What to do.
    pub step: Step,
}

/// What is done for a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Bring its records at the provider in line with the targets.
    Update,
    /// Record that it needs no change for the new targets. That saves the provider's requests at each restart of an agent.
    Confirm,
    /// Look whether it points to a lost node.
    Observe,
    /// Remove its record from the store. DNS stays as it is.
    Forget,
}

/// The name whose records stand for a domain: the wildcard of `apps_domain`, or the domain itself.
pub fn name_of<'a>(proxy: &'a Proxy, domain: &'a Domain) -> &'a Domain {
    let is_managed = proxy.dns.as_ref().is_some_and(|dns| dns.manages(domain));
    match &proxy.apps_domain {
        Some(apps) if is_managed && apps.has(domain) => apps.wildcard(),
        Some(_) | None => domain,
    }
}

/// Whether [`plan`] can have any job. It reads no route.
pub fn may_have_work(view: &View) -> bool {
    let has_provider = view.cluster.as_ref().is_some_and(|cluster| cluster.proxy.dns.is_some());
    has_provider || !view.dns_names.is_empty() || regrow_scheduler::proxies::lost_nodes(view).next().is_some()
}

/// The jobs for the current targets.
pub fn plan(view: &View, targets: &Targets, now: Time) -> Plan {
    let mut plan = Plan::default();
    let is_unreadable = |key: &Key| matches!(key, Key::Cluster | Key::DesiredRoute(_) | Key::DnsName(_));
    if view.halt.is_some() || view.unknown.keys().any(is_unreadable) {
        return plan;
    }
    let proxy = regrow_scheduler::proxies::settings(view);
    let names: BTreeSet<&Domain> = view.routes.values().flat_map(|route| names(&proxy, &route.spec)).collect();
    let is_managed = |name: &Domain| proxy.dns.as_ref().is_some_and(|dns| dns.manages(name));
    // The records of a removed domain hide those of a wildcard, whose route now serves it.
    let is_covered = |name: &Domain| {
        let has_own_records = view.dns_names.get(name).is_some_and(|record| !record.owned.is_empty());
        has_own_records && name.wildcard().is_some_and(|wildcard| names.contains(&wildcard))
    };
    let can_be_stale = |name: &Domain| {
        let was_stale = view.dns_names.get(name).is_some_and(|record| !targets.lost_for(record).is_empty());
        (was_stale || !targets.lost.is_empty())
            && name.can_have_certificate()
            && !name.is_private()
            && !name.is_wildcard()
    };
    let others = names.iter().copied().filter(|name| !is_managed(name) && can_be_stale(name));
    let observed: BTreeSet<&Domain> = others.take(OBSERVED_MAX).collect();
    let inputs = Some(targets.digest());

    let all: BTreeSet<&Domain> = names.iter().copied().chain(view.dns_names.keys()).collect();
    for name in all {
        let record = view.dns_names.get(name).map(|record| DnsName::clone(record));
        let step = match &record {
            // The first proxies are still starting.
            None if is_managed(name) && !targets.has_ready_node => continue,
            _ if is_managed(name) && (names.contains(name) || is_covered(name)) => {
                let is_right = record.as_ref().is_some_and(|record| change::is_up_to_date(record, targets, now));
                if is_right { Step::Confirm } else { Step::Update }
            }
            Some(record) if !record.owned.is_empty() => Step::Forget,
            _ if observed.contains(name) => Step::Observe,
            Some(_) => Step::Forget,
            None => continue,
        };
        let record = record.unwrap_or_default();
        let is_interrupted = record.is_changing && record.failure.is_none();
        if step == Step::Forget || is_interrupted || record.inputs != inputs || record.check_at <= now {
            plan.jobs.push(Job { domain: name.clone(), record, step });
        } else {
            plan.recheck = Some(plan.recheck.map_or(record.check_at, |next| next.min(record.check_at)));
        }
    }
    // Routine checks and names that keep failing must not delay a failover.
    plan.jobs
        .sort_by_key(|job| (job.record.inputs == inputs, job.record.failure.is_some(), job.record.owned.is_empty()));
    plan
}

fn names<'a>(proxy: &'a Proxy, route: &'a Route) -> impl Iterator<Item = &'a Domain> {
    route.domain.iter().map(move |domain| name_of(proxy, domain))
}
