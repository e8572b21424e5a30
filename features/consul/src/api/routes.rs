//! The routes, and who may use them.

use super::error::Error;
use super::{Consul, agent, catalog, coordinate, event, health, kv, operator, query, register, session};
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::IntoResponse;
use axum::routing::{any, get, put};
use regrow_api::mount::{Api, CrossOrigin, Dialect, Permission, RequestLine};
use regrow_control::access::{Access, Asked, REGISTER, REGISTER_SOME};
use regrow_model::Kind;
use regrow_model::registry::Health;
use std::sync::Arc;

const PERMISSIONS: &[Permission] = &[
    ("/v1/*", registry),
    // These also take a token for some services.
    ("/v1/agent/self", some_services),
    ("/v1/agent/services", some_services),
    ("/v1/agent/service/*", some_services),
    ("/v1/agent/checks", some_services),
    ("/v1/agent/check/*", some_services),
    ("/v1/agent/health/*", some_services),
    ("/v1/catalog/register", some_services),
    ("/v1/catalog/deregister", some_services),
    ("/v1/catalog/datacenters", some_services),
    ("/v1/catalog/services", some_services),
    ("/v1/catalog/service/*", some_services),
    ("/v1/health/service/*", some_services),
    ("/v1/health/checks/*", some_services),
    ("/v1/health/state/*", some_services),
    // Their handlers ask for each key.
    ("/v1/kv/*", |_| Asked::Store),
    ("/v1/txn", |_| Asked::Store),
    // Their handlers ask too, so that heartbeats do not fill the audit log.
    ("/v1/session/renew/*", |_| Asked::Store),
    ("/v1/agent/check/pass/*", |_| Asked::Store),
    ("/v1/agent/check/update/*", |_| Asked::Store),
    ("/v1/session/*", |request| Asked::Leases(request.access())),
    ("/v1/status/*", |_| Asked::Store),
    ("/v1/event/*", nodes),
    ("/v1/agent/join/*", nodes),
    ("/v1/agent/monitor", nodes),
    ("/v1/agent/metrics", |_| Asked::Overview(Kind::Cluster)),
    ("/v1/agent/leave", |_| Asked::Members("take this node out of the cluster")),
    ("/v1/agent/force-leave/*", |_| Asked::Members("force members to leave")),
    ("/v1/operator/keyring", |_| Asked::Members("read or change the keys of gossip")),
];

