//! `/v1/health`.

use super::call::Call;
use super::catalog::of_service;
use super::error::Result;
use super::{coordinate, wire};
use regrow_model::registry::Health;
use regrow_scheduler::registry::Catalog;
use serde_json::Value;

pub(super) async fn service(call: Call) -> Result {
    let worst = if call.flag("passing")? { Health::Passing } else { Health::Critical };
    of_service(&call, "health", |endpoint| {
        Vec::from_iter((endpoint.health() <= worst).then(|| wire::health_entry(&call, endpoint)))
    })
    .await
}

pub(super) async fn checks(call: Call) -> Result {
    of_service(&call, "checks", |endpoint| wire::service_checks(&call, endpoint).collect()).await
}

pub(super) async fn node(call: Call) -> Result {
    let (index, catalog) = call.block(|catalog| catalog.index).await?;
    Ok(call.indexed(index, call.json(call.filtered(checks_on(&call, &catalog, &call.subject))?)))
}

pub(super) async fn state(call: Call) -> Result {
    let (index, catalog) = call.block(|catalog| catalog.index).await?;
    let of_nodes = catalog
        .nodes
        .values()
        .filter(|it| call.selects_node(it) && !call.is_for_some_services())
        .flat_map(|it| wire::node_checks(&call, it));
    let of_services =
        catalog.endpoints().filter(|it| call.selects_node(&it.node)).flat_map(|it| wire::service_checks(&call, it));
    let is_wanted = |check: &Value| call.subject == "any" || check["Status"] == call.subject;
    let checks = call.filtered(of_nodes.chain(of_services).filter(is_wanted))?;
    Ok(call.indexed(index, call.json(coordinate::nearest_first(&call, checks).await?)))
}

/// The checks of a node and of its endpoints.
pub(super) fn checks_on(call: &Call, catalog: &Catalog, node: &str) -> impl Iterator<Item = Value> {
    let nodes = catalog.node(node).into_iter();
    nodes.flat_map(move |node| {
        let of_services = catalog.endpoints_on(&node.name).flat_map(move |it| wire::service_checks(call, it));
        wire::node_checks(call, node).chain(of_services)
    })
}
