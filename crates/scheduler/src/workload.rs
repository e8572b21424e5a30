//! What runs in a slot: everything looked up, nothing left to decide.

use super::substitute::{substitute, variables};
use crate::lifecycle::target::Target;
use crate::network::Addresses;
use regrow_model::app::App;
use regrow_model::container::{Container, Mount, Publish};
use regrow_model::data::DataLocation;
use regrow_model::process::{Process, UNPRIVILEGED_USER};
use regrow_model::sandbox::Sandbox;
use regrow_model::secret::{Placeholder, SecretVariable, SecretVersion};
use regrow_model::spec::{LinkVariable, Provider, Volume};
use regrow_model::{InstanceId, Kind, Name, Ref, View, Workload, desired};
use regrow_render::absolute;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// A lower port needs a capability.
const UNPRIVILEGED_PORT_MIN: u16 = 1024;

/// A place for one instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Placement {
    pub(crate) node: Name,
    pub(crate) address: String,
    pub(crate) port: u16,
}

/// The workload of a slot at a place.
pub(crate) fn workload(view: &View, target: &Target<'_>, id: &InstanceId, place: &Placement) -> Workload {
    let mut workload = of_group(view, &target.group, id, place);
    if let Workload::Docker(container) = &mut workload {
        container.refuses_unnamed_volumes = must_name_volumes(view, &id.group, &target.group);
    }
    workload
}

/// A group that has run must be able to start again anywhere. The files of a preview or of a single run are not kept.
fn must_name_volumes(view: &View, name: &Name, group: &desired::Group) -> bool {
    let has_run = view.group_status.get(name).is_some_and(|status| status.good.is_some());
    let is_of_preview =
        App::owning(view, &Ref::new(Kind::Group, name)).is_some_and(|app| app.wanted.preview_of.is_some());
    !has_run && !is_of_preview && !group.spec.once
}

/// The places where a slot of a group keeps data.
pub fn data_locations(view: &View, group: &desired::Group, id: &InstanceId) -> Vec<DataLocation> {
    if !group.spec.has_data() {
        return Vec::new();
    }
    in_slot(view, group, id).data_locations()
}

/// Whether a slot of a group keeps the data at a location: it names or mounts the location, or a folder above it.
pub(crate) fn reaches(view: &View, group: &desired::Group, id: &InstanceId, location: &str) -> bool {
    let contains = |source: &String| Path::new(location).starts_with(source);
    match in_slot(view, group, id) {
        Workload::Process(process) => process.data.iter().any(contains),
        Workload::Docker(container) => container.mounts.iter().any(|mount| !mount.read_only && contains(&mount.source)),
    }
}

/// The paths at which the container of a slot sees a location. A process has none.
pub(crate) fn paths_in_container(
    view: &View,
    group: &desired::Group,
    id: &InstanceId,
    location: &str,
) -> BTreeSet<PathBuf> {
    let Workload::Docker(container) = in_slot(view, group, id) else { return BTreeSet::new() };
    let inside = |mount: &Mount| {
        let rest = Path::new(location).strip_prefix(&mount.source).ok()?;
        Some(Path::new(&mount.target).components().chain(rest.components()).collect())
    };
    container.mounts.iter().filter_map(inside).collect()
}

/// The workload at the slot's present place. The paths of its data do not depend on the node's name.
fn in_slot(view: &View, group: &desired::Group, id: &InstanceId) -> Workload {
    let place = match view.assignments.get(id) {
        Some(slot) => Placement { node: slot.node.clone(), address: slot.address.clone(), port: slot.port },
        None => Placement { node: id.group.clone(), address: String::new(), port: group.spec.node_ports().first },
    };
    of_group(view, group, id, &place)
}

fn of_group(view: &View, group: &desired::Group, id: &InstanceId, place: &Placement) -> Workload {
    let addresses = Addresses::on(view, &place.node);
    match group.spec.provider {
        Provider::Process => Workload::Process(process(group, id, place, addresses)),
        Provider::Docker => Workload::Docker(Box::new(container(group, id, place, addresses))),
    }
}

fn process(group: &desired::Group, id: &InstanceId, place: &Placement, addresses: Addresses<'_>) -> Process {
    let spec = &group.spec;
    let given = given(id, place.port, &place.address);
    let mut environment = variables(group, |name| given.get(name).cloned().or_else(|| address(addresses, name)));
    environment.extend(given.into_iter().map(|(name, value)| (name.to_owned(), value)));
    let lookup = |name: &str| environment.get(name).cloned().or_else(|| address(addresses, name));
    let command = spec.command.iter().map(|word| substitute(word, lookup)).collect();
    let data: Vec<String> = spec.data.iter().map(|folder| substitute(folder, lookup)).collect();
    environment.insert("REGROW_NODE".to_owned(), place.node.to_string());
    let directory = match &spec.directory {
        Some(directory) => Path::new(&group.root).join(directory).to_string_lossy().into_owned(),
        None => group.root.clone(),
    };
    let data: Vec<String> =
        data.iter().map(|folder| Path::new(&directory).join(folder).to_string_lossy().into_owned()).collect();
    let sandbox = sandbox(group).map(|of_app| Sandbox { user: spec.user.clone(), paths: data.clone(), ..of_app });
    let is_unprivileged = sandbox.is_some() || spec.user.as_deref() == Some(UNPRIVILEGED_USER);
    Process {
        data,
        binds_low_ports: is_unprivileged && place.port < UNPRIVILEGED_PORT_MIN,
        sandbox: sandbox.map(Box::new),
        command,
        directory,
        environment,
        secrets: secrets(group),
        user: spec.user.clone(),
        connectivity: addresses.connectivity(&id.group, spec),
        limits: spec.limits.clone(),
        logs: (&spec.logs).into(),
    }
}

