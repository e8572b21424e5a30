//! The machines in a state, by the attributes that each provider gives them.

use super::{host_name, instances, items};
use crate::decide::sources::host::{ADDRESS, Field};
use crate::decide::sources::{Host, HostList};
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The types of resources that are machines, each with the paths of its public and its private addresses. A path leads through
/// every item of a list.
const MACHINES: [(&str, &[&str], &str); 15] = [
    ("aws_instance", &["public_ip"], "private_ip"),
    ("aws_spot_instance_request", &["public_ip"], "private_ip"),
    ("azurerm_linux_virtual_machine", &["public_ip_address"], "private_ip_address"),
    ("azurerm_virtual_machine", &[], "private_ip_address"),
    ("azurerm_windows_virtual_machine", &["public_ip_address"], "private_ip_address"),
    ("digitalocean_droplet", &["ipv4_address"], "ipv4_address_private"),
    ("google_compute_instance", &["network_interface.access_config.nat_ip"], "network_interface.network_ip"),
    ("hcloud_server", &["ipv4_address", "ipv6_address"], "network.ip"),
    ("libvirt_domain", &[], "network_interface.addresses"),
    ("linode_instance", &["ip_address"], "private_ip_address"),
    ("openstack_compute_instance_v2", &["access_ip_v4"], "network.fixed_ip_v4"),
    ("proxmox_vm_qemu", &[], "default_ipv4_address"),
    ("scaleway_instance_server", &["public_ip"], "private_ip"),
    ("vsphere_virtual_machine", &[], "default_ip_address"),
    ("vultr_instance", &["main_ip"], "internal_ip"),
];

/// Resources that attach an address to a machine, whose own attributes show it late or never: the type, the attribute with one of
/// the machine's [`IDS`], and that with the address.
const ATTACHED: [(&str, &str, &str, Reach); 5] = [
    ("aws_eip", "instance", "public_ip", Reach::Public),
    ("aws_eip_association", "instance_id", "public_ip", Reach::Public),
    ("hcloud_server_network", "server_id", "ip", Reach::Private),
    ("openstack_compute_floatingip_associate_v2", "instance_id", "floating_ip", Reach::Public),
    ("openstack_networking_floatingip_associate_v2", "port_id", "floating_ip", Reach::Public),
];

const IDS: [&str; 5] =
    ["id", "primary_network_interface_id", "network_interface_ids", "spot_instance_id", "network.port"];

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Reach {
    Public,
    Private,
}

/// Addresses by the provider and the id of their machine.
type Attached<'a> = BTreeMap<(&'a str, String, Reach), String>;

/// Machines that share a name are named after their places in the state instead.
pub(super) fn of(state: &Value, prefers_private: bool) -> HostList {
    let attached = instances(state).filter_map(|(resource, instance)| {
        let (kind, id, address, reach) = ATTACHED.iter().find(|(kind, ..)| resource["type"] == *kind)?;
        let text = |path| texts(&instance["attributes"], path).pop();
        Some(((provider(kind), text(id)?, *reach), text(address)?))
    });
    let attached = attached.chain(of_azure_interfaces(state)).collect();
    let all: Vec<_> = instances(state)
        .filter_map(|(resource, instance)| machine(resource, instance, &attached, prefers_private))
        .collect();
    let (all, left_out): (Vec<_>, Vec<_>) = all.into_iter().partition(|(host, _)| host.vars.contains_key(ADDRESS));
    let mut counts = BTreeMap::new();
    all.iter().for_each(|(host, _)| *counts.entry(host.name.clone()).or_insert(0) += 1);
    let is_named = |host: &Host| !host.name.is_empty() && counts[&host.name] == 1;
    let named = |(host, place): (Host, String)| if is_named(&host) { host } else { Host { name: place, ..host } };
    HostList {
        hosts: all.into_iter().map(named).collect(),
        left_out: left_out.iter().map(|(_, place)| format!("{place} is left out: it has no address")).collect(),
    }
}

