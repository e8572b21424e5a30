//! The table of permissions: what each request to an HTTP API asks for.

use std::{net::SocketAddr, sync::Arc};

use axum::{body::Body, routing::get};
use http::{Method, Request};
use regrow_control::access::{
    Access::{Read, Write},
    Asked,
};
use regrow_model::Kind;
use regrow_serve::{
    access::{Origin, Peer},
    mount::{Api, Permissions, RequestLine, mount},
};
use tonic::codegen::Service;

use super::server::{Server, secret};
use crate::unavailable::{Unavailable, apis};

/// Every route of every API has an entry in the table, and lies below the prefix of its API.
#[tokio::test]
async fn every_route_has_an_entry() {
    let apis = apis(Arc::new(Unavailable));
    let permissions = Permissions::of(&apis);
    for api in &apis {
        assert!(!api.paths().is_empty());
        for path in api.paths() {
            let asked = permissions.asked(RequestLine { method: &Method::GET, path, query: "" });
            assert!(asked.is_some(), "{path} needs an entry in the permissions of its API");
            assert!(path.starts_with(api.prefix()), "{path} is not below {}", api.prefix());
        }
    }
}

/// A route without an entry is for administrators only.
#[tokio::test]
async fn a_route_without_an_entry_is_shut() {
    let server = Server::start().await;
    let routes = || mount(vec![Api::new("/new", &[]).route("/new/route", get(async || "open"))], server.guard.clone());
    let origin = Origin::Tcp { remote: SocketAddr::from(([10, 0, 0, 9], 4242)), tls: true, user: None };
    let peer = Peer { origin, certificate: None };
    for (caller, expect) in [("reader", 403), ("operator", 403), ("admin", 200)] {
        let request = Request::get("/new/route").header("token", secret(caller)).extension(peer.clone());
        let request = request.body(Body::empty()).expect("a request");
        assert_eq!(routes().call(request).await.expect("infallible").status(), expect, "{caller}");
    }
}

/// What requests ask for, and that unknown paths have no entry.
#[tokio::test]
async fn requests_ask() {
    let permissions = Permissions::of(&apis(Arc::new(Unavailable)));
    for (method, path, expect) in [
        (Method::GET, "/api/health", Some(Asked::Health)),
        (Method::GET, "/api/status", Some(Asked::Overview(Kind::Cluster))),
        (Method::GET, "/api/hosts", Some(Asked::Objects(Read, Kind::Node))),
        (Method::GET, "/api/usage", Some(Asked::Overview(Kind::Cluster))),
        (Method::GET, "/metrics", Some(Asked::Overview(Kind::Cluster))),
        (Method::GET, "/api/members?status=alive", Some(Asked::Overview(Kind::Node))),
        (Method::POST, "/api/plan", Some(Asked::Objects(Read, Kind::Cluster))),
        (Method::POST, "/api/apply", Some(Asked::Objects(Write, Kind::Cluster))),
        (Method::POST, "/api/halt", Some(Asked::Objects(Write, Kind::Cluster))),
        (Method::POST, "/api/groups/web/scale", Some(Asked::Objects(Write, Kind::Group))),
        (Method::GET, "/api/groups/web/logs", Some(Asked::Objects(Read, Kind::Group))),
        (Method::GET, "/api/instances/web-0/logs", Some(Asked::Objects(Read, Kind::Instance))),
        (Method::GET, "/api/explain/template/haproxy", Some(Asked::Objects(Read, Kind::Template))),
        (Method::GET, "/api/explain/%67roup/web", Some(Asked::Maintenance("explain an object of an unknown kind"))),
        (Method::GET, "/api/events?object=group%2Fweb", Some(Asked::Objects(Read, Kind::Group))),
        (Method::GET, "/api/events?last=3&object=job/x", Some(Asked::Objects(Read, Kind::Job))),
        (Method::GET, "/api/events", Some(Asked::Objects(Read, Kind::Cluster))),
        (Method::POST, "/api/docker/nodes/n1/layers", Some(Asked::Objects(Read, Kind::Cluster))),
        (Method::POST, "/api/docker/nodes/layers/find", Some(Asked::Objects(Write, Kind::Cluster))),
        (Method::POST, "/api/docker/nodes/n1/prune", Some(Asked::Objects(Write, Kind::Cluster))),
        (Method::PUT, "/api/docker/nodes/n1/image?name=/layers", Some(Asked::Objects(Write, Kind::Cluster))),
        (Method::GET, "/api/doctor/nodes/n1/findings", Some(Asked::Objects(Read, Kind::Cluster))),
        (Method::POST, "/api/gossip/event", Some(Asked::Objects(Write, Kind::Node))),
        (Method::POST, "/api/gossip/keys", Some(Asked::Members("read or change the keys of gossip"))),
        (Method::POST, "/ansible/role/", Some(Asked::Objects(Write, Kind::Job))),
        (Method::POST, "/ansible/set_eip", Some(Asked::Objects(Write, Kind::Job))),
        (Method::GET, "/ansible/adhoc/?host=a", Some(Asked::Objects(Write, Kind::Job))),
        (Method::HEAD, "/ansible/adhoc", Some(Asked::Objects(Write, Kind::Job))),
        (Method::GET, "/ansible/unheard-of", Some(Asked::Objects(Write, Kind::Job))),
        (Method::GET, "/ansible/results/0123456789abcdef", Some(Asked::Objects(Read, Kind::Job))),
        (Method::GET, "/api/jobs/nightly", Some(Asked::Objects(Read, Kind::Job))),
        (Method::POST, "/api/runs", Some(Asked::Objects(Write, Kind::Job))),
        (Method::POST, "/api/runs/0123456789abcdef/cancel", Some(Asked::Objects(Write, Kind::Job))),
        (Method::GET, "/api/runs/0123456789abcdef/events", Some(Asked::Objects(Read, Kind::Job))),
        (Method::GET, "/api/workers", Some(Asked::Objects(Read, Kind::Job))),
        (Method::GET, "/api/openapi.json", Some(Asked::Objects(Read, Kind::Job))),
        (Method::GET, "/api/schedules", Some(Asked::Objects(Read, Kind::Schedule))),
        (Method::POST, "/api/chat/slack", Some(Asked::Signed)),
        (Method::POST, "/api/notify/ops/test", Some(Asked::Objects(Write, Kind::Cluster))),
        (Method::POST, "/api/hooks/nightly", Some(Asked::Signed)),
        (Method::GET, "/api/tokens", Some(Asked::Credentials(Read))),
        (Method::POST, "/api/tokens/ci/revoke", Some(Asked::Credentials(Write))),
        (Method::GET, "/api/unknown", None),
        (Method::GET, "/api/openapi.json/more", None),
        (Method::GET, "/api/health/more", None),
        (Method::GET, "//api//tokens", None),
    ] {
        let (path, query) = path.split_once('?').unwrap_or((path, ""));
        assert_eq!(permissions.asked(RequestLine { method: &method, path, query }), expect, "{method} {path}");
    }
}
