//! The sites of a release: the requests that show whether they work, and the groups that take one over.

use super::deploy::Deploy;
use super::domains::{can_run_twice, is_web};
use regrow_model::app::{Release, SiteRequest};
use regrow_model::observed::EndpointState;
use regrow_model::spec::{CheckKind, Route, RouteProtocol};
use regrow_model::{Definition, Kind, Name, Ref};
use std::collections::{BTreeMap, BTreeSet};

/// A request for the running release. If that responds without an error, the new instances of `service` must too.
#[derive(Clone, Debug)]
pub struct Baseline {
    /// The service in the next release.
    pub service: Name,
    /// The request as the proxy would forward it.
    pub request: SiteRequest,
    /// The address and the port of a running instance. `None`: the site is new, and its instances must respond in any case.
    pub running: Option<(String, u16)>,
}

/// The result of a request for a site's first page, through a proxy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SiteResult {
    /// Visitors get its first page, or a check of its own says that it works.
    Works,
    /// Visitors get this error.
    Fails(String),
    /// The proxy did not respond, which says nothing about the app.
    Unknown,
}

/// Brings the failing sites up to date. Only a request that works, or the removal of its route, ends a failure.
pub(super) fn record(failing: &mut BTreeMap<Name, String>, release: &Release, results: &BTreeMap<Name, SiteResult>) {
    for (route, result) in results {
        match result {
            SiteResult::Works => _ = failing.remove(route),
            SiteResult::Fails(error) => _ = failing.insert(route.clone(), error.clone()),
            SiteResult::Unknown => {}
        }
    }
    failing.retain(|route, _| release.objects.contains_key(&Ref::new(Kind::Route, route)));
}

/// The request for the first page of a route, as a visitor sends it. `None`: the route serves no web pages.
pub fn first_page(route: &Route) -> Option<SiteRequest> {
    let host = route.domain.iter().find(|domain| !domain.is_wildcard())?;
    let serves_pages = route.protocol == RouteProtocol::Http && route.service.is_some();
    serves_pages.then(|| SiteRequest {
        host: Some(host.clone()),
        path: route.path.as_ref().map_or("/", |path| path.as_str()).to_owned(),
        is_secure: route.secure_domains().next().is_some(),
    })
}

/// Whether nothing but an open port says that a service of the release works.
pub fn checks_only_port(release: &Release, service: &Name) -> bool {
    match release.get(&Ref::new(Kind::Service, service)).map(|released| &released.definition) {
        Some(Definition::Service(service)) => service.checks.iter().all(|check| matches!(check.kind(), CheckKind::Tcp)),
        _ => false,
    }
}

impl Deploy<'_> {
    /// The requests to send before a release is rolled out.
    pub fn baselines(self, next: &Release) -> Vec<Baseline> {
        let services = next.objects.keys().filter(|object| object.kind == Kind::Service).map(|object| &object.name);
        let unchecked = services.filter(|service| checks_only_port(next, service));
        unchecked.filter_map(|service| self.baseline(next, service)).collect()
    }

    /// The objects to write next while domains move to new groups: first those groups, and the routes when they are healthy.
    /// Empty when the proxies have the routes, so that the old groups can go.
    pub(super) fn next_for_takeover(self, next: &Release, written: &BTreeSet<Ref>) -> BTreeSet<Ref> {
        let successors = self.successors(next);
        if successors.is_empty() || !successors.is_subset(written) {
            return &successors - written;
        }
        let is_due = |object: &Ref| object.kind == Kind::Route && !written.contains(object);
        self.touched(next).into_iter().filter(is_due).collect()
    }

    /// The new groups and services that must be healthy before a domain moves to them, as after a group was renamed. Empty
    /// if one of them cannot run beside its predecessor.
    fn successors(self, next: &Release) -> BTreeSet<Ref> {
        let is_new = |object: &Ref| !self.current().objects.contains_key(object);
        let moves_domain = next.routes().any(|(_, route)| {
            let has_new_service =
                route.service.as_ref().is_some_and(|service| is_new(&Ref::new(Kind::Service, service)));
            has_new_service && self.predecessor(route).is_some()
        });
        let mut new_groups = next.groups().filter(|(name, _)| is_new(&Ref::new(Kind::Group, name)));
        if !moves_domain || !new_groups.all(|(_, group)| can_run_twice(group) && group.needs.is_empty()) {
            return BTreeSet::new();
        }
        let is_needed = |object: &Ref| matches!(object.kind, Kind::Group | Kind::Service | Kind::Job);
        let new: BTreeSet<Ref> = next.objects.keys().filter(|object| is_new(object)).cloned().collect();
        // A new template may replace the files of an old one.
        if new.iter().any(|object| object.kind == Kind::Template) {
            return BTreeSet::new();
        }
        new.into_iter().filter(is_needed).collect()
    }

    fn baseline(self, next: &Release, service: &Name) -> Option<Baseline> {
        let route = next.routes().map(|(_, route)| route).find(|route| route.service.as_ref() == Some(service));
        let request = match route {
            Some(route) if route.strip_path => SiteRequest { path: "/".to_owned(), ..first_page(route)? },
            Some(route) => first_page(route)?,
            None if is_web(service) => SiteRequest { host: None, path: "/".to_owned(), is_secure: false },
            None => return None,
        };
        let running = route.and_then(|route| self.predecessor(route)).unwrap_or_else(|| service.clone());
        // `regrow deploy` requests a new site itself, but no command waits for a commit.
        let is_new = !self.current().objects.contains_key(&Ref::new(Kind::Service, &running));
        if is_new && route.is_some() && self.wanted.source.is_git() {
            return Some(Baseline { service: service.clone(), request, running: None });
        }
        let endpoint =
            self.view.endpoints.get(&running)?.values().find(|endpoint| endpoint.state == EndpointState::Passing)?;
        Some(Baseline { service: service.clone(), request, running: Some((endpoint.address.clone(), endpoint.port)) })
    }

    /// The service that gets the requests of a route today.
    fn predecessor(self, route: &Route) -> Option<Name> {
        let is_same =
            |old: &Route| old.path == route.path && old.domain.iter().any(|domain| route.domain.contains(domain));
        self.current().routes().find(|(_, old)| is_same(old))?.1.service.clone()
    }
}
