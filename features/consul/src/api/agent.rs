//! `/v1/agent`, except for registrations.

use super::call::Call;
use super::error::{Error, Result};
use super::{coordinate, health, operator, wire};
use axum::http::StatusCode;
use axum::response::IntoResponse;
use regrow_api::mount::lines;
use regrow_control::reconcile::Command;
use regrow_gossip::{Input, Member, Status};
use regrow_model::desired::NodeGoal;
use regrow_model::registry::Health;
use regrow_model::{Digest, Name};
use regrow_scheduler::registry::{AGENT_CHECK, Catalog, Endpoint, Origin, SERVERS};
use serde_json::{Value, json};
use tokio::sync::broadcast::error::RecvError;

/// The version of Consul whose API this follows. Clients choose their requests by it.
const API_VERSION: &str = "1.20.0";

/// Lines of the log that wait for a slow client.
const LINES_WAITING: usize = 512;

pub(super) async fn own(call: Call) -> Result {
    let (name, catalog) = (call.consul.registry.node(), call.catalog());
    let host = catalog.nodes.get(&name).map(|node| node.host.clone()).unwrap_or_default();
    let is_server = is_server(&catalog, name.as_str());
    let config = json!({
        "Datacenter": call.datacenter(), "PrimaryDatacenter": call.datacenter(), "NodeName": name,
        "NodeID": wire::node_id(&name), "Server": is_server, "Version": API_VERSION,
        "Revision": concat!("regrow-", env!("CARGO_PKG_VERSION")),
    });
    let member = member_list(&call).await?.into_iter().find(|member| member["Name"] == name.as_str());
    let coordinate = coordinate::of(&call, name.as_str()).await?;
    let domain = format!("{}.", call.consul.dns.main_zone());
    Ok(call.json(json!({
        "Config": config,
        "DebugConfig": {"AdvertiseAddrLAN": host.address, "DNSDomain": domain, "NodeName": name},
        "Member": member,
        "Coord": coordinate.as_ref().map(coordinate::write),
        "Stats": {"consul": {"leader_addr": operator::leader_address(&call), "server": is_server.to_string()}},
        "Meta": host.meta,
        "xDS": null,
    })))
}

pub(super) async fn members(call: Call) -> Result {
    let mut members = member_list(&call).await?;
    if call.flag("wan")? {
        members.retain(|member| member["Tags"]["role"] == SERVERS);
        for member in &mut members {
            member["Name"] = format!("{}.{}", member["Name"].as_str().unwrap_or_default(), call.datacenter()).into();
        }
    }
    Ok(call.json(call.filtered(members.into_iter())?))
}

/// The members of gossip; without gossip, the agents in the catalog.
async fn member_list(call: &Call) -> Result<Vec<Value>> {
    let catalog = call.catalog();
    let mut members: Vec<Value> = match &call.consul.membership {
        Some(membership) => membership.member_list().await?.members.into_iter().map(member).collect(),
        None => {
            let agents = catalog.nodes.values().filter(|node| node.checks.contains_key(AGENT_CHECK));
            agents.map(|it| json!({"Name": it.name, "Addr": it.host.address, "Port": 0, "Status": 1})).collect()
        }
    };
    for member in &mut members {
        let is_server = is_server(&catalog, member["Name"].as_str().unwrap_or_default());
        member["Tags"]["role"] = if is_server { SERVERS } else { "node" }.into();
        member["Tags"]["dc"] = call.datacenter().into();
        member["Tags"]["build"] = API_VERSION.into();
    }
    Ok(members)
}

fn member(Member { name, address, tags, status, versions, .. }: Member) -> Value {
    let status = match status {
        Status::Alive => 1,
        Status::Leaving => 2,
        Status::Left => 3,
        Status::Failed => 4,
    };
    json!({
        "Name": name, "Addr": address.ip(), "Port": address.port(), "Tags": tags, "Status": status,
        "ProtocolMin": versions[0], "ProtocolMax": versions[1], "ProtocolCur": versions[2],
        "DelegateMin": versions[3], "DelegateMax": versions[4], "DelegateCur": versions[5],
    })
}

fn is_server(catalog: &Catalog, node: &str) -> bool {
    catalog.service(SERVERS).1.binary_search_by_key(&node, |server| server.node.name.as_str()).is_ok()
}

fn own_endpoints(call: &Call) -> Vec<Endpoint> {
    let node = call.consul.registry.node();
    call.catalog().endpoints_on(&node).filter(|endpoint| endpoint.origin != Origin::Server).cloned().collect()
}

fn own_endpoint(call: &Call) -> Result<Endpoint> {
    let found = own_endpoints(call).into_iter().find(|endpoint| endpoint.id.as_str() == call.subject);
    found.ok_or_else(|| Error::not_found(format!("unknown service ID: {}", call.subject)))
}

pub(super) async fn services(call: Call) -> Result {
    let services = call.filtered(own_endpoints(&call).iter().map(|it| wire::agent_service(it, call.datacenter())))?;
    Ok(call.json(wire::by("ID", services)))
}

/// Blocks while `hash` is that of the answer.
pub(super) async fn service(call: Call) -> Result {
    let read = || own_endpoint(&call).map(|endpoint| wire::agent_service(&endpoint, call.datacenter()));
    let hash = |service: &Value| Digest::of_json(service).short();
    let mut catalogs = call.consul.registry.catalogs();
    let is_known = || read().is_ok_and(|service| call.get("hash") == Some(&hash(&service)));
    call.wait(async { while is_known() && catalogs.changed().await.is_ok() {} }).await?;
    let mut service = read()?;
    let hash = hash(&service);
    service["ContentHash"] = hash.as_str().into();
    Ok(([("x-consul-contenthash", hash)], call.json(service)).into_response())
}

