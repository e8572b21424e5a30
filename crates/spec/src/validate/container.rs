//! Rules of groups with `provider: docker`, and of keys that only these have.

use super::super::diagnostic::Wrongs;
use super::super::tree::At;
use super::Written;
use super::group::placeholders;
use regrow_model::image::ImageName;
use regrow_model::spec::quoted::quoted;
use regrow_model::spec::{Check, CheckKind, Group, Ports, Provider, Spec};

/// Keys that say nothing of a process.
const KEYS: [&str; 22] = [
    "image",
    "build",
    "pull",
    "registry",
    "entrypoint",
    "host_port",
    "host_address",
    "extra_ports",
    "init",
    "tty",
    "volumes",
    "networks",
    "aliases",
    "labels",
    "shm_size",
    "tmpfs",
    "read_only",
    "cap_add",
    "cap_drop",
    "devices",
    "sysctls",
    "extra_hosts",
];

/// Of a group of processes: none of the keys that only containers have.
pub(super) fn none(at: &At<'_>, wrong: &mut Wrongs) {
    for key in KEYS.into_iter().filter(|key| at.get(key).is_written()) {
        wrong.key(&at.get(key), format!("`{key}` is for containers"), "add `provider: docker` to the group");
    }
}

/// Of a group of containers.
pub(super) fn group(group: &Group, at: &At<'_>, wrong: &mut Wrongs) {
    match &group.image {
        None => {
            let message = format!("`image` is missing in `{}`: `provider: docker` needs one", at.path);
            wrong.key(at, message, "for example `image: nginx:1.27`");
        }
        Some(_) if group.has_own_image() => {}
        Some(image) => {
            if let Err(why) = ImageName::of(image).check() {
                let message = format!("{} is not the name of an image: {why}", quoted(image));
                wrong.value(&at.get("image"), message, "for example `nginx:1.27` or `registry.example/shop/web:1.4`");
            }
        }
    }
    ports(group, at, wrong);
    networks(group, at, wrong);
    volumes(group, at, wrong);
    super::container_settings::check(group, at, wrong);
    for (index, word) in group.entrypoint.iter().enumerate() {
        placeholders(word, Some(&group.environment), &at.get("entrypoint").index(index), wrong);
    }
    if group.directory.as_ref().is_some_and(|directory| !directory.starts_with('/')) {
        let message = "`directory` is a path inside the container, and must begin with `/`";
        wrong.value(&at.get("directory"), message, "leave it out for the image's own");
    }
    if group.user.as_ref().is_some_and(|user| user.is_empty() || user.contains(char::is_whitespace)) {
        wrong.value(&at.get("user"), "`user` is not a user", "for example `user: www-data` or `user: \"1000:1000\"`");
    }
    for (name, at) in at.get("labels").entries().into_iter().filter(|(name, _)| name.starts_with("regrow.")) {
        wrong.key(&at, format!("the label {} is set by Regrow", quoted(name)), "give yours another name");
    }
    if let Some(registry) = &group.registry {
        let at = at.get("registry");
        if registry.user.trim().is_empty() {
            wrong.value(&at.get("user"), "the user's name is empty", "name the one that `docker login` asks for");
        }
        super::job::secret(&registry.password, &at.get("password"), wrong);
    }
}

/// Checks that look inside a container are of no use for a process; others need a port.
pub(super) fn checks(spec: &Spec, written: &Written<'_>, wrong: &mut Wrongs) {
    for (name, group) in spec.groups.iter().filter(|(_, group)| group.provider == Provider::Docker) {
        let Some(service) = group.service.as_ref().and_then(|service| spec.services.get(service)) else { continue };
        let needs_no_port = |check: &Check| match check.kind() {
            CheckKind::Exec(_) | CheckKind::Health | CheckKind::Process | CheckKind::Clock(_) => true,
            CheckKind::Http(_) | CheckKind::Tcp | CheckKind::Script(_) | CheckKind::Protocol(_) => false,
        };
        let needs_none = !service.checks.is_empty() && service.all_checks().all(needs_no_port);
        let at = written.groups.get(name.as_str());
        let at = at.filter(|at| !at.get("port").is_written() && !group.is_on_host_network() && !needs_none);
        if let Some(at) = at {
            let message = "`service` needs `port`, the port that the program listens on inside the container";
            wrong.key(&at.get("service"), message, "for example `port: 8080`");
        }
    }
    for (name, group) in spec.groups.iter().filter(|(_, group)| group.provider == Provider::Process) {
        let Some(service) = &group.service else { continue };
        let checks = spec.services.get(service).map_or(&[][..], |service| &service.checks);
        for (index, check) in checks.iter().enumerate() {
            let key = check.kind().key();
            let is_inside = matches!(check.kind(), CheckKind::Exec(_) | CheckKind::Health);
            if let Some(at) = written.services.get(service.as_str()).filter(|_| is_inside) {
                let message = format!("`{key}` checks a container, and group `{name}` runs processes");
                let help = "write a `script`, or add `provider: docker` to the group";
                wrong.value(&at.get("checks").index(index).get(key), message, help);
            }
        }
    }
}

