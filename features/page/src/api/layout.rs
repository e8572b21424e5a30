//! The frame around every page.

use super::viewer::Viewer;
use super::widgets::{Tone, badge, sentence};
use super::{LogSource, Pages, refused};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use maud::{DOCTYPE, Html, html};
use regrow_api::OutputOf;
use regrow_api::wire::Refusal;
use regrow_control::access::Asked;
use regrow_control::status::{Overall, Status};
use regrow_model::{Digest, Kind, Name};
use std::sync::LazyLock;

pub(super) const STYLE: &str = include_str!("assets/page.css");
pub(super) const SCRIPT: &str = include_str!("assets/page.js");
pub(super) const TERMINAL_SCRIPT: &str = include_str!("assets/terminal.js");
/// Changes with them, so that browsers load them again after an upgrade.
pub(super) static ASSETS: LazyLock<String> =
    LazyLock::new(|| Digest::of([STYLE, SCRIPT, TERMINAL_SCRIPT].map(str::as_bytes)).short());

pub(super) const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

/// The rendered content of a view. Each section is replaced as a whole when it changes.
#[derive(Default)]
pub(super) struct Content {
    pub(super) status: StatusCode,
    pub(super) title: String,
    pub(super) main: Vec<Html>,
    pub(super) side: Vec<Html>,
    /// Followed below the main sections.
    pub(super) log: Option<LogSource>,
    pub(super) refresh: Refresh,
}

/// When a page is rendered again.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Refresh {
    #[default]
    WithSnapshot,
    /// It shows more than the snapshot has.
    EachSecond,
    Never,
}

impl Content {
    pub(super) fn new(title: impl ToString, main: Vec<Html>) -> Content {
        Content { title: title.to_string(), main, ..Content::default() }
    }

    pub(super) fn refusal(refusal: &Refusal) -> Content {
        let status = refusal.kind.status();
        let title = status.canonical_reason().unwrap_or_default();
        let text =
            html! { section.card.padded { h1 { (title) } p { (sentence(&refusal.error)) } a href="/" { "Overview" } } };
        Content { status, ..Content::new(title, vec![text]) }
    }

    /// If this changes, the browser loads the whole page again.
    pub(super) fn shape(&self) -> String {
        format!("{}-{}-{}-{}", *ASSETS, self.main.len(), self.side.len(), self.log.is_some())
    }
}

pub(super) fn page(viewer: &Viewer, status: &Status, content: &Content) -> Response {
    let cluster = status.cluster.as_ref().map_or("Regrow", Name::as_str);
    let sections = |all: &[Html]| html! { @for section in all { div data-section { (section) } } };
    let body = html! {
        header {
            a.brand href="/" { img src="/ui/assets/icon.svg" alt=""; (cluster) }
            div data-section role="status" { (health(viewer, status)) }
            nav aria-label="Cluster" {
                @for (path, name) in tabs(viewer) {
                    a href=(path) aria-current=[(viewer.uri.path() == path).then_some("page")] { (name) }
                }
            }
            form.search action="/ui/search" role="search" {
                input #search name="q" type="search" placeholder="Search" aria-label="Search" autocomplete="off";
                kbd { "/" }
            }
            form.account action="/ui/logout" method="post" {
                span.soft { (viewer.context.caller().name()) }
                @if viewer.session.is_some() {
                    input type="hidden" name="csrf" value=(viewer.form_token());
                    button { "Log out" }
                }
            }
        }
        p #offline hidden role="alert" { "✕ No connection to the agent. This is the state of " time {} "." }
        main.split[!content.side.is_empty()] data-shape=[(content.refresh != Refresh::Never).then(|| content.shape())] {
            div {
                (sections(&content.main))
                @if let Some(log) = &content.log {
                    section.card { h2 { (log_title(log)) span { "the latest lines" @if let Some(url) = search_url(log) { a href=(url) { "Search" } } } } pre #log tabindex="0" role="log" aria-live="off" aria-label=(log_title(log)) {} }
                }
            }
            @if !content.side.is_empty() { aside { (sections(&content.side)) } }
        }
        footer { "Regrow " (env!("CARGO_PKG_VERSION")) @if let Some(node) = &status.node { " on node " (node) } }
    };
    document(content.status, &format!("{} · {cluster}", content.title), body)
}

/// A page that is not updated, or the reason why there is none.
pub(super) async fn static_page(pages: &Pages, viewer: &Viewer, content: Result<Content, Refusal>) -> Response {
    let content = Content { refresh: Refresh::Never, ..content.unwrap_or_else(|refusal| Content::refusal(&refusal)) };
    match pages.dashboard.snapshot().await {
        Ok(snapshot) => page(viewer, &snapshot.status, &content),
        Err(error) => refused(&viewer.uri, error.into()),
    }
}

/// The pages that a viewer may open, with their names.
pub(super) fn tabs(viewer: &Viewer) -> impl Iterator<Item = (&'static str, &'static str)> {
    let sees_cluster = viewer.sees_cluster();
    let tabs = [
        ("/", "Overview", sees_cluster),
        ("/ui/apps", "Apps", !viewer.context.caller().apps().is_empty()),
        ("/ui/routes", "Routes", sees_cluster),
        ("/ui/services", "Services", sees_cluster || viewer.reads_some(Kind::Service)),
        ("/ui/nodes", "Nodes", sees_cluster),
        ("/ui/jobs", "Jobs", viewer.reads_some(Kind::Job)),
        ("/ui/logs", "Logs", viewer.require(Asked::Logs).is_ok()),
        ("/ui/events", "Events", viewer.reads(Kind::Cluster)),
    ];
    tabs.into_iter().filter_map(|(path, name, is_allowed)| is_allowed.then_some((path, name)))
}

/// The first section of every page.
pub(super) fn health(viewer: &Viewer, status: &Status) -> Html {
    match status.health {
        _ if !viewer.sees_cluster() => html! {},
        _ if status.store_outage.is_some() => badge(Tone::Bad, "store unreachable"),
        Overall::Degraded => badge(Tone::Bad, "degraded"),
        _ if status.paused.is_some() => badge(Tone::Warning, "paused"),
        Overall::Empty => badge(Tone::Idle, "no spec"),
        Overall::Healthy => badge(Tone::Good, "healthy"),
        Overall::Changing => badge(Tone::Changing, "changing"),
    }
}

/// A page without anything of the cluster.
pub(super) fn document(status: StatusCode, title: &str, body: Html) -> Response {
    let document = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width,initial-scale=1";
                title { (title) }
                link rel="icon" href="/ui/assets/icon.svg";
                link rel="stylesheet" href={ "/ui/assets/page.css?" (*ASSETS) };
                script type="module" src={ "/ui/assets/page.js?" (*ASSETS) } {}
            }
            body data-now=(regrow_api::access::now().0) { (body) }
        }
    };
    let headers = [
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::CACHE_CONTROL, "no-store"),
        (header::REFERRER_POLICY, "same-origin"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    (status, headers, axum::response::Html(document.into_string())).into_response()
}

fn log_title(log: &LogSource) -> &'static str {
    if matches!(log, LogSource::Requests(_)) { "Requests" } else { "Output" }
}

fn search_url(log: &LogSource) -> Option<String> {
    match log {
        LogSource::Instances(OutputOf::Group(name)) => Some(format!("/ui/logs?name={name}")),
        LogSource::Instances(OutputOf::Instance(id)) => Some(format!("/ui/logs?name={id}")),
        LogSource::Run(_) | LogSource::Search(_) | LogSource::Requests(_) => None,
    }
}
