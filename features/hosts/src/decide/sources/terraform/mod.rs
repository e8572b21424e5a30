//! Hosts from Terraform or OpenTofu: a state file, or the result of `terraform output -json`.
//!
//! A state has passwords, so only names, addresses and tags are taken from machines, and no sensitive output is read.

mod legacy;
mod machines;

use super::host::{ADDRESS, Field};
use super::{Host, HostList};
use serde_json::{Map, Value};
use std::net::IpAddr;

/// The `ansible_host` resources of a state; without any, its machines; without any, the addresses in its outputs.
pub fn hosts(text: &str, prefers_private: bool) -> Result<HostList, String> {
    let file: Value = serde_json::from_str(text).map_err(|error| format!("it is not JSON: {error}"))?;
    let file = match file["version"].as_u64() {
        Some(1..=3) if file["modules"].is_array() => {
            legacy::upgraded(&file).ok_or("it only names a backend: use the result of `terraform state pull`")?
        }
        _ => file,
    };
    let is_outputs = file.as_object().is_some_and(|all| all.values().all(|output| output.get("value").is_some()));
    let found: Vec<HostList> = match file["version"].as_u64() {
        Some(4) => {
            vec![declared(&file).into(), machines::of(&file, prefers_private), of_outputs(&file["outputs"]).into()]
        }
        None if is_outputs => vec![of_outputs(&file).into()],
        _ => {
            return Err("it is not from `terraform state pull` or `terraform output -json`".to_owned());
        }
    };
    let checked = |host: Host| {
        let name = host.name.clone();
        host.checked().map_err(|why| format!("host {name:?}: {why}"))
    };
    let mut left_out = Vec::new();
    for answer in found {
        left_out.extend(answer.left_out);
        if !answer.hosts.is_empty() {
            return Ok(HostList { hosts: answer.hosts.into_iter().map(checked).collect::<Result<_, _>>()?, left_out });
        }
    }
    Ok(HostList { hosts: Vec::new(), left_out })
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

/// The resources of Ansible's providers. A host is also in the groups that have its groups as children, and gets the variables
/// that it lacks from the nearest of them.
fn declared(state: &Value) -> Vec<Host> {
    let of_type =
        |kind| instances(state).filter(move |(resource, _)| resource["type"] == kind).map(|(_, it)| &it["attributes"]);
    let variables = |it: &Value| it["variables"].as_object().or(it["vars"].as_object()).cloned().unwrap_or_default();
    let name = |it: &'_ Value| Some(it["name"].as_str().or(it["inventory_group_name"].as_str())?.to_owned());
    let groups: Vec<_> = of_type("ansible_group").filter_map(|it| Some((name(it)?, it))).collect();
    let host = |attributes: &Value| {
        let mut host = Host { vars: variables(attributes), ..Host::default() };
        host.set(&Field::Name, attributes["inventory_hostname"].clone());
        host.set(&Field::Name, attributes["name"].clone());
        host.set(&Field::Groups, attributes["groups"].clone());
        let mut next = 0;
        while let Some(child) = host.groups.get(next).cloned() {
            for (parent, group) in &groups {
                if items(&group["children"]).iter().any(|it| *it == child) && !host.groups.contains(parent) {
                    host.groups.push(parent.clone());
                }
            }
            next += 1;
        }
        for name in host.groups.iter().map(String::as_str).chain(["all"]) {
            for (key, value) in groups.iter().filter(|(it, _)| it == name).flat_map(|(_, group)| variables(group)) {
                host.vars.entry(key).or_insert(value);
            }
        }
        host
    };
    of_type("ansible_host").map(host).collect()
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