/// The key that says which ports of the node a group uses, and these ports.
pub(super) fn node_ports(group: &Group) -> (&'static str, Ports) {
    let key = match group.provider {
        Provider::Process => "port",
        Provider::Docker if group.first_udp_port().is_some() => "extra_ports",
        Provider::Docker => "host_port",
    };
    (key, group.node_ports())
}

fn ports(group: &Group, at: &At<'_>, wrong: &mut Wrongs) {
    let is_on_host = group.is_on_host_network();
    let port = at.get("port");
    if port.is_written() && is_on_host {
        let message = "on the host's network there is no port inside";
        wrong.value(&port, message, "write `host_port`, and let the program listen on `${PORT}`");
    } else if port.is_written() && group.port.fixed().is_none() {
        let message = format!("`port` is the port inside the container, and {} is a range", group.port);
        wrong.value(&port, message, "write the node's ports as `host_port: 21000-21999`");
    } else if !port.is_written() && !is_on_host {
        let keys = ["host_port"].into_iter().chain(group.extra_ports.is_empty().then_some("host_address"));
        for key in keys.filter(|key| at.get(key).is_written()) {
            let message = format!("`{key}` needs `port`, the port that the program listens on inside the container");
            wrong.key(&at.get(key), message, "for example `port: 8080`");
        }
    }
    let is_only_udp = !port.is_written() && group.extra_ports.iter().all(|port| port.udp);
    if !group.extra_ports.is_empty() && (is_on_host || !is_only_udp && group.host_port.and_then(Ports::fixed).is_none())
    {
        let message = "`extra_ports` needs `port` and a fixed `host_port`";
        wrong.key(&at.get("extra_ports"), message, "write the first port as `port: 80` and `host_port: 80`");
    }
}

fn networks(group: &Group, at: &At<'_>, wrong: &mut Wrongs) {
    if group.is_on_host_network() && group.networks.len() > 1 {
        wrong.value(&at.get("networks"), "`host` excludes other networks", "leave out one or the other");
    }
    if !group.aliases.is_empty() && (group.networks.is_empty() || group.is_on_host_network()) {
        wrong.key(&at.get("aliases"), "`aliases` are names in a Docker network", "add one, as `networks: [shop]`");
    }
    for (index, network) in group.networks.iter().enumerate() {
        // Source: moby `daemon/network`, restricted names.
        let is_name = network.starts_with(|c: char| c.is_ascii_alphanumeric())
            && network.bytes().all(|b| b.is_ascii_alphanumeric() || b"_.-".contains(&b));
        if !is_name || ["none", "bridge", "default"].contains(&network.as_str()) {
            let help =
                "names have letters, digits, `_`, `.` and `-`; leave `networks` out for Docker's default network";
            wrong.value(&at.get("networks").index(index), format!("{} is not a network", quoted(network)), help);
        }
    }
}

fn volumes(group: &Group, at: &At<'_>, wrong: &mut Wrongs) {
    if at.get("data").is_written() {
        let help = "write `volumes: [\"NAME:/path/inside\"]`";
        wrong.key(&at.get("data"), "`data` is for processes", help);
    }
    for (index, volume) in group.volumes.iter().enumerate() {
        let at = at.get("volumes").index(index);
        placeholders(&volume.source, None, &at, wrong);
        if group.volumes[..index].iter().any(|other| other.target == volume.target) {
            wrong.value(&at, format!("{} is mounted twice", quoted(&volume.target)), "leave out one of them");
        }
    }
    if group.has_data() && group.update.max_surge > 0 {
        let message = "with `max_surge`, an additional container would run on the same data, or on none";
        let help = "leave it out, or end volumes that containers can share with `:everywhere`";
        wrong.key(&at.get("update").get("max_surge"), message, help);
    }
}
