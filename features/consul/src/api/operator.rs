//! `/v1/status`, and the parts of `/v1/operator` that mean something without Consul's own servers.
//!
//! Clients ask for the leader to learn whether the cluster works. Here it is the first healthy server, while the store
//! answers.

use super::call::Call;
use super::error::{Error, Result};
use super::wire;
use crate::registrations::fields::Fields;
use axum::body::Bytes;
use axum::http::{Method, StatusCode};
use axum::response::IntoResponse;
use regrow_gossip::KeyOp;
use regrow_gossip::wire::Key;
use regrow_scheduler::registry::{Endpoint, SERVERS};
use serde_json::{Value, json};

/// Empty while the store does not answer.
pub(super) fn leader_address(call: &Call) -> String {
    let catalog = call.catalog();
    let first = catalog.service(SERVERS).1.iter().min_by_key(|server| server.health());
    first.filter(|_| call.consul.registry.store_silence().is_none()).map(Endpoint::authority).unwrap_or_default()
}

pub(super) async fn leader(call: Call) -> Result {
    Ok(call.json(leader_address(&call)))
}

pub(super) async fn peers(call: Call) -> Result {
    Ok(call.json(Vec::from_iter(call.catalog().service(SERVERS).1.iter().map(Endpoint::authority))))
}

pub(super) async fn raft_configuration(call: Call) -> Result {
    Ok(call.json(json!({"Servers": servers(&call), "Index": 0})))
}

pub(super) async fn health(call: Call) -> Result {
    let servers = servers(&call);
    let healthy = servers.iter().filter(|server| server["Healthy"] == true).count();
    let is_healthy = healthy == servers.len() && !leader_address(&call).is_empty();
    let status = if is_healthy { StatusCode::OK } else { StatusCode::TOO_MANY_REQUESTS };
    Ok((status, call.json(json!({"Healthy": is_healthy, "Servers": servers}))).into_response())
}

fn servers(call: &Call) -> Vec<Value> {
    let leader = leader_address(call);
    let describe = |it: &Endpoint| {
        json!({
            "ID": wire::node_id(&it.node.name), "Node": it.node.name, "Name": it.node.name, "Address": it.authority(),
            "Leader": it.authority() == leader, "Voter": true, "Healthy": it.is_in_rotation(),
        })
    };
    call.catalog().service(SERVERS).1.iter().map(describe).collect()
}

pub(super) async fn usage(call: Call) -> Result {
    let (index, catalog) = call.block(|catalog| catalog.index).await?;
    let usage = json!({
        "Nodes": catalog.nodes.len(), "Services": catalog.services.values().count(), "ServiceInstances": catalog.endpoints().count(),
    });
    let is_led = !leader_address(&call).is_empty();
    Ok(call.indexed(index, call.json(json!({"Usage": {call.datacenter(): usage}, "KnownLeader": is_led}))))
}

/// The keys of gossip.
pub(super) async fn keyring(method: Method, call: Call, body: Bytes) -> Result {
    let text = Fields::parse(&body)?.text("Key")?.unwrap_or_default();
    let key = || Key::from_base64(&text).map_err(|error| Error::bad(format!("`Key` is not a gossip key: {error}")));
    let operation = match method {
        Method::POST => KeyOp::Install(key()?),
        Method::PUT => KeyOp::Use(key()?),
        Method::DELETE => KeyOp::Remove(key()?),
        _ => KeyOp::List,
    };
    let report = call.membership()?.keys(operation, 0).await?;
    if report.errors > 0 || report.answers < report.nodes {
        let reasons: String = report.messages.iter().map(|(node, why)| format!("; {node}: {why}")).collect();
        return Err(Error::failed(format!("{} of {} nodes answered{reasons}", report.answers, report.nodes)));
    }
    Ok(call.json(json!([{
        "WAN": false, "Datacenter": call.datacenter(), "Keys": report.keys, "PrimaryKeys": report.primary,
        "NumNodes": report.nodes,
    }])))
}
