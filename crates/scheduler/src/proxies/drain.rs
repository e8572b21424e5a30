//! A draining instance is stopped when no proxy has a request on it.

use super::runs_proxy;
use regrow_model::observed::Endpoint;
use regrow_model::spec::Route;
use regrow_model::{Entry, Name, Time, View};
use std::time::Duration;

/// The share of a route's `wait` that the last instance may spend on its old requests. Its replacement needs the rest.
const WAIT_DIVISOR: u32 = 6;

/// Longest wait for the connections of other instances. Pools keep theirs open for ever, so it is short.
const LINK_TIMEOUT: Duration = Duration::from_secs(10);
/// The same while new connections wait for the replacement.
const LINK_AWAITED: Duration = Duration::from_secs(3);

/// Why a draining endpoint must go on running, and until when at most.
///
/// Each proxy must confirm, because silence can mean that it still sends requests. A service without a route waits only for a
/// proxy that reports requests: its route may just have been changed or removed.
pub(crate) fn hold(view: &View, service: &Name, endpoint: &Entry<Endpoint>, now: Time) -> Option<(String, Time)> {
    let holds = [by_routes(view, service, endpoint), by_links(view, service, endpoint)];
    holds.into_iter().flatten().filter(|(_, until)| now < *until).max_by_key(|(_, until)| *until)
}

fn by_links(view: &View, service: &Name, endpoint: &Entry<Endpoint>) -> Option<(String, Time)> {
    let mut callers =
        view.proxies.iter().filter(|(node, proxy)| proxy.links.contains(service) && view.nodes.contains_key(*node));
    let why = callers.find_map(|(node, proxy)| {
        match proxy.drains.get(&endpoint.instance).filter(|it| it.endpoint == endpoint.revision) {
            None => Some(format!("the proxy on {node} has not confirmed that it is out of rotation")),
            Some(report) => report.has_callers.then(|| format!("instances on {node} have connections to it")),
        }
    });
    let limit = if view.healthy(service).next().is_some() { LINK_TIMEOUT } else { LINK_AWAITED };
    why.zip(Some(endpoint.since.after(limit)))
}

fn by_routes(view: &View, service: &Name, endpoint: &Entry<Endpoint>) -> Option<(String, Time)> {
    let routes = view.routes.values().map(|it| &it.spec).filter(|route| route.service.as_ref() == Some(service));
    let timeout = routes.clone().map(|route| route.timeout.0).max();
    let (mut limit, mut why) = (timeout.unwrap_or(Route::default().timeout.0), None);
    // Gossip can be wrong about a node, so its proxy counts until its lease ends.
    for node in view.nodes.keys().filter(|node| runs_proxy(view, node)) {
        let report = view.proxies.get(node).and_then(|proxy| proxy.drains.get(&endpoint.instance));
        let report = report.filter(|it| it.endpoint == endpoint.revision);
        if report.is_some_and(|it| it.is_busy) {
            why = Some(format!("the proxy on {node} has requests or connections on it"));
        } else if report.is_none() && timeout.is_some() && why.is_none() {
            why = Some(format!("the proxy on {node} has not confirmed that it is out of rotation"));
        }
        if report.is_some_and(|it| it.is_awaited) {
            limit = routes.clone().map(|route| route.wait.0 / WAIT_DIVISOR).fold(limit, Ord::min);
        }
    }
    why.zip(Some(endpoint.since.after(limit)))
}
