//! The routes, and who may use them.

use super::error::Error;
use super::{Consul, agent, catalog, coordinate, event, health, kv, operator, query, register, session};
use axum::handler::Handler;
use axum::http::Method;
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::IntoResponse;
use axum::routing::{any, get, put};
use regrow_api::mount::{Api, CrossOrigin, Dialect, Permission, RequestLine};
use regrow_api::openapi::Route;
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

fn reads<H: Handler<Args, S>, Args: 'static, S: Clone + Send + Sync + 'static>(
    path: &str,
    summary: &'static str,
    handler: H,
) -> Route<S> {
    Route::untyped(path, summary, &[Method::GET], get(handler))
}

fn writes<H: Handler<Args, S>, Args: 'static, S: Clone + Send + Sync + 'static>(
    path: &str,
    summary: &'static str,
    handler: H,
) -> Route<S> {
    Route::untyped(path, summary, &[Method::PUT], put(handler))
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
        .with(reads("/v1/agent/self", "This agent's settings and its member.", agent::own))
        .with(reads("/v1/agent/members", "The members of the gossip pool.", agent::members))
        .with(reads("/v1/agent/metrics", "This agent's metrics.", agent::metrics))
        .with(reads("/v1/agent/monitor", "Follows this agent's log.", agent::monitor))
        .with(writes("/v1/agent/reload", "Reads the files of services and checks again.", agent::reload))
        .with(writes("/v1/agent/join/{address}", "Joins the gossip pool through another member.", agent::join))
        .with(writes("/v1/agent/leave", "Takes this node out of the cluster.", agent::leave))
        .with(writes("/v1/agent/force-leave/{node}", "Marks a failed member as one that has left.", agent::force_leave))
        .with(writes(
            "/v1/agent/maintenance",
            "Takes this node's services out of rotation, or back in.",
            register::maintenance,
        ))
        .with(reads("/v1/agent/services", "The services of this node.", agent::services))
        .with(reads("/v1/agent/service/{*id}", "One service of this node.", agent::service))
        .with(writes("/v1/agent/service/register", "Registers a service on this node.", register::service))
        .with(writes("/v1/agent/service/deregister/{*id}", "Removes a service of this node.", register::remove_service))
        .with(writes(
            "/v1/agent/service/maintenance/{*id}",
            "Takes a service of this node out of rotation, or back in.",
            register::maintenance,
        ))
        .with(reads(
            "/v1/agent/health/service/id/{*id}",
            "The health of one service of this node.",
            agent::health_by_id,
        ))
        .with(reads(
            "/v1/agent/health/service/name/{*name}",
            "The health of this node's services with a name.",
            agent::health_by_name,
        ))
        .with(reads("/v1/agent/checks", "The checks of this node.", agent::checks))
        .with(writes("/v1/agent/check/register", "Registers a check on this node.", register::check))
        .with(writes("/v1/agent/check/deregister/{*id}", "Removes a check of this node.", register::remove_check))
        .with(writes("/v1/agent/check/pass/{*id}", "Reports a TTL check as passing.", |call| {
            register::heartbeat(call, Health::Passing)
        }))
        .with(writes("/v1/agent/check/warn/{*id}", "Reports a TTL check as warning.", |call| {
            register::heartbeat(call, Health::Warning)
        }))
        .with(writes("/v1/agent/check/fail/{*id}", "Reports a TTL check as critical.", |call| {
            register::heartbeat(call, Health::Critical)
        }))
        .with(writes(
            "/v1/agent/check/update/{*id}",
            "Sets the state and the output of a TTL check.",
            register::update_check,
        ))
        .with(writes(
            "/v1/catalog/register",
            "Registers a node, a service or a check in the catalog.",
            register::in_catalog,
        ))
        .with(writes(
            "/v1/catalog/deregister",
            "Removes a node, a service or a check from the catalog.",
            register::remove_from_catalog,
        ))
        .with(reads("/v1/catalog/datacenters", "The name of the one datacenter.", catalog::datacenters))
        .with(reads("/v1/catalog/nodes", "All nodes.", catalog::nodes))
        .with(reads("/v1/catalog/node/{*node}", "A node with its services, by their ids.", catalog::node))
        .with(reads(
            "/v1/catalog/node-services/{*node}",
            "A node with the list of its services.",
            catalog::node_services,
        ))
        .with(reads("/v1/catalog/services", "The names and tags of all services.", catalog::services))
        .with(reads("/v1/catalog/service/{*name}", "The endpoints of a service.", catalog::service))
        .with(reads("/v1/catalog/connect/{*name}", "An empty list, because there is no service mesh.", catalog::mesh))
        .with(reads("/v1/health/service/{*name}", "The endpoints of a service, with their checks.", health::service))
        .with(reads("/v1/health/checks/{*name}", "The checks of a service.", health::checks))
        .with(reads("/v1/health/node/{*node}", "The checks of a node.", health::node))
        .with(reads("/v1/health/state/{state}", "The checks in a state.", health::state))
        .with(reads("/v1/health/connect/{*name}", "An empty list, because there is no service mesh.", catalog::mesh))
        .with(reads("/v1/health/ingress/{*name}", "An empty list, because there is no service mesh.", catalog::mesh))
        .route("/v1/kv", keys.clone())
        .route("/v1/kv/", keys.clone())
        .with(Route::untyped(
            "/v1/kv/{*key}",
            "Reads, writes or deletes keys.",
            &[Method::GET, Method::PUT, Method::DELETE],
            keys,
        ))
        .with(writes("/v1/txn", "Runs a transaction.", kv::txn))
        .with(writes("/v1/session/create", "Creates a session.", session::create))
        .with(writes("/v1/session/destroy/{id}", "Ends a session.", session::destroy))
        .with(writes("/v1/session/renew/{id}", "Renews a session.", session::renew))
        .with(reads("/v1/session/info/{id}", "One session.", session::info))
        .with(reads("/v1/session/node/{*node}", "The sessions of a node.", session::list))
        .with(reads("/v1/session/list", "All sessions.", session::list))
        .with(Route::untyped(
            "/v1/query",
            "Lists the prepared queries, or creates one.",
            &[Method::GET, Method::POST],
            get(query::list).post(query::save),
        ))
        .with(Route::untyped(
            "/v1/query/{query}",
            "Reads, replaces or deletes a prepared query.",
            &[Method::GET, Method::PUT, Method::DELETE],
            get(query::list).put(query::save).delete(query::delete),
        ))
        .with(reads("/v1/query/{query}/execute", "Runs a prepared query.", query::execute))
        .with(reads("/v1/query/{query}/explain", "The prepared query that a name stands for.", query::explain))
        .with(writes("/v1/event/fire/{*name}", "Sends a user event.", event::fire))
        .with(reads("/v1/event/list", "The latest user events.", event::list))
        .with(reads(
            "/v1/coordinate/datacenters",
            "The network coordinates of the control nodes.",
            coordinate::datacenters,
        ))
        .with(reads("/v1/coordinate/nodes", "The network coordinates of all nodes.", coordinate::nodes))
        .with(reads("/v1/coordinate/node/{*node}", "The network coordinate of a node.", coordinate::node))
        .with(writes("/v1/coordinate/update", "Takes a network coordinate.", coordinate::update))
        .with(reads("/v1/status/leader", "The address of the leader.", operator::leader))
        .with(reads("/v1/status/peers", "The addresses of the control nodes.", operator::peers))
        .with(reads(
            "/v1/operator/raft/configuration",
            "The control nodes, as Raft servers.",
            operator::raft_configuration,
        ))
        .with(reads("/v1/operator/autopilot/health", "The health of the control nodes.", operator::health))
        .with(reads("/v1/operator/usage", "The numbers of nodes and services.", operator::usage))
        .with(Route::untyped(
            "/v1/operator/keyring",
            "Lists, installs, uses or removes a gossip key.",
            &[Method::GET, Method::POST, Method::PUT, Method::DELETE],
            any(operator::keyring),
        ))
        .route("/v1/acl/{*rest}", any(no_acl))
        .route("/v1/agent/token/{kind}", any(no_acl))
        .route("/v1/{*rest}", any(unsupported))
        .tagged("consul")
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
