//! The routes below `/api/routes`.

use crate::decide::canary::Reading;
use crate::decide::renewal;
use crate::state::submit;
use crate::wire::{AUTHORITY, COUNTERS, HISTORY, OWN_HISTORY, OWN_TRAFFIC, RETRY, ROUTES, TRAFFIC};
use crate::{History, HistoryRequest, Proxy, Traffic};
use axum::Json;
use axum::extract::{Path, State};
use axum::http::Method;
use regrow_api::mount::{Api, Permission, not_found, usage};
use regrow_api::openapi::JsonBody;
use regrow_api::wire::Refusal;
use regrow_control::access::{Access, Asked};
use regrow_model::proxy::DnsName;
use regrow_model::{Domain, Kind};
use regrow_node::clock::now;
use regrow_proxy_planner::{self as route, Request, RouteStatus};
use std::sync::Arc;

const PERMISSIONS: &[Permission] = &[
    ("/api/routes/*", |request| Asked::Objects(request.access(), Kind::Route)),
    ("/api/routes/history/*", |_| Asked::Objects(Access::Read, Kind::Route)),
];

/// Each is a file to read on every node.
const HISTORY_ROUTES_MAX: usize = 200;

type Backend = State<Arc<Proxy>>;

pub(crate) fn api(proxy: Arc<Proxy>) -> Api {
    Api::new(ROUTES, PERMISSIONS)
        .get(ROUTES, "The routes, with their certificates and their problems.", routes)
        .get(TRAFFIC, "The requests, errors and latency of the last hour, summed over all nodes.", traffic)
        .internal(Method::GET, OWN_TRAFFIC, "The traffic of this node.", own_traffic)
        .post(HISTORY, "The traffic of some routes over up to a week, summed over all nodes.", history)
        .internal(Method::POST, OWN_HISTORY, "The history of this node.", own_history)
        .internal(Method::GET, &format!("{COUNTERS}/{{group}}"), "This node's counters of a group's canary.", counters)
        .get(AUTHORITY, "The certificate of the CA for private domains.", authority)
        .post(RETRY, "Tries failed certificates and DNS records again now, and names their domains.", retry)
        .with_state(proxy)
}

async fn routes(proxy: Backend) -> Result<Json<Vec<RouteStatus>>, Refusal> {
    Ok(Json(proxy.agent.report(|it| route::statuses(&it.view)).await?))
}

async fn traffic(proxy: Backend) -> Result<Json<Traffic>, Refusal> {
    Ok(Json(proxy.traffic().await?))
}

async fn own_traffic(proxy: Backend) -> Json<Traffic> {
    Json(proxy.own_traffic().await)
}

async fn history(proxy: Backend, body: JsonBody<HistoryRequest>) -> Result<Json<History>, Refusal> {
    Ok(Json(proxy.history(&history_request(body)?).await?))
}

async fn own_history(proxy: Backend, body: JsonBody<HistoryRequest>) -> Result<Json<History>, Refusal> {
    Ok(Json(proxy.own_history(history_request(body)?).await?))
}

fn history_request(body: JsonBody<HistoryRequest>) -> Result<HistoryRequest, Refusal> {
    let request: HistoryRequest = body.read()?;
    if request.routes.len() > HISTORY_ROUTES_MAX {
        return Err(usage(format!("ask for at most {HISTORY_ROUTES_MAX} routes at a time")));
    }
    Ok(request)
}

async fn counters(proxy: Backend, Path(group): Path<String>) -> Result<Json<Reading>, Refusal> {
    Ok(Json(proxy.counters(regrow_api::mount::name(&group)?).await?))
}

async fn authority(proxy: Backend) -> Result<Json<String>, Refusal> {
    let certificate =
        proxy.agent.inspect(|it| Some(it.view().proxy_keys.as_ref()?.authority.as_ref()?.certificate.clone()));
    let missing = "there is no authority yet: it is created for the first domain under .localhost, .test or .internal";
    certificate.await?.map(Json).ok_or_else(|| not_found(missing.to_owned()))
}

async fn retry(proxy: Backend) -> Result<Json<Vec<Domain>>, Refusal> {
    proxy.agent.check_store()?;
    let mut domains = Vec::new();
    for (domain, old) in proxy.agent.inspect(|state| state.view().dns_names.clone()).await? {
        if old.failure.is_some() || old.owned.is_empty() {
            let old = Box::new(DnsName::clone(&old));
            let new = Box::new(DnsName { check_at: now(), ..*old.clone() });
            // It fails if the leader is at work on that name just now.
            if submit(&proxy.agent, Request::DnsName { domain: domain.clone(), old, new }).await.is_ok() {
                domains.push(domain);
            }
        }
    }
    for (domain, old) in proxy.agent.inspect(|it| it.view().certificates.clone()).await? {
        if let Some(new) = renewal::retried(&old, now()) {
            submit(
                &proxy.agent,
                Request::Certificate { domain: domain.clone(), old: Box::new((*old).clone()), new: new.into() },
            )
            .await?;
            domains.push(domain);
        }
    }
    domains.sort();
    domains.dedup();
    Ok(Json(domains))
}
