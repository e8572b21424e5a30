//! The names, paths and domains that are an app's own.
//!
//! An app keeps the names and the domains of its current release, so a new neighbour locks no deployer out.

use crate::deploy::Deploy;
use regrow_model::app::{BuiltImage, Release};
use regrow_model::image::ImageName;
use regrow_model::spec::{Group, Route, RouteMatch};
use regrow_model::{Domain, Kind, Name, Ref};
use regrow_scheduler::data;
use std::collections::BTreeSet;
use std::path::{Component, Path};

/// The variables whose values have no slash and no dot.
const PLAIN_VARIABLES: [&str; 4] = ["${SLOT}", "${INSTANCE}", "${GROUP}", "${PORT}"];

pub(super) struct AppBoundary<'a> {
    app: Deploy<'a>,
    release: &'a Release,
    /// The start of the app's names.
    prefix: &'a str,
    /// Also the removed apps that have left data.
    other_apps: BTreeSet<&'a str>,
    other_domains: BTreeSet<&'a Domain>,
    other_docker_names: BTreeSet<&'a str>,
    current_docker_names: BTreeSet<&'a str>,
    current_claims: BTreeSet<RouteMatch>,
    shared_objects: BTreeSet<Ref>,
}

impl<'a> AppBoundary<'a> {
    pub(super) fn of(app: Deploy<'a>, release: &'a Release) -> AppBoundary<'a> {
        let view = app.view;
        let apps = view.apps.keys().chain(data::removed_apps(view).map(|removed| &removed.name));
        let routes = view.routes.iter().filter(|(name, _)| !app.owns(&Ref::new(Kind::Route, name)));
        let groups = view.groups.iter().filter(|(name, _)| !app.owns(&Ref::new(Kind::Group, name)));
        AppBoundary {
            app,
            release,
            shared_objects: app.shared_objects(),
            prefix: app.name.as_str(),
            other_apps: apps.filter(|name| *name != app.name).map(Name::as_str).collect(),
            other_domains: routes.flat_map(|(_, route)| &route.spec.domain).collect(),
            other_docker_names: groups.flat_map(|(_, group)| docker_names(&group.spec)).collect(),
            current_docker_names: app.current().groups().flat_map(|(_, group)| docker_names(group)).collect(),
            current_claims: app.current().routes().flat_map(|(_, route)| route.claims()).collect(),
        }
    }

    pub(super) fn has_object(&self, object: &Ref) -> bool {
        self.release.get(object).is_some()
    }

    pub(super) fn may_call(&self, object: &Ref) -> bool {
        self.has_object(object) || self.shared_objects.contains(object)
    }

    /// A group gets the logs and the data records that an earlier group of its name has left.
    pub(super) fn may_define(&self, object: &Ref) -> bool {
        self.app.current().get(object).is_some() || self.has_name(object.name.as_str())
    }

    /// The app with the longest name wins: `shop-api-web` is of `shop-api`, and not of `shop`.
    pub(super) fn has_name(&self, name: &str) -> bool {
        let mut longer = self.other_apps.iter().filter(|other| other.len() >= self.prefix.len());
        begins_with(name, self.prefix) && !longer.any(|other| begins_with(name, other))
    }

    /// Docker gives an existing volume or network to each container that names it. So a name that two apps could have
    /// derived is of neither.
    pub(super) fn has_docker_name(&self, name: &str) -> bool {
        let is_contested = self.other_apps.iter().any(|other| begins_with(name, other) || can_become(name, other))
            || self.other_docker_names.iter().any(|other| can_become(name, other) || can_become(other, name));
        self.current_docker_names.contains(name) || begins_with(name, self.prefix) && !is_contested
    }

    /// Docker also finds an image by the first digits of its id.
    pub(super) fn may_run(&self, image: &str) -> bool {
        let is_id = image.trim_start_matches("sha256:").bytes().all(|byte| byte.is_ascii_hexdigit());
        match ImageName::of(image).path.strip_prefix(BuiltImage::REPOSITORY_PREFIX) {
            Some(builder) => self.has_name(builder),
            None => !is_id,
        }
    }

    /// Whether only another app has the login for an image. A node that has pulled it asks for no login again.
    pub(super) fn is_private_to_others(&self, image: &str) -> bool {
        let wanted = ImageName::of(image);
        let is_same =
            |group: &Group| group.image.as_ref().is_some_and(|it| ImageName::of(it).has_repository_of(&wanted));
        let mut others = self.app.view.groups.iter().filter(|(name, _)| !self.app.owns(&Ref::new(Kind::Group, name)));
        let is_running = self.app.current().groups().any(|(_, group)| is_same(group));
        !is_running && others.any(|(_, group)| group.spec.registry.is_some() && is_same(&group.spec))
    }

    /// Whether a path of the node is in the app's `shared` folder.
    pub(super) fn has_path(&self, path: &str) -> bool {
        let Some(inside) = path.strip_prefix(&self.app.wanted.shared("")) else { return false };
        let filled = PLAIN_VARIABLES.iter().fold(inside.to_owned(), |text, variable| text.replace(variable, "0"));
        !filled.contains('$') && Path::new(&filled).components().all(|part| matches!(part, Component::Normal(_)))
    }

    pub(super) fn may_serve(&self, route: &Route) -> bool {
        route.claims().filter(|claim| !self.current_claims.contains(claim)).all(|claim| match claim {
            RouteMatch::Path(domain, _) => self.is_free(&domain),
            RouteMatch::Port(_) => true,
        })
    }

    fn is_free(&self, domain: &Domain) -> bool {
        let wanted = self.app.wanted;
        // The administrator has chosen the zone of previews, which may have a wildcard.
        if wanted.preview_of.is_some() && wanted.domain().contains(domain) {
            return !self.other_domains.contains(domain);
        }
        let is_one_host = !domain.is_wildcard() && domain.can_have_certificate();
        is_one_host && !self.other_domains.iter().any(|other| domain.is_covered_by(other.as_str()))
    }
}

fn docker_names(group: &Group) -> impl Iterator<Item = &str> {
    let volumes = group.volumes.iter().filter(|volume| !volume.is_path()).map(|volume| &volume.source);
    volumes.chain(&group.networks).map(String::as_str)
}

fn begins_with(name: &str, app: &str) -> bool {
    name.strip_prefix(app).is_some_and(|rest| rest.is_empty() || rest.starts_with(['-', '_']))
}

/// Whether a name, with any values for its variables, can be the `other`.
fn can_become(name: &str, other: &str) -> bool {
    name.split_once('$').map_or(name == other, |(start, _)| other.starts_with(start))
}
