//! The HTTP API of a worker. It answers what concerns its own machine, and passes the rest to its control node with the
//! caller's credentials, never with its own.

use super::tokens::KnownTokens;
use super::wire::UPLINK;
use super::{LOST, Uplink};
use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{HeaderValue, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use futures_util::{StreamExt, TryStreamExt};
use regrow_api::AgentError;
use regrow_api::access::{Guard, Origin, Peer};
use regrow_api::http::UNPRIVILEGED;
use regrow_api::mount::{Api, TokenFinder, VIA_WORKER, host, is_covered, mount};
use regrow_api::wire::{Refusal, RefusalKind};
use regrow_client::connection::{AGENT_TO_AGENT, Client};
use regrow_client::credentials::Access;
use regrow_model::Name;
use std::path::Path;
use std::sync::Arc;

/// The routes that mean the agent which gets them.
const OWN: &[&str] = &[
    "/api/health",
    "/api/cluster",
    "/api/cluster/authority",
    "/api/registry",
    "/api/templates/*",
    "/api/join",
    "/api/leave",
    "/api/gossip/tags",
    "/api/gossip/monitor",
    "/api/worker/hold",
    UPLINK,
    "/metrics",
    "/v1/agent/*",
];
/// The exceptions among them.
const NOT_OWN: &[&str] = &["/v1/agent/members", "/v1/agent/force-leave/*"];
/// The routes for which a worker can give its own part, beside the logs of groups and instances.
const OWN_PART: &[&str] = &[
    "/api/status",
    "/api/docker/nodes",
    "/api/usage",
    "/api/logs/search",
    "/api/logs/status",
    "/api/doctor/*",
    "/api/shells/*",
];

struct Forwarder {
    node: Name,
    uplink: Uplink,
    guard: Guard,
    finder: TokenFinder,
    tokens: KnownTokens,
}

/// Mounts the APIs of a worker.
pub(crate) fn with_forwarding(apis: Vec<Api>, guard: Guard, node: Name, uplink: Uplink) -> Router {
    let forwarder = Forwarder {
        node,
        uplink,
        guard: guard.clone(),
        finder: TokenFinder::of(&apis),
        tokens: KnownTokens::default(),
    };
    mount(apis, guard).layer(from_fn_with_state(Arc::new(forwarder), route))
}

async fn route(State(it): State<Arc<Forwarder>>, request: Request, next: Next) -> Result<Response, Refusal> {
    let (path, peer) = (&request.uri().path().to_owned(), request.extensions().get::<Peer>().cloned());
    let is_in = |routes: &[&str]| routes.iter().any(|route| is_covered(route, path));
    let token = it.finder.token(request.uri(), request.headers()).filter(|_| it.guard.asks_for_credentials());
    // Root on the socket and a client's certificate count only on this machine.
    let is_known_only_here = it.guard.asks_for_credentials()
        && token.is_none()
        && peer.as_ref().is_some_and(|peer| peer.certificate.is_some() || matches!(peer.origin, Origin::Unix { .. }));
    let is_own = is_in(OWN) && !is_in(NOT_OWN) || request.headers().contains_key(AGENT_TO_AGENT);
    let has_own_part = is_in(OWN_PART) || is_in(&["/api/groups/*", "/api/instances/*"]) && path.ends_with("/logs");
    if is_own || has_own_part && (is_known_only_here || it.uplink.session().await.is_err()) {
        if let Some(token) = token {
            it.tokens.refresh(&token, &it.guard, &it.uplink).await?;
        }
        return Ok(next.run(request).await);
    }
    if is_known_only_here {
        let error = format!(
            "{} is a worker, and has no rights in the cluster\n  add --token-file, use a context, or run the command on a control node",
            it.node
        );
        return Err(Refusal { kind: RefusalKind::Denied, error });
    }
    Ok(it.forward(request, peer).await?)
}

impl Forwarder {
    async fn forward(&self, mut request: Request, peer: Option<Peer>) -> Result<Response, AgentError> {
        let session = self.uplink.session().await.map_err(|error| AgentError::Unavailable(error.to_string()))?;
        let access = Access { tls_ca: self.uplink.0.control_nodes.access.tls_ca.clone(), ..Access::default() };
        let client = Client::find(Some(&session.http), Path::new(""), &access).map_err(crate::other_agents::refused)?;
        // HTTP/2 has no such header.
        let host = HeaderValue::from_str(host(request.uri(), request.headers()));
        let headers = request.headers_mut();
        headers.extend(host.map(|host| (header::HOST, host)));
        headers.insert(VIA_WORKER, HeaderValue::from_str(self.node.as_str()).expect("a name is ASCII"));
        if !self.guard.is_open_to(peer.as_ref()) {
            headers.insert(UNPRIVILEGED, HeaderValue::from_static("1"));
        }
        // A control node without power closes no connection, so a blocking query or a stream would hang.
        let mut lost = Box::pin(async move { session.calls.closed().await });
        let response = tokio::select! {
            response = client.pass_on(request) => response.map_err(crate::other_agents::refused)?,
            () = &mut lost => return Err(AgentError::Unavailable(LOST.to_owned())),
        };
        Ok(response.map(|body| {
            let parts = Body::new(body).into_data_stream().map_err(std::io::Error::other);
            Body::from_stream(futures_util::stream::try_unfold((parts, lost), async |(mut parts, mut lost)| {
                let part = tokio::select! {
                    biased;
                    part = parts.next() => part.transpose()?,
                    () = &mut lost => return Err(std::io::Error::other(LOST)),
                };
                Ok(part.map(|part| (part, (parts, lost))))
            }))
        }))
    }
}
