//! The state of the domains in DNS, for people: problems, explanations and events.

use super::names;
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::proxy::DnsName;
use regrow_model::{CauseId, Domain, Key, Kind, Name, Recorded, Ref, View};
use regrow_scheduler::proxies::settings;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::net::IpAddr;

/// A domain whose records are not as they should be.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DnsProblem {
    /// The domain.
    pub domain: Domain,
    /// It points to a lost node, so some of its visitors wait.
    pub is_stale: bool,
    /// What is wrong, and what to do.
    pub problem: String,
}

/// The problems of all domains.
pub fn problems(view: &View) -> Vec<DnsProblem> {
    let all = view.dns_names.iter().filter_map(|(domain, record)| {
        let problem = problem(domain, record)?;
        Some(DnsProblem { domain: domain.clone(), is_stale: !record.stale.is_empty(), problem })
    });
    all.collect()
}

/// The routes with a domain, or the cluster if no route has that domain any more.
pub(crate) fn objects_of(view: &View, domain: &Domain) -> Vec<Ref> {
    let proxy = settings(view);
    let routes = view.routes.iter().filter(|(_, route)| names(&proxy, &route.spec).any(|name| name == domain));
    let mut objects: Vec<Ref> = routes.map(|(name, _)| Ref::new(Kind::Route, name)).collect();
    if objects.is_empty() {
        objects.extend(view.cluster.as_ref().map(|cluster| Ref::new(Kind::Cluster, &cluster.name)));
    }
    objects
}

/// A line for each domain of a route that Regrow has looked at.
pub fn explanation(view: &View, route: &Name) -> Vec<String> {
    let line = |(domain, record): (Domain, &DnsName)| {
        if let Some(problem) = problem(&domain, record) {
            return Some(problem);
        }
        if let Some(alias) = &record.alias {
            return Some(format!("DNS: {domain} is an alias of {alias}, which Regrow leaves alone"));
        }
        let note = foreign_note(record).map(|note| format!("; {note}")).unwrap_or_default();
        (!record.published.is_empty()).then(|| format!("DNS: {domain} points to {}{note}", listed(&record.published)))
    };
    records_of(view, route).into_iter().filter_map(line).chain(outside_zones(view, route)).collect()
}

/// A line for each public domain that `zones` leaves out, which shows a typing error there.
fn outside_zones(view: &View, route: &Name) -> Vec<String> {
    let proxy = settings(view);
    let Some((dns, route)) = proxy.dns.as_ref().zip(view.routes.get(route)) else { return Vec::new() };
    let public = route.spec.domain.iter().filter(|domain| domain.can_have_certificate() && !domain.is_private());
    let outside = public.filter(|domain| !dns.manages(domain));
    outside.map(|domain| format!("DNS: {domain} is in none of `proxy.dns.zones`, so Regrow leaves it alone")).collect()
}

fn foreign_note(record: &DnsName) -> Option<String> {
    let foreign: BTreeSet<IpAddr> = record.published.difference(&record.owned).copied().collect();
    (!foreign.is_empty()).then(|| format!("Regrow adds no node beside {}, which is not its own", listed(&foreign)))
}

/// The transaction that replaces the record of a name. An empty record is removed.
pub(crate) fn recorded(view: &View, domain: &Domain, old: &DnsName, new: &DnsName, cause: &CauseId) -> Recorded {
    let object = objects_of(view, domain).into_iter().next();
    let event = object.zip(event(domain, old, new)).map(|(object, (kind, text))| Draft::new(kind, object, text, cause));
    let change = if *new == DnsName::default() {
        Change::Delete(Key::DnsName(domain.clone()))
    } else {
        Change::Put(Record::DnsName(domain.clone(), Box::new(new.clone())))
    };
    Recorded { changes: vec![change], events: event.into_iter().collect() }
}

fn event(domain: &Domain, old: &DnsName, new: &DnsName) -> Option<(EventKind, String)> {
    if *new == DnsName::default() {
        let text = format!("the records of {domain} no longer follow the nodes; remove them if they are not needed");
        let had_records = old.settings.is_some() && !old.owned.is_empty();
        return had_records.then_some((EventKind::DnsChanged, text));
    }
    if let Some(problem) = problem(domain, new) {
        // The reason of a failure can differ in each attempt.
        let is_known = old.stale == new.stale && old.failure.is_some() == new.failure.is_some();
        return (!is_known).then_some((EventKind::DnsFailed, problem));
    }
    let has_changed = old.is_changing || old.published != new.published || old.failure.is_some();
    let is_news = has_changed && !new.is_changing && !new.owned.is_empty();
    is_news.then(|| (EventKind::DnsChanged, format!("{domain} points to {}", listed(&new.published))))
}

fn problem(domain: &Domain, record: &DnsName) -> Option<String> {
    let lost: Vec<String> = record.stale.iter().map(|(address, node)| format!("{node} ({address})")).collect();
    let stale = format!("DNS still points {domain} to the lost node {}, so some visitors wait", lost.join(", "));
    match (&record.failure, lost.is_empty()) {
        (None, true) => None,
        (None, false) if record.owned.is_empty() => {
            Some(format!("{stale}; remove that record, or let Regrow do it with `proxy.dns`"))
        }
        (None, false) => {
            let no_successor = || "no node that serves has an address that can take its place".to_owned();
            Some(format!("{stale}; {}", foreign_note(record).unwrap_or_else(no_successor)))
        }
        (Some(failure), true) => Some(format!("cannot update {domain} in DNS: {}", failure.reason)),
        (Some(failure), false) => Some(format!("{stale}; cannot update it: {}", failure.reason)),
    }
}

fn records_of<'a>(view: &'a View, route: &Name) -> Vec<(Domain, &'a DnsName)> {
    let Some(route) = view.routes.get(route).filter(|_| !view.dns_names.is_empty()) else { return Vec::new() };
    let proxy = settings(view);
    let names: BTreeSet<&Domain> = names(&proxy, &route.spec).collect();
    names.into_iter().filter_map(|name| Some((name.clone(), &*view.dns_names.get(name)?.value))).collect()
}

fn listed(addresses: &BTreeSet<IpAddr>) -> String {
    addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
