//! Plain HTTP without gRPC: version and health, the JSON gateway, and etcd 2's API.
//!
//! **Guarantees.** A web page in a user's browser can neither read nor write here. A request with an `Origin` is
//! refused. On loopback a request is also refused if its `Host` could be the page's own name (DNS rebinding).

use std::net::IpAddr;

use axum::{
    Json, Router,
    extract::{Query, RawQuery, Request, State},
    http::{HeaderMap, StatusCode, header},
    middleware::{self, Next},
    response::{IntoResponse, Response},
    routing::get,
};
use serde::Deserialize;
use serde_json::json;
use tonic::transport::server::TcpConnectInfo;

use super::{EtcdApi, gateway, identity, refusal, v2};
use regrow_api::access::Peer;

/// The routes without gRPC. `services`: the routes of gRPC, for the JSON gateway.
pub(super) fn router(api: EtcdApi, services: Router) -> Router {
    Router::new()
        .route("/version", get(version))
        .route("/health", get(health))
        .route("/livez", get(livez))
        .route("/readyz", get(readyz))
        .with_state(api.clone())
        .merge(gateway::router(api.gateway.clone(), services))
        .merge(v2::router(api))
        .layer(middleware::from_fn(not_a_page))
}

/// As etcd has it: the member's own version, and that of the cluster, which has no patch.
async fn version() -> Response {
    let cluster = identity::VERSION.rsplit_once('.').map_or("", |(minor, _)| minor);
    Json(json!({"etcdserver": identity::VERSION, "etcdcluster": format!("{cluster}.0")})).into_response()
}

/// An alarm that `/health` ignores, as `?exclude=NOSPACE`.
#[derive(Deserialize)]
struct Exclude {
    #[serde(default)]
    exclude: String,
}

/// As in etcd: the boolean is text, and the reason is empty if the member is healthy. It is unhealthy while writes are
/// refused because the store is full.
async fn health(State(api): State<EtcdApi>, Query(asked): Query<Exclude>) -> Response {
    let reason = match api.behind.status().await {
        Ok(status) if status.no_space && asked.exclude != "NOSPACE" => "ALARM NOSPACE".to_owned(),
        Ok(_) => return Json(json!({"health": "true", "reason": ""})).into_response(),
        Err(error) => refusal(error).message().to_owned(),
    };
    (StatusCode::SERVICE_UNAVAILABLE, Json(json!({"health": "false", "reason": reason}))).into_response()
}

/// Whether the member is alive. If not, a restart may help. A full store does not count.
async fn livez(State(api): State<EtcdApi>, RawQuery(query): RawQuery) -> Response {
    checks(&api, query.as_deref(), &["serializable_read"]).await
}

/// Whether clients can be sent here.
async fn readyz(State(api): State<EtcdApi>, RawQuery(query): RawQuery) -> Response {
    checks(&api, query.as_deref(), &["data_corruption", "serializable_read", "linearizable_read"]).await
}

/// `ok`; with `?verbose` also a line for each check. Failed checks are always listed. One request to the store serves
/// for all checks.
async fn checks(api: &EtcdApi, query: Option<&str>, names: &[&str]) -> Response {
    let failed = api.behind.status().await.err().map(refusal);
    let lines = names.iter().map(|name| match &failed {
        None => format!("[+]{name} ok\n"),
        Some(status) => format!("[-]{name} failed: {}\n", status.message()),
    });
    let verbose = query.is_some_and(|query| query.split('&').any(|part| part.split('=').next() == Some("verbose")));
    match failed {
        Some(_) => (StatusCode::SERVICE_UNAVAILABLE, lines.collect::<String>()).into_response(),
        None if verbose => (lines.collect::<String>() + "ok\n").into_response(),
        None => "ok\n".into_response(),
    }
}

/// Refuses what a web page could have sent.
async fn not_a_page(request: Request, next: Next) -> Response {
    let refuse = |why: &'static str| (StatusCode::FORBIDDEN, why).into_response();
    let headers = request.headers();
    if headers.contains_key(header::ORIGIN) {
        return refuse("regrow: web pages may not use the store: this request names an Origin\n");
    }
    let info = request.extensions().get::<TcpConnectInfo>();
    let on_loopback = info.and_then(TcpConnectInfo::local_addr).is_some_and(|address| address.ip().is_loopback());
    // With TLS a page's own name does not work: the certificate is not for it.
    let sealed = request.extensions().get::<Peer>().is_some_and(Peer::is_private);
    if on_loopback && !sealed && !headers.contains_key(header::AUTHORIZATION) && !is_of_this_machine(headers, &request)
    {
        return refuse("regrow: on loopback ask for the store by its address, `localhost`, or a name without dots\n");
    }
    next.run(request).await
}

/// Whether the `Host` (or HTTP/2's `:authority`) cannot be a name in the DNS of a page's owner.
fn is_of_this_machine(headers: &HeaderMap, request: &Request) -> bool {
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok());
    let host = host.or_else(|| request.uri().authority().map(|authority| authority.as_str())).unwrap_or("localhost");
    let is_six = host.starts_with('[');
    let name = match host.rsplit_once(':') {
        Some((name, port)) if !is_six || !port.ends_with(']') => name,
        _ => host,
    };
    let name = name.trim_start_matches('[').trim_end_matches(']');
    name.parse::<IpAddr>().is_ok() || !name.contains('.') || name.ends_with(".localhost")
}

#[cfg(test)]
mod tests {
    use axum::body::Body;

    use super::*;

    /// Addresses, and names that cannot be in a public DNS.
    #[test]
    fn hosts_of_this_machine() {
        for (host, expect) in [
            ("127.0.0.1:2379", true),
            ("127.0.0.1", true),
            ("[::1]:2379", true),
            ("[::1]", true),
            ("localhost:2379", true),
            ("node-1:2379", true),
            ("a.localhost", true),
            ("http---127.0.0.1-2379", false),
            ("page.example:2379", false),
            ("127.0.0.1.page.example", false),
        ] {
            let request = Request::builder().header(header::HOST, host).body(Body::empty()).expect("a request");
            assert_eq!(is_of_this_machine(request.headers(), &request), expect, "{host}");
        }
    }
}
