//! Reads of `/v1/catalog`.

use super::call::{Call, json};
use super::error::Result;
use super::{coordinate, wire};
use regrow_model::registry::Registration;
use regrow_scheduler::registry::{Catalog, Endpoint, Node};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(super) async fn datacenters(call: Call) -> Result {
    Ok(call.json([call.datacenter()]))
}

pub(super) async fn nodes(call: Call) -> Result {
    let (index, catalog) = call.block_unless(|catalog| catalog.index, has_same_nodes).await?;
    let nodes = catalog.nodes.values().filter(|node| call.selects_node(node));
    let nodes = call.filtered(nodes.map(|node| wire::node(node, call.datacenter())))?;
    Ok(call.indexed(index, call.json(coordinate::nearest_first(&call, nodes).await?)))
}

/// Each service with the tags of all its endpoints.
pub(super) async fn services(call: Call) -> Result {
    let (index, catalog) = call.block_unless(|catalog| catalog.index, has_same_services).await?;
    let body = call.consul.responses.get("services", &call, &catalog, || {
        let describe = |endpoint: &Endpoint| match call.get("filter") {
            Some(_) => wire::catalog_service(endpoint, call.datacenter()),
            None => json!({"ServiceName": endpoint.record.service, "ServiceTags": endpoint.record.tags}),
        };
        let endpoints = call.filtered(catalog.endpoints().filter(|it| call.selects_node(&it.node)).map(describe))?;
        let mut services: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        for endpoint in &endpoints {
            let tags = endpoint["ServiceTags"].as_array().into_iter().flatten().filter_map(Value::as_str);
            services.entry(endpoint["ServiceName"].as_str().unwrap_or_default()).or_default().extend(tags);
        }
        Ok(call.body(&services))
    })?;
    Ok(call.indexed(index, json(body)))
}

pub(super) async fn service(call: Call) -> Result {
    let name = call.subject.as_str();
    let is_same = |one: &Catalog, other: &Catalog| differ_only_in_checks(one.service(name).1, other.service(name).1);
    let state = call.block_unless(|catalog| catalog.service(name).0, is_same).await?;
    describe_service(&call, state, "catalog", |endpoint| vec![wire::catalog_service(endpoint, call.datacenter())]).await
}

/// Answers a query about one service with the items that `describe` makes of its selected endpoints.
pub(super) async fn of_service(call: &Call, route: &str, describe: impl Fn(&Endpoint) -> Vec<Value>) -> Result {
    describe_service(call, call.block(|catalog| catalog.service(&call.subject).0).await?, route, describe).await
}

async fn describe_service(
    call: &Call,
    (index, catalog): (u64, Arc<Catalog>),
    route: &str,
    describe: impl Fn(&Endpoint) -> Vec<Value>,
) -> Result {
    let (_, endpoints) = catalog.service(&call.subject);
    let items = || call.filtered(endpoints.iter().filter(|endpoint| call.selects(endpoint)).flat_map(&describe));
    let body = match call.get("near") {
        Some(_) => call.body(&coordinate::nearest_first(call, items()?).await?),
        None => call.consul.responses.get(route, call, &catalog, || Ok(call.body(&items()?)))?,
    };
    Ok(call.indexed(index, json(body)))
}

pub(super) async fn node(call: Call) -> Result {
    node_with(call, |services| wire::by("ID", services)).await
}

pub(super) async fn node_services(call: Call) -> Result {
    node_with(call, Value::Array).await
}

async fn node_with(call: Call, shape: fn(Vec<Value>) -> Value) -> Result {
    let is_same = |one: &Catalog, other: &Catalog| has_same_nodes(one, other) && has_same_services(one, other);
    let (index, catalog) = call.block_unless(|catalog| catalog.index, is_same).await?;
    let Some(node) = catalog.node(&call.subject) else { return Ok(call.indexed(index, call.json(()))) };
    let services = shape(call.filtered(catalog.endpoints_on(&node.name).map(wire::node_service))?);
    Ok(call.indexed(index, call.json(json!({"Node": wire::node(node, call.datacenter()), "Services": services}))))
}

/// The proxies and gateways of a service: none can be registered.
pub(super) async fn mesh(call: Call) -> Result {
    of_service(&call, "mesh", |_| Vec::new()).await
}

fn has_same_nodes(one: &Catalog, other: &Catalog) -> bool {
    Arc::ptr_eq(&one.nodes, &other.nodes)
        || pairwise(one.nodes.values(), other.nodes.values(), |a, b| is_same_node(a, b))
}

fn has_same_services(one: &Catalog, other: &Catalog) -> bool {
    pairwise(one.services.values(), other.services.values(), |a, b| {
        std::ptr::eq(&a.endpoints, &b.endpoints) || differ_only_in_checks(&a.endpoints, &b.endpoints)
    })
}

fn differ_only_in_checks(one: &[Endpoint], other: &[Endpoint]) -> bool {
    let listed = |it: &Endpoint| Registration { checks: Default::default(), ..Registration::clone(&it.record) };
    pairwise(one.iter(), other.iter(), |a, b| {
        a.id == b.id && is_same_node(&a.node, &b.node) && (a.record == b.record || listed(a) == listed(b))
    })
}

fn is_same_node(one: &Node, other: &Node) -> bool {
    one.name == other.name && one.host == other.host
}

/// Whether both have as many items, and each pair passes.
fn pairwise<T>(
    mut one: impl Iterator<Item = T>,
    mut other: impl Iterator<Item = T>,
    passes: impl Fn(T, T) -> bool,
) -> bool {
    one.all(|a| other.next().is_some_and(|b| passes(a, b))) && other.next().is_none()
}
