//! Hosts from Terraform or OpenTofu: a state file of version 4, or the result of `terraform output -json`.
//!
//! A state has passwords, so only names, addresses and tags are taken from machines, and no sensitive output is read.

use crate::Host;
use crate::host::{ADDRESS, Field};
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The types of resources that are machines, each with the places of its public and its private address.
const MACHINES: [(&str, &str, &str); 13] = [
    ("aws_instance", "/public_ip", "/private_ip"),
    ("aws_spot_instance_request", "/public_ip", "/private_ip"),
    ("azurerm_linux_virtual_machine", "/public_ip_address", "/private_ip_address"),
    ("digitalocean_droplet", "/ipv4_address", "/ipv4_address_private"),
    ("google_compute_instance", "/network_interface/0/access_config/0/nat_ip", "/network_interface/0/network_ip"),
    ("hcloud_server", "/ipv4_address", "/network/0/ip"),
    ("libvirt_domain", "", "/network_interface/0/addresses/0"),
    ("linode_instance", "/ip_address", "/private_ip_address"),
    ("openstack_compute_instance_v2", "/access_ip_v4", "/network/0/fixed_ip_v4"),
    ("proxmox_vm_qemu", "", "/default_ipv4_address"),
    ("scaleway_instance_server", "/public_ip", "/private_ip"),
    ("vsphere_virtual_machine", "", "/default_ip_address"),
    ("vultr_instance", "/main_ip", "/internal_ip"),
];

/// Resources that attach an address to a machine, whose own attributes show it late or never: the type, the attribute with the
/// machine's id, and that with the address.
const FLOATING: [(&str, &str, &str); 3] = [
    ("aws_eip", "instance", "public_ip"),
    ("aws_eip_association", "instance_id", "public_ip"),
    ("openstack_compute_floatingip_associate_v2", "instance_id", "floating_ip"),
];

