//! Which objects name which secrets.

use regrow_model::spec::Previews;
use regrow_model::{Definition, Kind, Name, Ref, View};
use regrow_plan::Resolved;
use serde::Serialize;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Keys with maps in which users choose the names, and may choose `secret`.
const FREE_MAPS: [&str; 6] = ["groups", "users", "labels", "headers", "environment", "vars"];

/// For each object of a spec, the secrets and patterns that a caller needs the right to in order to change it: a changed
/// command or address could send them anywhere.
pub fn rights_needed(resolved: &Resolved) -> Vec<(Ref, String)> {
    let mut all: Vec<(Ref, String)> =
        of_settings(resolved).into_iter().map(|(object, name)| (object, name.to_string())).collect();
    for (object, definition) in resolved.definitions() {
        all.extend(definition.secrets().into_iter().map(|name| (object.clone(), name.to_string())));
    }
    for (name, job) in &resolved.spec.jobs {
        let group = job.group.as_ref().and_then(|group| resolved.spec.groups.get(group));
        all.extend(group.into_iter().flat_map(|it| it.secrets()).map(|it| (Ref::new(Kind::Job, name), it.to_string())));
    }
    for (name, deploy) in &resolved.spec.deploy {
        all.extend(deploy.previews.iter().map(|_| (Ref::new(Kind::Deploy, name), Previews::secrets())));
        all.extend(deploy.environment_secrets().map(|secret| (Ref::new(Kind::Deploy, name), secret.to_string())));
        all.extend(deploy.secrets.iter().map(|pattern| (Ref::new(Kind::Deploy, name), pattern.clone())));
    }
    all
}

/// For each secret, the objects that name it.
pub fn users(view: &View) -> BTreeMap<Name, BTreeSet<Ref>> {
    let mut all: BTreeMap<Name, BTreeSet<Ref>> = BTreeMap::new();
    let mut add = |object: Ref, names: Vec<Name>| {
        names.into_iter().for_each(|name| _ = all.entry(name).or_default().insert(object.clone()))
    };
    for object in view.defined() {
        let names = view.definition(&object).iter().flat_map(Definition::secrets).collect();
        add(object, names);
    }
    view.cluster.iter().for_each(|cluster| add(Ref::new(Kind::Cluster, &cluster.name), named_in(&**cluster)));
    view.apps.iter().for_each(|(name, deploy)| add(Ref::new(Kind::Deploy, name), named_in(&*deploy.value)));
    all
}

/// The group, secret and version of what instances run with, or would be rolled back to.
pub(super) fn running(view: &View) -> impl Iterator<Item = (&Name, &Name, u64)> {
    let good = view.group_status.iter().flat_map(|(group, status)| {
        status.value.good.iter().flat_map(|good| &good.group.secrets).map(move |(name, number)| (group, name, *number))
    });
    good.chain(view.assignments.iter().flat_map(|(id, assignment)| {
        assignment.value.workload.secrets().values().map(|used| (&id.group, &used.secret.name, used.secret.number))
    }))
}

/// The secrets of a spec's deploys, logins, notifications and other settings.
pub(super) fn of_settings(resolved: &Resolved) -> Vec<(Ref, Name)> {
    let mut rest = resolved.spec.clone();
    let deploys =
        std::mem::take(&mut rest.deploy).into_iter().map(|(name, it)| (Ref::new(Kind::Deploy, &name), named_in(&it)));
    (rest.services, rest.groups, rest.templates, rest.jobs, rest.schedules) = Default::default();
    (rest.machine_groups, rest.routes) = Default::default();
    let all = deploys.chain([(Ref::new(Kind::Cluster, &rest.cluster), named_in(&rest))]);
    all.flat_map(|(object, names)| names.into_iter().map(move |name| (object.clone(), name))).collect()
}

/// Each `{secret: NAME}` in settings. It is found by its shape, so that a new setting cannot be forgotten.
pub(super) fn named_in(settings: &impl Serialize) -> Vec<Name> {
    let (mut names, mut next) = (Vec::new(), Vec::from_iter(serde_json::to_value(settings)));
    while let Some(value) = next.pop() {
        match value {
            Value::Object(map) => {
                names.extend(map.get("secret").and_then(|name| Name::new(name.as_str()?).ok()));
                let is_text =
                    |(key, value): &(String, Value)| FREE_MAPS.contains(&key.as_str()) && value["secret"].is_string();
                next.extend(map.into_iter().filter(|entry| !is_text(entry)).map(|(_, value)| value));
            }
            Value::Array(items) => next.extend(items),
            _ => {}
        }
    }
    names
}