/// The host, and a name for its place in the state. `None`: the resource is no machine.
fn machine(
    resource: &Value,
    instance: &Value,
    attached: &Attached<'_>,
    prefers_private: bool,
) -> Option<(Host, String)> {
    let (kind, public, private) = MACHINES.iter().find(|(kind, ..)| resource["type"] == *kind)?;
    let attributes = &instance["attributes"];
    let all = |paths: &[&str]| paths.iter().flat_map(|path| texts(attributes, path)).collect::<Vec<_>>();
    let attached = |reach| all(&IDS).into_iter().find_map(|id| attached.get(&(provider(kind), id, reach)).cloned());
    let public = attached(Reach::Public).or_else(|| best_address(all(public)));
    let private = best_address(all(&[private, "network_interface.address", "network_interface.ipv4_address"]))
        .or_else(|| attached(Reach::Private));
    // Not every network reaches IPv6.
    let is_private = prefers_private || public.as_ref().is_none_or(|address| address.contains(':'));
    let address = if is_private { private.as_ref().or(public.as_ref()) } else { public.as_ref() }.cloned();
    let name = all(&["name", "tags.Name", "label"]).into_iter().next().unwrap_or_default();
    let (module, group) = (resource["module"].as_str().unwrap_or_default(), resource["name"].as_str()?);
    let group = host_name(&format!("{} {group}", module.replace("module.", "")));
    let index = Some(&instance["index_key"]).filter(|index| !index.is_null()).map(Value::to_string).unwrap_or_default();
    let place = host_name(&format!("{group} {} {index}", provider(kind)));
    let mut host = Host { name: host_name(&name), groups: vec![group], ..Host::default() };
    for tags in [&attributes["tags"], &attributes["labels"]] {
        let pairs = tags.as_object().into_iter().flatten().filter(|(key, _)| *key != "Name");
        host.groups.extend(pairs.filter_map(|(key, value)| Some(format!("tag_{key}_{}", value.as_str()?))));
        // Proxmox has all its tags in one text.
        let joined = tags.as_str().unwrap_or_default().split([';', ',', ' ']).filter(|tag| !tag.is_empty());
        host.groups.extend(items(tags).iter().filter_map(Value::as_str).chain(joined).map(|tag| format!("tag_{tag}")));
    }
    for (variable, value) in [(ADDRESS, address), ("public_ip", public), ("private_ip", private)] {
        host.set(&Field::Variable(variable.to_owned()), value.into());
    }
    Some((host, place))
}

/// Azure's older type of machine names only its interfaces, and these name their public addresses.
fn of_azure_interfaces(state: &Value) -> Attached<'_> {
    let of_type =
        |kind| instances(state).filter(move |(resource, _)| resource["type"] == kind).map(|(_, it)| &it["attributes"]);
    let first = |attributes: &Value, path| texts(attributes, path).into_iter().next();
    let public =
        of_type("azurerm_public_ip").filter_map(|it| Some((first(it, "id")?.to_lowercase(), first(it, "ip_address")?)));
    let (public, mut all) = (BTreeMap::from_iter(public), Attached::new());
    for interface in of_type("azurerm_network_interface") {
        let own = first(interface, "ip_configuration.public_ip_address_id")
            .and_then(|id| public.get(&id.to_lowercase()).cloned());
        for (reach, address) in [(Reach::Public, own), (Reach::Private, first(interface, "private_ip_address"))] {
            all.extend(first(interface, "id").map(|id| ("azurerm", id, reach)).zip(address));
        }
    }
    all
}

fn provider(kind: &str) -> &str {
    kind.split('_').next().unwrap_or(kind)
}

/// All texts and numbers at a path.
fn texts(value: &Value, path: &str) -> Vec<String> {
    let (key, rest) = path.split_once('.').unwrap_or((path, ""));
    match value {
        Value::Array(list) => list.iter().flat_map(|item| texts(item, path)).collect(),
        Value::Object(map) => map.get(key).map(|inner| texts(inner, rest)).unwrap_or_default(),
        Value::String(text) if path.is_empty() && !text.is_empty() => vec![text.clone()],
        Value::Number(number) if path.is_empty() => vec![number.to_string()],
        _ => Vec::new(),
    }
}

/// The first of IPv4, or else of IPv6. An address that holds only on its link reaches nothing without the name of an interface.
fn best_address(addresses: Vec<String>) -> Option<String> {
    let is_local = |text: &String| matches!(text.parse(), Ok(IpAddr::V6(address)) if address.is_unicast_link_local());
    addresses.into_iter().filter(|text| !is_local(text)).min_by_key(|text| text.contains(':'))
}