pub(super) async fn checks(call: Call) -> Result {
    let (node, catalog) = (call.consul.registry.node(), call.catalog());
    let checks = health::checks_on(&call, &catalog, node.as_str()).filter(|check| check["CheckID"] != AGENT_CHECK);
    let checks = checks.map(|check| with_latest_output(&call, check));
    Ok(call.json(wire::by("CheckID", call.filtered(checks)?)))
}

fn with_latest_output(call: &Call, mut check: Value) -> Value {
    let [id, status, stored] = ["CheckID", "Status", "Output"].map(|key| check[key].as_str().unwrap_or_default());
    if let Some(output) = call.consul.registry.latest_output(id, status, stored).filter(|_| call.shows_output) {
        check["Output"] = output.into();
    }
    check
}

pub(super) async fn health_by_id(call: Call) -> Result {
    health_of(&call, &[own_endpoint(&call)?], |mut all| all.remove(0))
}

pub(super) async fn health_by_name(call: Call) -> Result {
    let mut endpoints = own_endpoints(&call);
    endpoints.retain(|endpoint| endpoint.record.service.as_str().eq_ignore_ascii_case(&call.subject));
    health_of(&call, &endpoints, Value::Array)
}

/// Says the worst health in the HTTP status too, for load balancers.
fn health_of(call: &Call, endpoints: &[Endpoint], shape: fn(Vec<Value>) -> Value) -> Result {
    let worst = endpoints.iter().map(Endpoint::health).max();
    let worst = worst.ok_or_else(|| Error::not_found(format!("there is no service {} here", call.subject)))?;
    let status = match worst {
        Health::Passing => StatusCode::OK,
        Health::Warning => StatusCode::TOO_MANY_REQUESTS,
        Health::Critical => StatusCode::SERVICE_UNAVAILABLE,
    };
    let describe = |it: &Endpoint| {
        let service = wire::agent_service(it, call.datacenter());
        let checks = Vec::from_iter(wire::service_checks(call, it).map(|check| with_latest_output(call, check)));
        json!({"AggregatedStatus": it.health(), "Service": service, "Checks": checks})
    };
    Ok(match call.get("format") {
        Some("text") => (status, worst.as_str()).into_response(),
        _ => (status, call.json(shape(endpoints.iter().map(describe).collect()))).into_response(),
    })
}

pub(super) async fn reload(call: Call) -> Result<()> {
    Ok(call.consul.registry.reload().await?)
}

pub(super) async fn join(call: Call) -> Result<()> {
    if call.flag("wan")? {
        return Err(Error::bad("Regrow does not connect datacenters"));
    }
    let failed = call.membership()?.join(vec![call.subject.clone()], true).await?.failed.pop();
    failed.map_or(Ok(()), |(address, why)| Err(Error::failed(format!("cannot join {address}: {why}"))))
}

/// Moves the node's instances away, and ends its agent.
pub(super) async fn leave(call: Call) -> Result<()> {
    let node: Name = call.consul.registry.node().to_name();
    call.consul.agent.command(Command::NodeGoal { node, goal: Some(NodeGoal::Stop), why: None }).await?;
    Ok(())
}

pub(super) async fn force_leave(call: Call) -> Result<()> {
    let (membership, name) = (call.membership()?, call.subject.clone());
    if !membership.member_list().await?.members.iter().any(|member| member.name == name) {
        return Err(Error::failed(format!("there is no member {name}")));
    }
    Ok(membership.command(Input::ForceLeave { name, prune: call.flag("prune")? }).await?)
}

/// Regrow's own metrics, in Prometheus' format or each as a gauge in Consul's.
pub(super) async fn metrics(call: Call) -> Result {
    let text = call.consul.agent.metrics().await?.into_text();
    if call.get("format") == Some("prometheus") {
        return Ok(text.into_response());
    }
    let gauge = |line: &str| {
        let (series, value) = line.rsplit_once(' ')?;
        let (name, labels) = series.trim_end_matches("\"}").split_once('{').unwrap_or((series, ""));
        let labels: Value = labels.split("\",").filter_map(|label| label.split_once("=\"")).collect();
        Some(json!({"Name": name, "Value": value.parse::<f64>().ok()?, "Labels": labels}))
    };
    let gauges: Value = text.lines().filter(|line| !line.starts_with('#')).filter_map(gauge).collect();
    let at = regrow_api::access::now().utc();
    Ok(call.json(json!({"Timestamp": at, "Gauges": gauges, "Points": [], "Counters": [], "Samples": []})))
}

/// The agent's log from now on.
pub(super) async fn monitor(call: Call) -> Result {
    let wanted = call.get("loglevel").unwrap_or("info").parse::<tracing::Level>();
    let wanted = wanted.map_err(|_| Error::bad("`loglevel` must be trace, debug, info, warn or error"))?;
    let mut log = call.membership()?.log();
    let (sender, receiver) = tokio::sync::mpsc::channel(LINES_WAITING);
    tokio::spawn(async move {
        while !sender.is_closed() {
            match log.recv().await {
                Ok(line) if line.0 <= wanted => drop(sender.send(line.1.clone()).await),
                Ok(_) | Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return,
            }
        }
    });
    Ok(lines(receiver))
}
