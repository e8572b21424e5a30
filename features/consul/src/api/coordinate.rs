//! `/v1/coordinate`, and the order that `near` asks for.

use super::call::Call;
use super::error::{Error, Result};
use crate::registrations::fields::Fields;
use axum::body::Bytes;
use axum::http::StatusCode;
use regrow_gossip::Coordinate;
use regrow_scheduler::registry::{Operation, Request, SERVERS};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

pub(super) async fn datacenters(call: Call) -> Result {
    let catalog = call.catalog();
    let servers = entries(&call, catalog.service(SERVERS).1.iter().map(|it| it.node.name.as_str()).collect()).await?;
    Ok(call.json(json!([{"Datacenter": call.datacenter(), "AreaID": "wan", "Coordinates": servers}])))
}

pub(super) async fn nodes(call: Call) -> Result {
    let (index, catalog) = call.block(|catalog| catalog.index).await?;
    let entries = entries(&call, catalog.nodes.keys().map(|name| name.as_str()).collect()).await?;
    Ok(call.indexed(index, call.json(entries)))
}

pub(super) async fn node(call: Call) -> Result {
    let (index, _) = call.block(|catalog| catalog.index).await?;
    let entries = entries(&call, vec![&call.subject]).await?;
    let status = if entries.is_empty() { StatusCode::NOT_FOUND } else { StatusCode::OK };
    Ok(call.indexed(index, (status, call.json(entries))))
}

pub(super) async fn update(call: Call, body: Bytes) -> Result<()> {
    let mut fields = Fields::parse(&body)?;
    let (Some(node), Some(coordinate)) = (fields.id("Node")?, fields.take("Coord").as_ref().and_then(read)) else {
        return Err(Error::bad("send `Node`, and `Coord` with `Vec` of 8 numbers, `Error`, `Adjustment` and `Height`"));
    };
    Ok(call.consul.registry.change(Request { node, operation: Operation::Coordinate(write(&coordinate)) }).await?)
}

/// Sorts items by the estimated round-trip time from the node that `near` names to theirs.
pub(super) async fn nearest_first(call: &Call, mut items: Vec<Value>) -> Result<Vec<Value>> {
    let own = call.consul.registry.node();
    let near = match call.get("near") {
        None => return Ok(items),
        Some("_agent") => own.as_str(),
        Some(node) => node,
    };
    let origin = of(call, near).await?;
    let mut distances = BTreeMap::from([(near.to_owned(), Duration::ZERO)]);
    for item in &items {
        if !distances.contains_key(node_of(item)) {
            let distance = origin.as_ref().zip(of(call, node_of(item)).await?).map(|(from, to)| from.distance(&to));
            distances.insert(node_of(item).to_owned(), distance.unwrap_or(Duration::MAX));
        }
    }
    items.sort_by_cached_key(|item| distances[node_of(item)]);
    Ok(items)
}

fn node_of(item: &Value) -> &str {
    item["Node"].as_str().or(item["Node"]["Node"].as_str()).unwrap_or_default()
}

async fn entries(call: &Call, nodes: Vec<&str>) -> Result<Vec<Value>> {
    let mut entries = Vec::new();
    for node in nodes {
        entries.extend(of(call, node).await?.map(|it| json!({"Node": node, "Segment": "", "Coord": write(&it)})));
    }
    Ok(entries)
}

pub(super) async fn of(call: &Call, node: &str) -> Result<Option<Coordinate>> {
    let set = call.catalog().node(node).and_then(|node| read(node.coordinate.as_ref()?));
    match (set, &call.consul.membership) {
        (None, Some(membership)) => Ok(membership.coordinate(node.to_owned()).await?),
        (set, _) => Ok(set),
    }
}

pub(super) fn write(Coordinate { vec, error, adjustment, height }: &Coordinate) -> Value {
    json!({"Vec": vec, "Error": error, "Adjustment": adjustment, "Height": height})
}

fn read(value: &Value) -> Option<Coordinate> {
    Some(Coordinate {
        vec: serde_json::from_value(value["Vec"].clone()).ok()?,
        error: value["Error"].as_f64()?,
        adjustment: value["Adjustment"].as_f64()?,
        height: value["Height"].as_f64()?,
    })
}
