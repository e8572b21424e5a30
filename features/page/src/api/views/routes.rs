//! Routes with their certificates and their traffic.

use super::Sources;
use crate::api::chart;
use crate::api::layout::Content;
use crate::api::widgets::{Tone, badge, empty, link, sentence, table, url};
use maud::{Html, html};
use regrow_model::proxy::LOG_NAME;
use regrow_model::{Kind, Name, Time};
use regrow_proxy::{Counts, RECENT_MINUTES, Series, Traffic};
use regrow_proxy_planner::{CertificateStatus, RouteState, RouteStatus};

pub(super) async fn view(from: Sources<'_>) -> Content {
    let status = &from.snapshot.status;
    if status.routes.is_empty() {
        return Content::new("Routes", vec![empty("No group has a `domain`, and the spec has no `routes`.")]);
    }
    let traffic = traffic(from).await;
    let rows = html! {
        @for (name, route) in &traffic.routes {
            tr {
                th { (link("route", name)) }
                (figures(&route.all, traffic.at))
                td { (hour(&route.all, traffic.at, |it| it.requests)) }
            }
        }
    };
    let figures = table(
        &title(),
        &["Route", "Requests", "Errors", "Latency: p50 / p95 / p99", "Open", "Requests, last hour"],
        rows,
    );
    let rows = html! {
        @for proxy in &status.proxies {
            tr {
                th { (link("node", &proxy.node)) }
                td { (badge(if proxy.problem.is_some() { Tone::Bad } else { Tone::Good }, proxy.state())) }
                td.wrap {
                    @if let Some(problem) = &proxy.problem { (sentence(problem)) }
                    @if let Some(why) = traffic.missing.get(&proxy.node) { " Its traffic is not counted: " (why) }
                }
            }
        }
    };
    Content::new("Routes", vec![domains(status.routes.iter()), figures, table("Proxies", &["Node", "State", ""], rows)])
}

/// The buttons and the details on the page of one route.
pub(super) async fn one(from: Sources<'_>, name: &Name) -> (Html, Html) {
    let Traffic { at, routes, .. } = traffic(from).await;
    let details = html! {
        (domains(from.snapshot.status.routes.iter().filter(|route| route.name == *name)))
        @if let Some(route) = routes.get(name) {
            (table("Each minute of the last hour", &["Requests", "Errors", "Latency in ms: p95"], html! {
                tr {
                    td { (hour(&route.all, at, |it| it.requests)) }
                    td { (hour(&route.all, at, |it| it.errors)) }
                    td { (hour(&route.all, at, |it| it.latencies.percentile_ms(95).unwrap_or(0).into())) }
                }
            }))
            (table(&title(), &["Instance", "Requests", "Errors", "Latency: p50 / p95 / p99", "Open"], html! {
                tr { th { "all" } (figures(&route.all, at)) }
                @for (name, series) in &route.instances { tr { th { (name) } (figures(series, at)) } }
            }))
        }
    };
    let logs = url(super::logs::PATH, [("name", LOG_NAME), ("q", &format!("route={name}"))]);
    (html! { @if from.viewer.reads(Kind::Group) { a href=(logs) { "Access log" } } }, details)
}

async fn traffic(from: Sources<'_>) -> Traffic {
    if from.viewer.reads(Kind::Route) {
        from.pages.proxy.traffic().await.unwrap_or_default()
    } else {
        Traffic::default()
    }
}

fn domains<'a>(routes: impl Iterator<Item = &'a RouteStatus>) -> Html {
    let rows = html! {
        @for route in routes {
            @for url in &route.urls {
                tr {
                    th { (link("route", &route.name)) }
                    td { (state(route)) }
                    td { (url) }
                    td { (route.destination()) }
                    td.wrap { (route.certificate_of(url).map(CertificateStatus::summary).unwrap_or_default()) }
                }
            }
        }
    };
    table("Domains", &["Route", "State", "URL", "To", "Certificate"], rows)
}

pub(super) fn state(route: &RouteStatus) -> Html {
    let tone = match route.state {
        RouteState::Serving => Tone::Good,
        RouteState::Starting | RouteState::Maintenance => Tone::Warning,
        RouteState::Empty | RouteState::Failing | RouteState::Broken => Tone::Bad,
    };
    badge(tone, route.state.as_str())
}

fn title() -> String {
    format!("Traffic of the last {RECENT_MINUTES} minutes")
}

fn figures(series: &Series, now: Time) -> Html {
    let recent = series.recent(now);
    let percentiles = [50, 95, 99].map(|percent| recent.latencies.percentile(percent));
    html! { td { (recent.requests) } td { (recent.errors) } td { (percentiles.join(" / ")) } td { (series.active) } }
}

fn hour(series: &Series, now: Time, value: fn(Counts) -> u64) -> Html {
    let values: Vec<f64> = series.hour(now).map(|counts| value(counts) as f64).collect();
    html! { (chart::bars(&values, 1.0)) span.soft { "up to " (values.iter().copied().fold(0.0, f64::max)) } }
}
