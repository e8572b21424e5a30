//! The metrics of this node's proxy, and of the certificates.

use crate::{Proxy, Series};
use regrow_control::metrics::MetricKind::{Counter, Gauge, Histogram};
use regrow_control::metrics::Page;
use regrow_proxy_planner::issuers;
use std::sync::Arc;

/// The default buckets of Prometheus' clients, and one for requests that nearly time out.
const BOUNDS_MS: [u32; 12] = [5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000];

pub(crate) async fn page(proxy: Arc<Proxy>) -> Page {
    let mut page = Page::default();
    let Some(is_up) = proxy.state.borrow().as_ref().map(|state| state.problem.is_none()) else { return page };
    page.single("regrow_proxy_up", Gauge, "Whether HAProxy runs with all its listeners.", u8::from(is_up).into());

    let routes = proxy.own_traffic().await.routes;
    let mut add = |[of_route, of_endpoint]: [&'static str; 2], kind, help, value: fn(&Series) -> f64| {
        let mut metric = page.metric(of_route, kind, help);
        routes.iter().for_each(|(name, route)| metric.add(&[("route", name.as_str())], value(&route.all)));
        let mut metric = page.metric(of_endpoint, kind, help);
        for (name, route) in &routes {
            route
                .instances
                .iter()
                .for_each(|(id, it)| metric.add(&[("route", name.as_str()), ("endpoint", id)], value(it)));
        }
    };
    let names = ["regrow_route_requests_total", "regrow_route_endpoint_requests_total"];
    add(names, Counter, "Requests, or TCP connections.", |it| it.total.requests as f64);
    let names = ["regrow_route_errors_total", "regrow_route_endpoint_errors_total"];
    add(names, Counter, "Requests with a status of 500 or above, or without an answer.", |it| it.total.errors as f64);
    let names = ["regrow_route_response_seconds_total", "regrow_route_endpoint_response_seconds_total"];
    add(names, Counter, "Sum of the times until responses began.", |it| it.total.response_ms as f64 / 1e3);
    let names = ["regrow_route_open_requests", "regrow_route_endpoint_open_requests"];
    add(names, Gauge, "Requests and connections in progress.", |it| it.active as f64);
    let mut metric = page.metric("regrow_route_latency_seconds", Histogram, "Times until responses began.");
    for (name, route) in &routes {
        let times = &route.all.total.latencies;
        let bounds = BOUNDS_MS.map(|ms| f64::from(ms) / 1e3);
        let buckets = Vec::from_iter(bounds.into_iter().zip(times.buckets(&BOUNDS_MS)));
        metric.histogram(&[("route", name.as_str())], &buckets, times.count(), times.sum_ms() as f64 / 1e3);
    }

    let certificates = proxy.agent.report(|it| {
        let records = issuers(&it.view).into_keys().filter_map(|domain| it.view.certificates.get_key_value(domain));
        records.map(|(domain, record)| (domain.clone(), record.clone())).collect::<Vec<_>>()
    });
    let certificates = certificates.await.unwrap_or_default();
    let mut metric = page.metric(
        "regrow_route_certificate_expiry_timestamp_seconds",
        Gauge,
        "When the certificate of a domain ends.",
    );
    for (domain, record) in &certificates {
        record.issued.iter().for_each(|it| metric.add(&[("domain", domain.as_str())], (it.not_after.0 / 1_000) as f64));
    }
    let mut metric =
        page.metric("regrow_route_certificate_failures", Gauge, "Failed attempts in a row to get a certificate.");
    for (domain, record) in &certificates {
        metric.add(&[("domain", domain.as_str())], record.failure.as_ref().map_or(0, |it| it.count).into());
    }

    let names = proxy.agent.report(|state| state.view.dns_names.clone()).await.unwrap_or_default();
    let mut metric =
        page.metric("regrow_route_dns_failures", Gauge, "Failed attempts in a row to update a domain in DNS.");
    for (domain, record) in &names {
        metric.add(&[("domain", domain.as_str())], record.failure.as_ref().map_or(0, |failure| failure.count).into());
    }
    let mut metric =
        page.metric("regrow_route_dns_stale_addresses", Gauge, "Addresses of lost nodes that a domain has in DNS.");
    for (domain, record) in &names {
        metric.add(&[("domain", domain.as_str())], record.stale.len() as f64);
    }
    page
}
