//! Nodes, services and checks in the shapes of Consul's API.

use super::call::Call;
use regrow_control::status::HIDDEN;
use regrow_model::registry::{Check, Id};
use regrow_scheduler::registry::{Endpoint, Node};
use serde_json::{Value, json};

/// 16 bytes, written as a UUID.
pub(super) fn uuid(bytes: [u8; 16]) -> String {
    let hex = format!("{:032x}", u128::from_be_bytes(bytes));
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}

pub(super) fn random_id() -> String {
    uuid(regrow_sys::random::random_bytes())
}

/// An id that every agent derives alike from the same content.
pub(super) fn derived_id(content: &[u8]) -> [u8; 16] {
    *ring::digest::digest(&ring::digest::SHA256, content).as_ref().first_chunk().expect("32 bytes")
}

pub(super) fn node_id(name: &Id) -> String {
    uuid(derived_id(name.as_str().as_bytes()))
}

pub(super) fn node(node: &Node, datacenter: &str) -> Value {
    json!({
        "ID": node_id(&node.name), "Node": node.name, "Address": node.host.address, "Datacenter": datacenter,
        "TaggedAddresses": node.host.tagged_addresses, "Meta": node.host.meta,
    })
}

/// As `/v1/agent` has it.
pub(super) fn agent_service(endpoint: &Endpoint, datacenter: &str) -> Value {
    let mut service = fields(endpoint);
    service["Datacenter"] = datacenter.into();
    service
}

/// As it stands beside its node.
pub(super) fn node_service(endpoint: &Endpoint) -> Value {
    with_indexes(fields(endpoint), endpoint)
}

/// As `/v1/catalog/service` has it: one object with its node.
pub(super) fn catalog_service(endpoint: &Endpoint, datacenter: &str) -> Value {
    let pairs = |value| if let Value::Object(all) = value { all } else { Default::default() };
    let node = pairs(node(&endpoint.node, datacenter))
        .into_iter()
        .map(|(key, value)| (key.replace("Meta", "NodeMeta"), value));
    let prefixed = |(key, value): (String, Value)| (format!("Service{}", key.replace("Service", "Name")), value);
    let kind = [("ServiceKind".to_owned(), Value::from(""))];
    with_indexes(node.chain(kind).chain(pairs(fields(endpoint)).into_iter().map(prefixed)).collect(), endpoint)
}

/// As `/v1/health/service` has it.
pub(super) fn health_entry(call: &Call, endpoint: &Endpoint) -> Value {
    let of_node = endpoint.node_checks().map(|(id, it)| check(call, &endpoint.node, None, id, it));
    let checks: Value = of_node.chain(service_checks(call, endpoint)).collect();
    let parts =
        [("Node", node(&endpoint.node, call.datacenter())), ("Service", node_service(endpoint)), ("Checks", checks)];
    parts.into_iter().collect()
}

pub(super) fn node_checks(call: &Call, node: &Node) -> impl Iterator<Item = Value> {
    node.checks.iter().map(|(id, it)| check(call, node, None, id, it))
}

pub(super) fn service_checks(call: &Call, endpoint: &Endpoint) -> impl Iterator<Item = Value> {
    endpoint
        .record
        .checks
        .iter()
        .map(|(id, it)| with_indexes(check(call, &endpoint.node, Some(endpoint), id, it), endpoint))
}

/// An object of the items, each under the value of its field `key`.
pub(super) fn by(key: &str, items: Vec<Value>) -> Value {
    items.into_iter().map(|item| (item[key].as_str().unwrap_or_default().to_owned(), item)).collect()
}

/// `Definition` stays empty: its URL and headers can have secrets.
fn check(call: &Call, node: &Node, endpoint: Option<&Endpoint>, id: &Id, check: &Check) -> Value {
    json!({
        "Node": node.name, "CheckID": id, "Name": check.name, "Status": check.status, "Notes": check.notes,
        "Output": if call.shows_output || check.output.is_empty() { &check.output } else { HIDDEN },
        "ServiceID": endpoint.map_or("", |it| it.id.as_str()),
        "ServiceName": endpoint.map_or("", |it| it.record.service.as_str()),
        "ServiceTags": endpoint.map_or(&[][..], |it| &it.record.tags),
        "Type": check.definition.as_ref().map_or("", |it| it.probe.key()),
        "Definition": {},
    })
}

fn fields(Endpoint { id, record, .. }: &Endpoint) -> Value {
    let mut service = json!({
        "ID": id, "Service": record.service, "Tags": record.tags, "Meta": record.meta, "Port": record.port,
        "Address": record.address.as_deref().unwrap_or(""),
        "Weights": {"Passing": record.weights.passing, "Warning": record.weights.warning},
        "EnableTagOverride": false,
    });
    record.extra.iter().for_each(|(key, value)| service[key] = value.clone());
    service
}

fn with_indexes(mut value: Value, endpoint: &Endpoint) -> Value {
    for key in ["CreateIndex", "ModifyIndex"] {
        value[key] = endpoint.record.revision.0.into();
    }
    value
}
