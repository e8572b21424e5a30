//! The OpenAPI document has every route of an agent, and is the committed one.

use super::stopped_agent::StoppedAgent;
use axum::Router;
use axum::body::Body;
use axum::response::Response;
use http::{Request, StatusCode, header};
use regrow_api::access::{Audit, Guard};
use regrow_api::mount::{Api, mount};
use regrow_api::wire::Refusal;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::Path;
use tonic::codegen::Service;

/// The pages for browsers, and the paths at which Consul's API says what it lacks.
const NO_OPERATIONS: [&str; 5] = ["/ui/", "/cgi-bin/", "/v1/acl/", "/v1/agent/token/", "/v1/{*rest}"];

async fn call(routes: &mut Router, method: &str, path: &str) -> Response {
    let request = Request::builder().method(method).uri(path).body(Body::empty()).expect("a request");
    routes.call(request).await.expect("infallible")
}

async fn document(routes: &mut Router) -> String {
    let response = call(routes, "GET", "/api/openapi.json").await;
    assert_eq!(response.status(), StatusCode::OK);
    let bytes = axum::body::to_bytes(response.into_body(), usize::MAX).await.expect("a body");
    String::from_utf8(bytes.into()).expect("text")
}

async fn open_agent() -> (Vec<String>, Router) {
    let apis = StoppedAgent::new().await.apis;
    (apis.iter().flat_map(Api::paths).cloned().collect(), mount(apis, Guard::open(Audit::off())))
}

/// The router itself names the methods of each path, when it refuses another.
#[tokio::test]
async fn every_route_is_described() {
    let (paths, mut routes) = open_agent().await;
    let document: Value = serde_json::from_str(&document(&mut routes).await).expect("JSON");
    let is_operation = |path: &&String| *path != "/" && !NO_OPERATIONS.iter().any(|start| path.starts_with(start));
    let mut missing = Vec::new();
    for path in paths.iter().filter(is_operation) {
        let plain = path.replace("{*", "{");
        let stem = plain.trim_end_matches('/');
        // A path can have a slash at its end or none, and the key of `/v1/kv` can be empty.
        let spellings = [stem.to_owned(), format!("{stem}/"), format!("{stem}/{{key}}")];
        let Some(described) = spellings.iter().find_map(|spelling| document["paths"][spelling].as_object()) else {
            missing.push(path.clone());
            continue;
        };
        let response = call(&mut routes, "TRACE", &plain.replace(['{', '}'], "")).await;
        // Without it, the handler takes all methods.
        let Some(allowed) = response.headers().get(header::ALLOW) else { continue };
        let allowed = allowed.to_str().expect("text").to_lowercase();
        let served = BTreeSet::from_iter(allowed.split(',').filter(|method| *method != "head"));
        assert_eq!(served, described.keys().map(String::as_str).collect(), "{path}");
    }
    assert!(missing.is_empty(), "add these with a description: {missing:?}");
}

#[tokio::test]
async fn operations_have_responses_and_names_of_their_own() {
    let (_, mut routes) = open_agent().await;
    let document: Value = serde_json::from_str(&document(&mut routes).await).expect("JSON");
    let mut ids = BTreeSet::new();
    let paths = document["paths"].as_object().expect("paths");
    for operation in paths.values().flat_map(|methods| methods.as_object().expect("methods").values()) {
        let id = operation["operationId"].as_str().expect("an id");
        assert!(ids.insert(id), "two operations are called {id}");
        let mut statuses = operation["responses"].as_object().expect("responses").keys();
        assert!(statuses.any(|status| status.starts_with('2') || status == "default"), "{id} has no success");
    }
    // schemars numbers types of the same name in the order in which it meets them.
    let schemas = document["components"]["schemas"].as_object().expect("schemas");
    let numbered = Vec::from_iter(
        schemas.keys().filter(|name| name.strip_suffix('2').is_some_and(|stem| schemas.contains_key(stem))),
    );
    assert!(numbered.is_empty(), "give these another name with `#[schemars(rename)]`: {numbered:?}");
}

#[tokio::test]
async fn a_query_that_does_not_fit_gets_the_described_refusal() {
    let (_, mut routes) = open_agent().await;
    for path in ["/api/events?last=x", "/api/audit?last=x", "/api/runs?limit=x"] {
        let response = call(&mut routes, "GET", path).await;
        assert_eq!(response.status(), StatusCode::BAD_REQUEST, "{path}");
        let bytes = axum::body::to_bytes(response.into_body(), usize::MAX).await.expect("a body");
        let refusal: Refusal = serde_json::from_slice(&bytes).expect("a refusal");
        assert!(refusal.error.contains("invalid digit"), "{path}: {}", refusal.error);
    }
}

#[tokio::test]
async fn the_document_is_committed() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/openapi.json");
    let (_, mut routes) = open_agent().await;
    let current = document(&mut routes).await;
    if std::env::var("REGROW_UPDATE").is_ok() {
        std::fs::write(&path, &current).expect("written");
    }
    let committed = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(current == committed, "{} is not what the types make: REGROW_UPDATE=1 writes it", path.display());
}