fn container(group: &desired::Group, id: &InstanceId, place: &Placement, addresses: Addresses<'_>) -> Container {
    let spec = &group.spec;
    let udp = spec.first_udp_port().map(|port| port.inside);
    let publish = spec.port.fixed().or(udp).filter(|_| !spec.is_on_host_network()).map(|inside| Publish {
        inside,
        address: spec.host_address.map_or_else(|| place.address.clone(), |address| address.to_string()),
        port: place.port,
        udp: udp.is_some(),
        extra: spec.extra_ports[usize::from(udp.is_some())..].to_vec(),
    });
    let mut given = match &publish {
        // Inside there is no other address that stays the same.
        Some(publish) => given(id, publish.inside, "0.0.0.0"),
        None => given(id, place.port, &place.address),
    };
    let own = |value: &String| substitute(value, |name| given.get(name).cloned());
    let mut environment = variables(group, |name| given.get(name).cloned().or_else(|| address(addresses, name)));
    let lookup = |name: &str| environment.get(name).or(given.get(name)).cloned().or_else(|| address(addresses, name));
    let words = |words: &[String]| words.iter().map(|word| substitute(word, lookup)).collect();
    let (entrypoint, command) = (words(&spec.entrypoint), words(&spec.command));
    let mount = |volume: &Volume| {
        let source = own(&volume.source);
        Mount {
            source: if volume.is_path() { absolute(&group.root, &source) } else { source },
            target: volume.target.clone(),
            read_only: volume.read_only,
            is_data: volume.is_data(),
        }
    };
    let mounts = spec.volumes.iter().map(mount).collect();
    environment.insert("REGROW_NODE".to_owned(), place.node.to_string());
    // Many programs read `PORT`: it must not move them to a port that nobody uses.
    match given.remove("PORT").filter(|_| publish.is_some() && udp.is_none() || spec.is_on_host_network()) {
        Some(port) => drop(environment.entry("PORT".to_owned()).or_insert(port)),
        None => drop(given.remove("ADDRESS")),
    }
    given.retain(|name, _| !environment.contains_key(*name) && !spec.environment.contains_key(*name));
    Container {
        image: group.image().unwrap_or_default().to_owned(),
        image_name: spec.image.clone().unwrap_or_default(),
        entrypoint,
        command,
        directory: spec.directory.clone(),
        environment,
        secrets: secrets(group),
        user: spec.user.clone(),
        default_environment: given.into_iter().map(|(name, value)| (name.to_owned(), value)).collect(),
        init: spec.init,
        tty: spec.tty,
        publish,
        mounts,
        refuses_unnamed_volumes: false,
        networks: spec.joined_networks(),
        aliases: spec.aliases.clone(),
        labels: spec.labels.clone(),
        sandbox: sandbox(group).map(Box::new),
        settings: spec.container_settings(),
        connectivity: addresses.connectivity(&id.group, spec),
        limits: spec.limits.clone(),
        logs: (&spec.logs).into(),
    }
}

fn sandbox(group: &desired::Group) -> Option<Sandbox> {
    group.spec.app_sandbox.as_ref().map(|app| Sandbox::new(app, &group.root))
}

fn address(addresses: Addresses<'_>, variable: &str) -> Option<String> {
    addresses.value(&LinkVariable::named(variable)?)
}

fn secrets(group: &desired::Group) -> BTreeMap<String, SecretVariable> {
    let variables = group.spec.secret_variables().map(|(name, it)| {
        (
            name.clone(),
            SecretVariable {
                secret: SecretVersion::pinned(&it.secret, &group.secrets),
                file: it.as_file,
                inline: None,
            },
        )
    });
    let inline = group.spec.inline_secrets().map(|(name, encoding)| {
        let placeholder = Placeholder { secret: SecretVersion::pinned(&name, &group.secrets), encoding };
        (placeholder.to_string(), SecretVariable { secret: placeholder.secret, file: false, inline: Some(encoding) })
    });
    variables.chain(inline).collect()
}

/// What Regrow puts into the environment, and into `${…}`.
fn given(id: &InstanceId, port: u16, address: &str) -> BTreeMap<&'static str, String> {
    BTreeMap::from([
        ("PORT", port.to_string()),
        ("ADDRESS", address.to_owned()),
        ("INSTANCE", id.to_string()),
        ("GROUP", id.group.to_string()),
        ("SLOT", id.slot.to_string()),
    ])
}