/// The `ansible_host` resources of a state; without any, its machines; without any, the addresses in its outputs.
pub fn hosts(text: &str, prefers_private: bool) -> Result<Vec<Host>, String> {
    let file: Value = serde_json::from_str(text).map_err(|error| format!("it is not JSON: {error}"))?;
    let is_outputs = file.as_object().is_some_and(|all| all.values().all(|output| output.get("value").is_some()));
    let found = match file["version"].as_u64() {
        Some(4) => vec![declared(&file), machines(&file, prefers_private), of_outputs(&file["outputs"])],
        None if is_outputs => vec![of_outputs(&file)],
        _ => {
            return Err(
                "it is not from `terraform state pull` or `terraform output -json` of version 0.12 or later".to_owned()
            );
        }
    };
    let checked = |host: Host| {
        let name = host.name.clone();
        host.checked().map_err(|why| format!("host {name:?}: {why}"))
    };
    found.into_iter().find(|hosts| !hosts.is_empty()).into_iter().flatten().map(checked).collect()
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// Each instance with its resource. A deposed one is about to be destroyed.
fn instances(state: &Value) -> impl Iterator<Item = (&Value, &Value)> {
    let managed = items(&state["resources"]).iter().filter(|resource| resource["mode"] == "managed");
    let all =
        managed.flat_map(|resource| items(&resource["instances"]).iter().map(move |instance| (resource, instance)));
    all.filter(|(_, instance)| instance["deposed"].is_null())
}

fn declared(state: &Value) -> Vec<Host> {
    let host = |attributes: &Value| {
        let mut host = Host {
            vars: attributes["variables"].as_object().or(attributes["vars"].as_object()).cloned().unwrap_or_default(),
            ..Host::default()
        };
        host.set(&Field::Name, attributes["inventory_hostname"].clone());
        host.set(&Field::Name, attributes["name"].clone());
        host.set(&Field::Groups, attributes["groups"].clone());
        host
    };
    instances(state)
        .filter(|(resource, _)| resource["type"] == "ansible_host")
        .map(|(_, it)| host(&it["attributes"]))
        .collect()
}

/// Machines that share a name are named after their places in the state instead.
fn machines(state: &Value, prefers_private: bool) -> Vec<Host> {
    let attached = instances(state).filter_map(|(resource, instance)| {
        let (_, id, address) = FLOATING.iter().find(|(kind, ..)| resource["type"] == *kind)?;
        instance["attributes"][id].as_str().zip(instance["attributes"][address].as_str())
    });
    let floating = attached.collect();
    let all: Vec<_> = instances(state)
        .filter_map(|(resource, instance)| machine(resource, instance, &floating, prefers_private))
        .collect();
    let mut counts = BTreeMap::new();
    all.iter().for_each(|(host, _)| *counts.entry(host.name.clone()).or_insert(0) += 1);
    let is_named = |host: &Host| !host.name.is_empty() && counts[&host.name] == 1;
    all.into_iter().map(|(host, place)| if is_named(&host) { host } else { Host { name: place, ..host } }).collect()
}

fn machine(
    resource: &Value,
    instance: &Value,
    floating: &BTreeMap<&str, &str>,
    prefers_private: bool,
) -> Option<(Host, String)> {
    let (_, public, private) = MACHINES.iter().find(|(kind, ..)| resource["type"] == *kind)?;
    let attributes = &instance["attributes"];
    let text = |place: &str| attributes.pointer(place)?.as_str().filter(|text| !text.is_empty());
    let (public, private) = (text("/id").and_then(|id| floating.get(id).copied()).or(text(public)), text(private));
    let address = if prefers_private { private.or(public) } else { public.or(private) }?;
    let name = ["/name", "/tags/Name", "/label"].into_iter().find_map(text).unwrap_or_default();
    let (module, group) = (resource["module"].as_str().unwrap_or_default(), resource["name"].as_str()?);
    let group = host_name(&format!("{} {group}", module.replace("module.", "")));
    let index = Some(&instance["index_key"]).filter(|index| !index.is_null()).map(Value::to_string).unwrap_or_default();
    let place = host_name(&format!("{group} {} {index}", resource["type"].as_str()?.split('_').next()?));
    let mut host = Host { name: host_name(name), groups: vec![group], ..Host::default() };
    for tags in [&attributes["tags"], &attributes["labels"]] {
        let pairs = tags.as_object().into_iter().flatten().filter(|(key, _)| *key != "Name");
        host.groups.extend(pairs.filter_map(|(key, value)| Some(format!("tag_{key}_{}", value.as_str()?))));
        host.groups.extend(items(tags).iter().filter_map(|tag| Some(format!("tag_{}", tag.as_str()?))));
    }
    for (variable, value) in [(ADDRESS, Some(address)), ("public_ip", public), ("private_ip", private)] {
        host.set(&Field::Variable(variable.to_owned()), value.into());
    }
    Some((host, place))
}

fn host_name(text: &str) -> String {
    let words = text.split(|c: char| !c.is_alphanumeric() && !"._-".contains(c)).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join("-").trim_start_matches('-').to_owned()
}

/// Each output is a group.
fn of_outputs(outputs: &Value) -> Vec<Host> {
    let mut all = Vec::new();
    for (group, output) in outputs.as_object().into_iter().flatten().filter(|(_, output)| output["sensitive"] != true) {
        collect(&output["value"], Host { groups: vec![group.clone()], ..Host::default() }, &mut all);
    }
    all
}

/// In a map, the key of an address or an object is a host's name, and the key of a list or another map is a group.
fn collect(value: &Value, mut host: Host, all: &mut Vec<Host>) {
    let address = Field::Variable(ADDRESS.to_owned());
    let fields = |object: &Map<String, Value>| Field::of_all(object.keys().map(String::as_str));
    let inner = |name: &str| Host {
        name: host_name(name),
        groups: [&host.groups, std::slice::from_ref(&host.name)].concat(),
        ..Host::default()
    };
    match value {
        Value::String(text) if text.parse::<IpAddr>().is_ok() => {
            host.set(&address, value.clone());
            all.push(host);
        }
        Value::Object(object) if fields(object).contains(&address) => {
            fields(object).iter().zip(object.values()).for_each(|(field, value)| host.set(field, value.clone()));
            all.push(host);
        }
        Value::Object(map) => map.iter().for_each(|(name, value)| collect(value, inner(name), all)),
        Value::Array(list) => list.iter().for_each(|value| collect(value, inner(""), all)),
        _ => {}
    }
}
