//! The domains that commands add to an app's main site, and remove.

use super::deploy::Deploy;
use crate::AppError;
use regrow_model::app::{App, Release, ReleaseObject};
use regrow_model::spec::{Group, Route, Update};
use regrow_model::{Definition, Domain, Kind, Name, Ref};

/// Whether a full name is that of a `web`.
pub(super) fn is_web(name: &Name) -> bool {
    name.as_str().rsplit('-').next() == Some("web")
}

pub(super) fn is_served(release: &Release, domain: &Domain) -> bool {
    release.routes().any(|(_, route)| route.domain.contains(domain))
}

/// Whether a second instance can start before the first one stops.
pub(super) fn can_run_twice(group: &Group) -> bool {
    !group.has_data() && !group.at_most_one && group.node_ports().fixed().is_none()
}

/// Gives the domains of a release's settings to all routes of its main site.
///
/// Errors: `NoWebGroup`.
pub fn add(release: &mut Release) -> Result<(), AppError> {
    let mut missing = release.settings.domains.clone();
    missing.retain(|domain| !is_served(release, domain));
    if missing.is_empty() {
        return Ok(());
    }
    let Some(main) = main_domain(release).cloned() else { return create_route(release, missing) };
    for released in release.objects.values_mut() {
        if let Definition::Route(route) = &mut released.definition
            && route.domain.contains(&main)
        {
            route.domain.extend(missing.clone());
        }
    }
    Ok(())
}

/// The name that an app gets below `proxy.apps_domain`.
///
/// `None`: the cluster has no such domain, another route has the name, or it is a preview of an app whose domain was removed.
pub fn default_of(deploy: Deploy<'_>) -> Option<Domain> {
    let domain = deploy.view.cluster.as_ref()?.proxy.apps_domain.as_ref()?.of_app(deploy.shown_name())?;
    let is_foreign = |route: &Name| !deploy.owns(&Ref::new(Kind::Route, route));
    let mut routes = deploy.view.routes.iter();
    let is_taken = routes.any(|(name, route)| route.spec.domain.contains(&domain) && is_foreign(name));
    let parent = deploy.wanted.preview_of.as_ref().and_then(|parent| App::of(deploy.view, parent));
    let parent = parent.map(|parent| parent.current());
    let is_private = parent.is_some_and(|app| app.settings.has_had_route && app.routes().next().is_none());
    (!is_taken && !is_private).then_some(domain)
}

/// Gives the `web` of an app that never had a route its default domain. A plain route must not bypass the guards of another.
pub fn add_default(deploy: Deploy<'_>, release: &mut Release) {
    if deploy.view.cluster.as_ref().is_none_or(|cluster| cluster.proxy.apps_domain.is_none()) {
        return;
    }
    let has_route = release.routes().chain(deploy.current().routes()).next().is_some();
    release.settings.has_had_route |= has_route;
    let has_web = release.own_groups().any(|(name, _)| is_web(name));
    if release.settings.has_had_route || !has_web {
        return;
    }
    if let Some(domain) = default_of(deploy)
        && create_route(release, vec![domain.clone()]).is_ok()
    {
        release.settings.domains.push(domain);
        release.settings.has_had_route = true;
    }
}

/// Refuses to remove a route that [`add`] would not bring back as it is.
pub(super) fn check_removal(release: &Release, domains: &[Domain]) -> Result<(), AppError> {
    for (name, route) in release.routes().filter(|(_, route)| !route.domain.is_empty() && route.redirect.is_none()) {
        let plain = plain_route(release, route.domain.clone(), route.service.clone());
        if *route != plain && route.domain.iter().all(|domain| domains.contains(domain)) {
            return Err(AppError::LastDomain(name.clone()));
        }
    }
    Ok(())
}

/// A route goes with its last domain.
pub(super) fn remove(release: &mut Release, domains: &[Domain]) {
    release.objects.retain(|_, released| match &mut released.definition {
        Definition::Route(route) if !route.domain.is_empty() => {
            route.domain.retain(|domain| !domains.contains(domain));
            !route.domain.is_empty()
        }
        _ => true,
    });
}

fn main_domain(release: &Release) -> Option<&Domain> {
    let sites = || release.routes().filter(|(_, route)| route.redirect.is_none() && !route.domain.is_empty());
    let of_web = sites().find(|(name, route)| is_web(name) || route.service.as_ref().is_some_and(is_web));
    let has_web = release.groups().any(|(name, _)| is_web(name));
    let (_, route) = if has_web { of_web? } else { of_web.or(sites().next())? };
    route.domain.first()
}

/// The route of a group that has only `domain`.
fn plain_route(release: &Release, domain: Vec<Domain>, service: Option<Name>) -> Route {
    let mut route = Route { domain, service, ..Route::default() };
    release.settings.complete_route(&mut route);
    route
}

fn create_route(release: &mut Release, domains: Vec<Domain>) -> Result<(), AppError> {
    let is_alone = release.own_groups().count() == 1;
    let web = release.own_groups().find(|(name, _)| is_alone || is_web(name));
    let web = web.filter(|(name, _)| !release.objects.contains_key(&Ref::new(Kind::Route, name)));
    let Some((name, service)) = web.and_then(|(name, group)| Some((name.clone(), group.service.clone()?))) else {
        return Err(AppError::NoWebGroup(domains[0].clone()));
    };
    let route = plain_route(release, domains, Some(service));
    let released = ReleaseObject { definition: Definition::Route(Box::new(route)), files: None };
    release.objects.insert(Ref::new(Kind::Route, &name), released);
    // The same default as for a `domain` in the spec.
    if let Some(released) = release.objects.get_mut(&Ref::new(Kind::Group, &name))
        && let Definition::Group { spec, .. } = &mut released.definition
        && spec.size == 1
        && spec.placement.per_node.is_none()
        && spec.update.max_surge == Update::default().max_surge
        && can_run_twice(spec)
    {
        spec.update.max_surge = 1;
        spec.update.max_unavailable = 0;
    }
    Ok(())
}
