//! The table of permissions: what each request to an HTTP API asks for.

use std::{net::SocketAddr, sync::Arc};

use axum::{
    body::{Body, Bytes},
    routing::{get, post},
};
use futures_util::FutureExt;
use http::{Method, Request};
use regrow_api::{
    access::{Certificate, CertificateKind, Origin, Peer},
    mount::{Api, Permission, Permissions, RequestLine, mount},
};
use regrow_control::access::{
    Access::{Read, Write},
    Asked,
};
use regrow_model::Kind;
use std::sync::atomic::{AtomicBool, Ordering};
use tonic::codegen::Service;

use super::server::{Server, secret};
use super::stopped_agent::StoppedAgent;

/// Every route of every API has an entry in the table, and lies below the prefix of its API.
#[tokio::test]
async fn every_route_has_an_entry() {
    let apis = StoppedAgent::new().await.apis;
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

/// Checks the permission that each request needs, and that unknown paths have no entry.
#[tokio::test]
async fn requests_ask() {
    let permissions = Permissions::of(&StoppedAgent::new().await.apis);
    for (method, path, expect) in [
        (Method::GET, "/api/health", Some(Asked::Health)),
        (Method::GET, "/api/status", Some(Asked::viewer_or(&Asked::Overview(Kind::Cluster)))),
        (Method::GET, "/api/hosts", Some(Asked::Objects(Read, Kind::Node))),
        (Method::GET, "/api/usage", Some(Asked::viewer_or(&Asked::Overview(Kind::Cluster)))),
        (Method::GET, "/metrics", Some(Asked::Overview(Kind::Cluster))),
        (Method::GET, "/api/members?status=alive", Some(Asked::Overview(Kind::Node))),
        (Method::POST, "/api/plan", Some(Asked::Objects(Read, Kind::Cluster))),
        (Method::POST, "/api/apply", Some(Asked::Objects(Write, Kind::Cluster))),
        (Method::POST, "/api/halt", Some(Asked::Objects(Write, Kind::Cluster))),
        (Method::POST, "/api/groups/web/scale", Some(Asked::Objects(Write, Kind::Group))),
        (Method::GET, "/api/groups/web/logs", Some(Asked::viewer_or(&Asked::Objects(Read, Kind::Group)))),
        (Method::GET, "/api/instances/web-0/logs", Some(Asked::viewer_or(&Asked::Objects(Read, Kind::Instance)))),
        (Method::GET, "/api/explain/template/haproxy", Some(Asked::SomeObjects(Read, Kind::Template))),
        (Method::GET, "/api/explain/%67roup/web", Some(Asked::Maintenance("explain an object of an unknown kind"))),
        (Method::GET, "/api/events?object=group%2Fweb", Some(Asked::viewer_or(&Asked::SomeObjects(Read, Kind::Group)))),
        (Method::GET, "/api/events?last=3&object=job/x", Some(Asked::viewer_or(&Asked::SomeObjects(Read, Kind::Job)))),
        (Method::GET, "/api/events", Some(Asked::SomeObjects(Read, Kind::Cluster))),
        (Method::POST, "/api/docker/nodes/n1/layers", Some(Asked::Objects(Read, Kind::Cluster))),
        (Method::POST, "/api/docker/nodes/layers/find", Some(Asked::Objects(Write, Kind::Cluster))),
        (Method::POST, "/api/docker/nodes/n1/prune", Some(Asked::Objects(Write, Kind::Cluster))),
        (Method::PUT, "/api/docker/nodes/n1/image?name=/layers", Some(Asked::Objects(Write, Kind::Cluster))),
        (Method::GET, "/api/doctor/nodes/n1/findings", Some(Asked::Objects(Read, Kind::Cluster))),
        (Method::POST, "/api/gossip/event", Some(Asked::Objects(Write, Kind::Node))),
        (Method::POST, "/api/gossip/keys", Some(Asked::Members("read or change the keys of gossip"))),
        (Method::POST, "/ansible/role/", Some(Asked::SomeObjects(Write, Kind::Job))),
        (Method::POST, "/ansible/set_eip", Some(Asked::SomeObjects(Write, Kind::Job))),
        (Method::GET, "/ansible/adhoc/?host=a", Some(Asked::SomeObjects(Write, Kind::Job))),
        (Method::HEAD, "/ansible/adhoc", Some(Asked::SomeObjects(Write, Kind::Job))),
        (Method::GET, "/ansible/unheard-of", Some(Asked::SomeObjects(Write, Kind::Job))),
        (Method::GET, "/ansible/results/0123456789abcdef", Some(Asked::SomeObjects(Read, Kind::Job))),
        (Method::GET, "/api/jobs/nightly", Some(Asked::SomeObjects(Read, Kind::Job))),
        (Method::POST, "/api/runs", Some(Asked::SomeObjects(Write, Kind::Job))),
        (Method::POST, "/api/runs/0123456789abcdef/cancel", Some(Asked::SomeObjects(Write, Kind::Job))),
        (Method::GET, "/api/runs/0123456789abcdef/events", Some(Asked::SomeObjects(Read, Kind::Job))),
        (Method::GET, "/api/workers", Some(Asked::Objects(Read, Kind::Job))),
        (Method::GET, "/api/openapi.json", Some(Asked::Store)),
        (Method::GET, "/api/schedules", Some(Asked::Objects(Read, Kind::Schedule))),
        (Method::POST, "/api/chat/slack", Some(Asked::Signed)),
        (Method::GET, "/api/routes", Some(Asked::Objects(Read, Kind::Route))),
        (Method::POST, "/api/network/probe", Some(Asked::Objects(Write, Kind::Cluster))),
        (Method::POST, "/api/routes/retry", Some(Asked::Objects(Write, Kind::Route))),
        (Method::POST, "/api/notify/silences", Some(Asked::Objects(Write, Kind::Cluster))),
        (Method::POST, "/api/notify/unsilence", Some(Asked::Objects(Write, Kind::Cluster))),
        (Method::POST, "/api/notify/ops/test", Some(Asked::Objects(Write, Kind::Cluster))),
        (Method::POST, "/api/hooks/nightly", Some(Asked::Signed)),
        (Method::POST, "/api/certificates/renew", Some(Asked::Signed)),
        (Method::POST, "/api/cluster/join", Some(Asked::Signed)),
        (Method::POST, "/api/cluster/join-tokens", Some(Asked::Credentials(Write))),
        (Method::GET, "/api/cluster/authority", Some(Asked::Public)),
        (Method::POST, "/api/cluster/keys/authority", Some(Asked::Maintenance("fetch the cluster's keys"))),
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

/// No route reads the body of a request that it refuses to its caller.
#[tokio::test]
async fn rights_are_checked_before_the_body() {
    let server = Server::start().await;
    let agent = StoppedAgent::new().await;
    let paths: Vec<String> = agent.apis.iter().flat_map(Api::paths).cloned().collect();
    let mut routes = mount(agent.apis, server.guard.clone());
    let origin = Origin::Tcp { remote: SocketAddr::from(([10, 0, 0, 9], 4242)), tls: true, user: None };
    let mut refused = 0;
    // A signature covers the body, and a form or a login has its credentials there.
    let needs_body = |path: &str| ["hooks/", "/chat/", "/change", "/login"].iter().any(|part| path.contains(part));
    for path in paths.iter().filter(|path| !needs_body(path)) {
        let parts = path.split('/').map(|part| if part.starts_with('{') { "a" } else { part });
        let path = parts.collect::<Vec<_>>().join("/");
        for (method, token) in [Method::POST, Method::PUT].iter().flat_map(|it| [(it, None), (it, Some("reader"))]) {
            let was_read = Arc::new(AtomicBool::new(false));
            let flag = was_read.clone();
            let body = futures_util::stream::once(async move {
                flag.store(true, Ordering::SeqCst);
                Ok::<_, std::convert::Infallible>("{}")
            });
            let mut request = Request::builder().method(method).uri(&path).header("content-type", "application/json");
            if let Some(token) = token {
                request = request.header("token", secret(token));
            }
            let request = request.extension(Peer { origin, certificate: None }).body(Body::from_stream(body));
            let status = routes.call(request.expect("a request")).await.expect("infallible").status();
            if matches!(status.as_u16(), 401 | 403) {
                refused += 1;
                assert!(!was_read.load(Ordering::SeqCst), "{method} {path} as {token:?}");
            }
        }
    }
    assert!(refused > 500, "{refused}");
}

/// A worker's certificate opens only the routes of the uplink.
#[tokio::test]
async fn a_worker_gets_no_further_than_a_stranger() {
    let (server, agent) = (Server::start().await, StoppedAgent::new().await);
    let paths: Vec<String> = agent.apis.iter().flat_map(Api::paths).cloned().collect();
    let mut routes = mount(agent.apis, server.guard.clone());
    let origin = Origin::Tcp { remote: SocketAddr::from(([10, 0, 0, 9], 4242)), tls: true, user: None };
    let kind = CertificateKind::Worker { addresses: Vec::new() };
    let worker = Arc::new(Certificate { subject: "n1".to_owned(), kind, serial: "1".to_owned() });
    let mut status = async |method: &str, path: &str, certificate, token: Option<&str>| {
        let request = Request::builder().method(method).uri(path).header("content-type", "application/json");
        let request = token.into_iter().fold(request, |request, token| request.header("token", secret(token)));
        let request = request.extension(Peer { origin, certificate }).body(Body::from("{}")).expect("a request");
        routes.call(request).await.expect("infallible").status().as_u16()
    };
    let mut opened = std::collections::BTreeSet::new();
    for route in &paths {
        let path =
            Vec::from_iter(route.split('/').map(|part| if part.starts_with('{') { "a" } else { part })).join("/");
        for method in ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"] {
            let answer = status(method, &path, Some(worker.clone()), None).await;
            if answer != 403 && answer != status(method, &path, None, None).await {
                opened.insert(route.as_str());
            }
        }
    }
    assert!(paths.len() > 150, "{}", paths.len());
    // `tests/backups/access.sh` shows that a worker gets only its own repositories.
    let repositories = ["/api/backup-repositories/{name}/", "/api/backup-repositories/{name}/{*file}"];
    let others = ["/api/program-files/{sha256}", "/api/uplink", "/api/uplink/files/{name}"];
    assert_eq!(Vec::from_iter(opened), [&repositories[..], &others].concat());
    assert_eq!(status("PUT", "/api/uplink", None, Some("operator")).await, 403);
}

/// A reader's requests wait for each other, and for nobody else's.
#[tokio::test]
async fn a_caller_has_a_share() {
    const PERMISSIONS: &[Permission] = &[("/search", |_| Asked::Logs), ("/search/beat", |_| Asked::Store)];
    let server = Server::start().await;
    let routes = Api::new("/search", PERMISSIONS).route("/search", post(async |_: Bytes| "found"));
    let routes = routes.route("/search/beat", post(async |_: Bytes| "alive"));
    let routes = mount(vec![routes], server.guard.clone());
    let origin = Origin::Tcp { remote: SocketAddr::from(([10, 0, 0, 9], 4242)), tls: true, user: None };
    let send = |path: &str, caller: &str, body: Body| {
        let request = Request::post(path).header("content-type", "application/json").header("token", secret(caller));
        let request = request.extension(Peer { origin, certificate: None }).body(body).expect("a request");
        routes.clone().call(request).map(|response| response.expect("infallible").status().as_u16()).boxed()
    };
    let search = |caller: &str, body: Body| send("/search", caller, body);
    let endless = || Body::from_stream(futures_util::stream::pending::<Result<Bytes, std::io::Error>>());
    let (mut first, mut of_operator) = (search("reader", endless()), search("operator", endless()));
    assert_eq!(((&mut first).now_or_never(), (&mut of_operator).now_or_never()), (None, None));
    let mut second = search("reader", Body::empty());
    assert_eq!((&mut second).now_or_never(), None);
    assert_eq!(search("operator", Body::empty()).await, 200);
    // Neither the search nor slow bodies without a length hold up the caller's other requests.
    let mut slow = [(); 9].map(|()| send("/search/beat", "reader", endless()));
    assert!(slow.iter_mut().all(|request| request.now_or_never().is_none()));
    assert_eq!(send("/search/beat", "reader", Body::from("{}")).await, 200);
    drop(first);
    assert_eq!(second.await, 200);
    let large = || Body::from(vec![b' '; 9 << 20]);
    assert_eq!((search("reader", large()).await, search("operator", large()).await), (413, 200));
}