fn registry(request: RequestLine<'_>) -> Asked<'static> {
    match request.access() {
        Access::Read => Asked::Overview(Kind::Service),
        Access::Write => REGISTER,
    }
}

fn some_services(request: RequestLine<'_>) -> Asked<'static> {
    match request.access() {
        Access::Read => Asked::SomeOverview(Kind::Service),
        Access::Write => REGISTER_SOME,
    }
}

fn nodes(request: RequestLine<'_>) -> Asked<'static> {
    Asked::Objects(request.access(), Kind::Node)
}

/// Consul's API.
pub fn api(consul: Consul) -> Api {
    let keys = get(kv::get).put(kv::put).delete(kv::delete);
    Api::new("/v1", PERMISSIONS)
        .cross_origin(CrossOrigin::LocalNames)
        .with_dialect(Dialect {
            token,
            refuse: |refusal| Error::from(refusal).into_response(),
            is_plain_on_loopback: true,
            ignores_authorization: false,
        })
        .route("/v1/agent/self", get(agent::own))
        .route("/v1/agent/members", get(agent::members))
        .route("/v1/agent/metrics", get(agent::metrics))
        .route("/v1/agent/monitor", get(agent::monitor))
        .route("/v1/agent/reload", put(agent::reload))
        .route("/v1/agent/join/{address}", put(agent::join))
        .route("/v1/agent/leave", put(agent::leave))
        .route("/v1/agent/force-leave/{node}", put(agent::force_leave))
        .route("/v1/agent/maintenance", put(register::maintenance))
        .route("/v1/agent/services", get(agent::services))
        .route("/v1/agent/service/{*id}", get(agent::service))
        .route("/v1/agent/service/register", put(register::service))
        .route("/v1/agent/service/deregister/{*id}", put(register::remove_service))
        .route("/v1/agent/service/maintenance/{*id}", put(register::maintenance))
        .route("/v1/agent/health/service/id/{*id}", get(agent::health_by_id))
        .route("/v1/agent/health/service/name/{*name}", get(agent::health_by_name))
        .route("/v1/agent/checks", get(agent::checks))
        .route("/v1/agent/check/register", put(register::check))
        .route("/v1/agent/check/deregister/{*id}", put(register::remove_check))
        .route("/v1/agent/check/pass/{*id}", put(|call| register::heartbeat(call, Health::Passing)))
        .route("/v1/agent/check/warn/{*id}", put(|call| register::heartbeat(call, Health::Warning)))
        .route("/v1/agent/check/fail/{*id}", put(|call| register::heartbeat(call, Health::Critical)))
        .route("/v1/agent/check/update/{*id}", put(register::update_check))
        .route("/v1/catalog/register", put(register::in_catalog))
        .route("/v1/catalog/deregister", put(register::remove_from_catalog))
        .route("/v1/catalog/datacenters", get(catalog::datacenters))
        .route("/v1/catalog/nodes", get(catalog::nodes))
        .route("/v1/catalog/node/{*node}", get(catalog::node))
        .route("/v1/catalog/node-services/{*node}", get(catalog::node_services))
        .route("/v1/catalog/services", get(catalog::services))
        .route("/v1/catalog/service/{*name}", get(catalog::service))
        .route("/v1/catalog/connect/{*name}", get(catalog::mesh))
        .route("/v1/health/service/{*name}", get(health::service))
        .route("/v1/health/checks/{*name}", get(health::checks))
        .route("/v1/health/node/{*node}", get(health::node))
        .route("/v1/health/state/{state}", get(health::state))
        .route("/v1/health/connect/{*name}", get(catalog::mesh))
        .route("/v1/health/ingress/{*name}", get(catalog::mesh))
        .route("/v1/kv", keys.clone())
        .route("/v1/kv/", keys.clone())
        .route("/v1/kv/{*key}", keys)
        .route("/v1/txn", put(kv::txn))
        .route("/v1/session/create", put(session::create))
        .route("/v1/session/destroy/{id}", put(session::destroy))
        .route("/v1/session/renew/{id}", put(session::renew))
        .route("/v1/session/info/{id}", get(session::info))
        .route("/v1/session/node/{*node}", get(session::list))
        .route("/v1/session/list", get(session::list))
        .route("/v1/query", get(query::list).post(query::save))
        .route("/v1/query/{query}", get(query::list).put(query::save).delete(query::delete))
        .route("/v1/query/{query}/execute", get(query::execute))
        .route("/v1/query/{query}/explain", get(query::explain))
        .route("/v1/event/fire/{*name}", put(event::fire))
        .route("/v1/event/list", get(event::list))
        .route("/v1/coordinate/datacenters", get(coordinate::datacenters))
        .route("/v1/coordinate/nodes", get(coordinate::nodes))
        .route("/v1/coordinate/node/{*node}", get(coordinate::node))
        .route("/v1/coordinate/update", put(coordinate::update))
        .route("/v1/status/leader", get(operator::leader))
        .route("/v1/status/peers", get(operator::peers))
        .route("/v1/operator/raft/configuration", get(operator::raft_configuration))
        .route("/v1/operator/autopilot/health", get(operator::health))
        .route("/v1/operator/usage", get(operator::usage))
        .route("/v1/operator/keyring", any(operator::keyring))
        .route("/v1/acl/{*rest}", any(no_acl))
        .route("/v1/agent/token/{kind}", any(no_acl))
        .route("/v1/{*rest}", any(unsupported))
        .with_state(Arc::new(consul))
}

/// `X-Consul-Token`, or the parameter `token` of older clients.
fn token(uri: &Uri, headers: &HeaderMap) -> Option<String> {
    let header = headers.get("x-consul-token").map(|value| String::from_utf8_lossy(value.as_bytes()));
    let parameters = form_urlencoded::parse(uri.query().unwrap_or("").as_bytes()).filter(|(key, _)| key == "token");
    header.into_iter().chain(parameters.map(|(_, value)| value)).find(|token| !token.is_empty()).map(Into::into)
}

/// The error that clients expect from a Consul without ACLs.
async fn no_acl() -> Error {
    Error(StatusCode::UNAUTHORIZED, "ACL support disabled: use `regrow token`".to_owned())
}

/// Not 404, which clients take for an empty answer.
async fn unsupported(uri: Uri) -> Error {
    Error(StatusCode::NOT_IMPLEMENTED, format!("Regrow does not serve {}", uri.path()))
}
