//! Puts an app's variables into its groups and jobs. A variable that the spec sets comes first.

use super::domains::is_web;
use regrow_model::app::{BuiltImage, Release, Variables};
use regrow_model::spec::{Group, Job, Provider, Route};
use regrow_model::{Definition, Kind, Name, Ref};
use std::collections::BTreeSet;

/// Adds variables to an object, and returns those that its spec does not override.
pub fn give(definition: &mut Definition, variables: &Variables) -> Variables {
    let mut given = variables.clone();
    match definition {
        Definition::Group { spec, .. } => {
            given.retain(|name, _| !spec.environment.contains_key(name));
            spec.environment.extend(given.clone());
        }
        Definition::Job { spec, .. } => {
            given.retain(|name, _| !spec.environment.contains_key(name));
            spec.add_variables(&given);
        }
        Definition::Service(_)
        | Definition::Machines { .. }
        | Definition::Template { .. }
        | Definition::Schedule(_)
        | Definition::Route(_) => {}
    }
    given
}

/// The groups that a changed variable does not restart: servers with data that only the app's other groups call. One
/// instance cannot restart without failed requests.
pub fn databases(release: &Release) -> BTreeSet<Name> {
    let mut all = databases_among(&Vec::from_iter(release.own_groups()), release.routes());
    all.extend(release.groups().filter(|(_, group)| group.is_managed()).map(|(name, _)| name.clone()));
    all
}

/// The databases among all groups of an app with these routes.
pub fn databases_among<'a>(
    groups: &[(&Name, &Group)],
    routes: impl Iterator<Item = (&'a Name, &'a Route)>,
) -> BTreeSet<Name> {
    let web_routes = routes.filter(|(_, route)| route.port.is_none());
    let public: BTreeSet<&Name> = web_routes.flat_map(|(_, route)| &route.service).collect();
    let is_database = |(name, group): &(&Name, &Group)| {
        let has_own_image = group.watch.iter().flatten().any(|path| BuiltImage::is_file(path));
        let is_server = match group.provider {
            Provider::Process => group.service.is_some() || group.port.fixed().is_some(),
            Provider::Docker => !has_own_image,
        };
        let is_public = is_web(name) || group.service.as_ref().is_some_and(|service| public.contains(service));
        group.has_data() && is_server && !is_public
    };
    let found: BTreeSet<Name> = groups.iter().copied().filter(is_database).map(|(name, _)| name.clone()).collect();
    if found.len() < groups.len() { found } else { BTreeSet::new() }
}

/// The names of the variables that are set, changed or removed.
pub fn changed(old: &Variables, new: &Variables) -> BTreeSet<String> {
    old.keys().chain(new.keys()).filter(|name| old.get(*name) != new.get(*name)).cloned().collect()
}

/// Replaces the variables of all objects but the `spared` groups.
pub(super) fn replace(release: &mut Release, old: &Variables, new: &Variables, spared: &BTreeSet<Name>) {
    for (object, released) in release.objects.iter_mut().chain(&mut release.commands) {
        let mut given = release.other_variables.remove(object).unwrap_or_else(|| old.clone());
        let is_spared = object.kind == Kind::Group && spared.contains(&object.name);
        if !is_spared {
            take(&mut released.definition, &given);
            given = give(&mut released.definition, new);
        }
        if given != *new {
            release.other_variables.insert(object.clone(), given);
        }
    }
}

/// Whether an object has the app's value of one of the app's variables.
pub(super) fn reaches(release: &Release, object: &Ref, variable: &str) -> bool {
    let of_app = release.settings.variables.as_ref().and_then(|variables| variables.get(variable));
    release.other_variables.get(object).is_none_or(|given| given.get(variable) == of_app)
}

/// The opposite of [`give`]. Values are compared, because a release does not always say which variables its spec sets.
fn take(definition: &mut Definition, given: &Variables) {
    if let Definition::Group { spec, .. } = definition {
        spec.environment.retain(|name, value| given.get(name) != Some(value));
    }
    if let Definition::Job { spec, .. } = definition {
        let mut only_given = Job::clone(spec);
        only_given.environment.clear();
        only_given.add_variables(given);
        spec.environment.retain(|name, text| only_given.environment.get(name) != Some(text));
    }
}
