//! Every route, with the tokens of one app. `tests/isolation/tokens.sh` shows that the open ones leave out other apps.

use super::server::secret;
use super::stopped_agent::StoppedAgent;
use axum::body::Body;
use http::{Request, StatusCode};
use regrow_api::access::{Audit, Guard, Origin, Peer};
use regrow_api::mount::{Api, mount};
use regrow_model::access::Seal;
use serde_json::json;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use tonic::codegen::Service;

/// Each path names the app `shop`. The neighbour deploys `blog`, and the stranger has no token.
const CALLERS: [&str; 4] = ["stranger", "neighbour", "viewer", "deployer"];

/// The snapshot has the callers that each route admits, so a new route fails this test until it is reviewed. The
/// neighbour is admitted where the handler checks the app, or a key or a signature.
#[tokio::test]
async fn every_route_is_classified_for_the_tokens_of_apps() {
    let agent = StoppedAgent::new().await;
    let paths: BTreeSet<String> = agent.apis.iter().flat_map(Api::paths).cloned().collect();
    let mut routes = mount(agent.apis, guard());
    let mut table = String::new();
    for route in paths {
        let mut open = Vec::new();
        for method in ["GET", "POST", "PUT", "PATCH", "DELETE"] {
            let mut admitted = Vec::new();
            for caller in CALLERS {
                let status = routes.call(request(method, &route, caller)).await.expect("infallible").status();
                if ![StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN, StatusCode::METHOD_NOT_ALLOWED].contains(&status)
                {
                    admitted.push(caller);
                }
            }
            if !admitted.is_empty() {
                open.push(format!("{method} by {}", admitted.join(", ")));
            }
        }
        let class = if open.is_empty() { "closed".to_owned() } else { open.join("; ") };
        table += &format!("{route}: {class}\n");
    }
    insta::assert_snapshot!("routes", table);
}

fn guard() -> Guard {
    let guard = Guard::by_credentials(4_000_000, Audit::off());
    for (caller, role, scope, deploys) in [
        ("neighbour", "operator", "deploy/blog", json!({"blog": []})),
        ("viewer", "reader", "deploy/shop", json!({})),
        ("deployer", "operator", "deploy/shop", json!({"shop": []})),
    ] {
        let seal = Seal::of(&secret(caller));
        let record = json!({
            "seal": seal, "role": role, "kinds": [scope], "deploys": deploys, "created": 0, "created_by": "the test"
        });
        guard.set_token(caller, serde_json::from_value(record).expect("a token"), 1);
    }
    guard
}

fn request(method: &str, route: &str, caller: &str) -> Request<Body> {
    let parts = route.split('/').map(|part| match part {
        "{kind}" => "deploy",
        _ if part.starts_with('{') => "shop",
        _ => part,
    });
    let query = match route {
        "/api/events" => "?object=deploy/shop",
        "/api/backups" => "?app=shop",
        _ => "",
    };
    let body = match route {
        "/api/backups/take" | "/api/backups/verify" => r#"{"app": "shop"}"#,
        "/api/backups/move" | "/api/backups/move/plan" => r#"{"source": {"instance": "shop-0"}}"#,
        _ if route.starts_with("/api/backups/") => r#"{"selection": {"app": "shop"}}"#,
        _ => "{}",
    };
    let origin = Origin::Tcp { remote: SocketAddr::from(([10, 0, 0, 9], 4242)), tls: true, user: None };
    Request::builder()
        .method(method)
        .uri(Vec::from_iter(parts).join("/") + query)
        .header("content-type", "application/json")
        .header("token", if caller == "stranger" { String::new() } else { secret(caller) })
        .extension(Peer { origin, certificate: None })
        .body(Body::from(body))
        .expect("a request")
}
