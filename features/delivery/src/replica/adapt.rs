//! Adapts a spec for a replica.

use regrow_model::spec::{Group, Https, Provider, Route, Spec, command::expand};
use regrow_model::{Kind, Name};
use std::path::{Path, PathBuf};

/// Makes a spec fit one node, and removes what acts by itself or talks to the outside.
///
/// `scale`: the share of each group's size, above 0. A group keeps at least one instance.
pub fn adapt(spec: &mut Spec, name: &Name, scale: f64) {
    // Every other section is left out, so that a replica touches nothing outside itself.
    let Spec {
        services,
        groups,
        machine_groups: machines,
        templates,
        jobs,
        governor,
        scripts,
        builds,
        tools,
        replica,
        routes,
        proxy,
        ..
    } = spec.clone();
    *spec = Spec { services, groups, templates, jobs, governor, scripts, builds, tools, replica, ..Spec::empty(name) };
    // A replica must not order certificates for the real domains.
    spec.routes = routes
        .into_iter()
        .map(|(name, it)| (name, Route { https: Https::Off, certificate: None, hsts: None, ..it }))
        .collect();
    (spec.proxy.http, spec.proxy.https) = (proxy.http, proxy.https);
    let Spec { groups, templates, jobs, .. } = spec;
    jobs.values_mut().for_each(|job| job.labels.clear());
    for group in groups.values_mut() {
        let most = if group.node_ports().fixed().is_some() { 1 } else { u32::MAX };
        group.size = scaled(group.size, scale).min(most);
        group.placement.per_node = group.placement.per_node.map(|count| scaled(count, scale).min(most));
        (group.placement.nodes, group.placement.spread, group.min_healthy, group.host_address) = Default::default();
        group.registry = None;
        group.after.retain(|other| other.kind != Kind::Group || !machines.contains_key(&other.name));
        if group.provider == Provider::Process {
            // Their control groups would be among those of the real cluster.
            (group.limits.cpu, group.limits.memory_mib) = (None, None);
            if !super::is_root() {
                // The replica of a user who is not root has no other user.
                group.user = Some("root".to_owned());
            }
        }
    }
    for least in templates.values_mut().flat_map(|template| template.guard.min.values_mut()) {
        *least = (*least).min(1);
    }
}

fn scaled(size: u32, scale: f64) -> u32 {
    // In floating point, 100 × 0.07 is slightly more than 7.
    ((f64::from(size) * scale - 1e-9).ceil() as u32).max(size.min(1))
}

/// The images of its containers.
pub(super) fn images(spec: &Spec) -> impl Iterator<Item = &str> {
    let mut images = Vec::new();
    for group in spec.groups.values() {
        match group.provider {
            Provider::Process => {}
            Provider::Docker => images.extend(group.image.as_deref()),
        }
    }
    images.into_iter()
}

/// The folders in which instances keep data, but none that holds the spec itself.
pub(super) fn data_folders(spec: &Spec, root: &Path) -> impl Iterator<Item = PathBuf> {
    let slots = |(name, group)| (0..count(group)).flat_map(move |slot| of_instance(name, group, slot));
    let all = spec.groups.iter().flat_map(slots).filter_map(|path| root.join(path).canonicalize().ok());
    all.filter(|path| !root.starts_with(path)).collect::<std::collections::BTreeSet<_>>().into_iter()
}

fn count(group: &Group) -> u32 {
    group.placement.per_node.unwrap_or(group.size) + group.update.max_surge
}

fn of_instance(name: &Name, group: &Group, slot: u32) -> Vec<PathBuf> {
    let (instance, slot) = (format!("{name}-{slot}"), slot.to_string());
    let lookup = |variable: &str| match (variable, group.environment.get(variable)) {
        ("GROUP", _) => Some(name.as_str()),
        ("INSTANCE", _) => Some(&*instance),
        ("SLOT", _) => Some(&*slot),
        (_, Some(regrow_model::spec::EnvironmentValue::Text(text))) => Some(&**text),
        _ => None,
    };
    let volumes = group.volumes.iter().filter(|volume| volume.is_path() && volume.is_data());
    let directory = Path::new(group.directory.as_deref().unwrap_or("."));
    let data = group.data.iter().filter_map(|path| expand(path, lookup).ok()).map(|path| directory.join(path));
    data.chain(volumes.filter_map(|volume| expand(&volume.source, lookup).ok()).map(PathBuf::from)).collect()
}
