//! Finds what a copy would share with its app, and a new name does not separate.

use crate::decide::error::Overlap;
use regrow_model::app::{CopyFiles, Tree, TreeEntry, join};
use regrow_model::spec::{Group, Secret, Spec};
use regrow_model::{Kind, Ref};
use std::collections::BTreeMap;

/// Errors: the first thing that both would use.
pub(super) fn check(original: &Spec, copy: &Spec) -> Result<(), Overlap> {
    if let Some(name) = copy.machine_groups.keys().next() {
        return Err(Overlap::Machines(name.clone()));
    }
    let taken = resources(original);
    if let Some((resource, object)) = resources(copy).into_iter().find(|(resource, _)| taken.contains_key(resource)) {
        return Err(Overlap::Resource { object, resource });
    }
    let ports: BTreeMap<u16, _> =
        original.groups.iter().filter_map(|(name, group)| Some((group.node_ports().fixed()?, name))).collect();
    for (name, group) in &copy.groups {
        let is_inherited = |(variable, _): &(&String, &String)| {
            original
                .groups
                .get(name)
                .is_some_and(|own| own.environment.get(*variable) == group.environment.get(*variable))
        };
        for (variable, text) in group.text_variables().filter(is_inherited) {
            // Containers in a network reach each other by name, and the copy has its own network.
            let is_by_name = !group.networks.is_empty() && !group.is_on_host_network();
            if let Some(server) = named_ports(text).find_map(|port| ports.get(&port)).filter(|_| !is_by_name) {
                return Err(Overlap::Address {
                    variable: variable.clone(),
                    group: name.clone(),
                    server: (*server).clone(),
                });
            }
        }
    }
    Ok(())
}

/// Refuses a shipped file that a container would get as one of Compose's `secrets`, or that the copy does not get.
pub(super) fn check_secret_mounts(copy: &Spec, tree: &Tree, files: &CopyFiles) -> Result<(), Overlap> {
    for (name, group) in &copy.groups {
        for volume in group.volumes.iter().filter(|volume| volume.source.starts_with('.')) {
            let Some(path) = join("", &volume.source) else { continue };
            let is_plain = matches!(tree.entries.get(&path), Some(TreeEntry::File { .. }));
            let is_secret = is_plain && volume.target.starts_with("/run/secrets/") && !files.may_have(&path);
            if is_secret || volume.read_only && files.withholds(&path) && !tree.entries.contains_key(&path) {
                return Err(Overlap::SecretFile { group: name.clone(), path });
            }
        }
    }
    Ok(())
}

/// The ports, paths and secrets outside the deploy that a spec uses, each with one of its users.
fn resources(spec: &Spec) -> BTreeMap<String, Ref> {
    let mut all = BTreeMap::new();
    let mut add =
        |kind, name, found: Vec<String>| all.extend(found.into_iter().map(|resource| (resource, Ref::new(kind, name))));
    for (name, group) in &spec.groups {
        add(Kind::Group, name, of_group(group));
    }
    for (name, route) in &spec.routes {
        add(Kind::Route, name, route.port.map(port).into_iter().collect());
    }
    for (name, template) in &spec.templates {
        let written = template.destination.iter().chain(template.files.iter().map(|file| &file.destination));
        add(Kind::Template, name, written.filter_map(|destination| path(destination)).collect());
    }
    for (name, job) in &spec.jobs {
        add(Kind::Job, name, job.secrets.values().filter_map(secret).collect());
    }
    all
}

fn of_group(group: &Group) -> Vec<String> {
    let ports = group.node_ports().fixed().into_iter().chain(group.extra_ports.iter().map(|extra| extra.host));
    let outside = group.directory.as_deref().filter(|directory| directory.starts_with('/'));
    let data = group.data.iter().map(|data| match outside {
        Some(directory) if !data.starts_with('/') => format!("{directory}/{data}"),
        Some(_) | None => data.clone(),
    });
    let mounted = group.volumes.iter().filter(|volume| !volume.read_only).map(|volume| volume.source.clone());
    ports.map(port).chain(data.chain(mounted).filter_map(|written| path(&written))).collect()
}

fn port(number: u16) -> String {
    format!("the port {number}")
}

fn path(path: &str) -> Option<String> {
    let has_own_name = path.contains("${GROUP}") || path.contains("${INSTANCE}");
    (path.starts_with('/') && !has_own_name).then(|| format!("the path {}", path.trim_end_matches('/')))
}

fn secret(Secret { secret: _, file, env, key }: &Secret) -> Option<String> {
    let place = file.as_ref().filter(|file| file.starts_with('/')).or(env.as_ref()).or(key.as_ref());
    place.map(|place| format!("the secret in {place}"))
}

/// 5432 for `postgres://10.0.0.1:5432/shop`, `port=5432` and `5432`.
fn named_ports(text: &str) -> impl Iterator<Item = u16> {
    text.split([':', '=']).filter_map(|part| part.split(['/', '?', ',', ' ']).next()?.parse().ok())
}
