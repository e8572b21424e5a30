//! Routes come from the cluster's spec and from each deploy. None may take the traffic of another.

use super::RouteError;
use regrow_model::app::{Release, owner, stays};
use regrow_model::spec::{Proxy, Route, RouteMatch};
use regrow_model::{Definition, Kind, Name, Ref, View};
use regrow_plan::Resolved;
use std::collections::{BTreeMap, BTreeSet};

/// Refuses a spec whose routes conflict with those of an app.
pub fn check_spec(view: &View, resolved: &Resolved) -> Result<(), RouteError> {
    let spec = &resolved.spec;
    let mut routes = kept(view, |owner| owner.is_some_and(|it| stays(view, &resolved.spec, it)));
    routes.extend(&spec.routes);
    check(&spec.proxy, &routes)
}

/// Refuses a release whose routes conflict with those of another app or of the cluster.
pub fn check_release(view: &View, deploy: &Name, release: &Release) -> Result<(), RouteError> {
    let mut routes = kept(view, |owner| owner != Some(deploy));
    for (object, released) in &release.objects {
        if let Definition::Route(route) = &released.definition {
            if route.page {
                return Err(RouteError::PageInApp(object.name.clone()));
            }
            routes.insert(&object.name, route);
        }
    }
    check(&regrow_scheduler::proxies::settings(view), &routes)
}

fn kept(view: &View, is_kept: impl Fn(Option<&Name>) -> bool) -> BTreeMap<&Name, &Route> {
    let kept = view.routes.iter().filter(|(name, _)| is_kept(owner(view, &Ref::new(Kind::Route, name))));
    kept.map(|(name, route)| (name, &route.spec)).collect()
}

fn check(proxy: &Proxy, routes: &BTreeMap<&Name, &Route>) -> Result<(), RouteError> {
    check_page_domains(routes)?;
    let (mut claims, mut certificates) = (BTreeMap::new(), BTreeMap::new());
    for (&name, route) in routes {
        for claim in route.claims() {
            if [proxy.http, proxy.https].map(RouteMatch::Port).contains(&claim) {
                return Err(RouteError::OwnPort(name.clone(), claim));
            }
            if let Some(first) = claims.insert(claim.clone(), name).filter(|first| *first != name) {
                return Err(RouteError::Taken(first.clone(), name.clone(), claim));
            }
        }
        let Some(own) = &route.certificate else { continue };
        for domain in route.secure_domains() {
            if let Some((first, _)) = certificates.insert(domain, (name, own)).filter(|(_, other)| *other != own) {
                return Err(RouteError::TwoCertificates(first.clone(), name.clone(), domain.clone()));
            }
        }
    }
    Ok(())
}

/// A browser would send the cookie of a login to any path of the page's domain.
fn check_page_domains(routes: &BTreeMap<&Name, &Route>) -> Result<(), RouteError> {
    let of_page = BTreeSet::from_iter(routes.values().filter(|route| route.page).flat_map(|route| &route.domain));
    for (&name, route) in routes.iter().filter(|(_, route)| !route.page) {
        if let Some(domain) = route.domain.iter().find(|domain| of_page.contains(domain)) {
            return Err(RouteError::DomainOfPage(name.clone(), domain.clone()));
        }
    }
    Ok(())
}
