//! The web page: `/` and `/ui/…`, rendered here.
//!
//! **Flow.** A view ([`views`]) turns a [snapshot](crate::dashboard::Snapshot) into sections of HTML. A request gets them in the [`layout`]. The same
//! URL with `Accept: text/event-stream` gets the sections that change, and new output ([`live`]). A button is a link to the
//! plan of a [`change`] or an [`app_change`], whose form carries it out. A command runs in a [`terminal`].
//!
//! **Guarantees.** A viewer sees what the API would give them, and only buttons that they may use. All text is escaped by
//! `maud`, and the browser runs no script but ours. The page needs neither the store nor other nodes to show what this
//! agent last knew.
//!
//! Why so: `docs/design/0059-web-page.md`.

mod app_change;
mod axis;
mod basis;
mod change;
mod chart;
mod layout;
mod live;
mod login;
mod plot;
mod terminal;
mod viewer;
mod views;
mod widgets;

pub(crate) use login::refused;

use crate::dashboard::DashboardApi;
use crate::scripts::runner::ScriptRunner;
use regrow_access::api::login::LimitedLogins;
use regrow_agent::Agent;
use regrow_api::mount::{Api, CrossOrigin, FORM_BYTES_MAX, Permission};
use regrow_jobs::api::Jobs;
use regrow_logs::tasks::LogArchive;

use axum::extract::{DefaultBodyLimit, State};
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use regrow_api::OutputOf;
use regrow_control::access::{Access, Asked};
use regrow_logs::wire::SearchRequest;
use regrow_model::{Kind, RunId};
use std::sync::Arc;
use viewer::Viewer;

/// Whose output a page follows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogSource {
    /// Instances.
    Instances(OutputOf),
    /// A run of a job.
    Run(RunId),
    /// The lines of the archive that match, as far as the viewer may read them.
    Search(Box<SearchRequest>),
    /// The same in the proxies' access log. The view has limited the search to routes that the viewer may see.
    Requests(Box<SearchRequest>),
}

/// The state of the handlers.
pub struct Pages {
    pub(crate) dashboard: Arc<DashboardApi>,
    pub(crate) agent: Agent,
    pub(crate) jobs: Arc<dyn Jobs>,
    pub(crate) scripts: Arc<ScriptRunner>,
    pub(crate) logins: Arc<LimitedLogins>,
    pub(crate) logs: LogArchive,
    /// The traffic of routes.
    pub(crate) proxy: Arc<regrow_proxy::Proxy>,
    pub(crate) streams: live::Streams,
    pub(crate) terminals: terminal::Sessions,
}

/// Views and changes ask for more, by what they show or do.
const PERMISSIONS: &[Permission] = &[
    // Any reader: it leads to the first page that the token is for.
    ("/", |_| Asked::Store),
    ("/ui/*", |_| Asked::Overview(Kind::Cluster)),
    // The views ask for each app, and the API for each change.
    ("/ui/apps", |_| Asked::viewer_or(&Asked::Objects(Access::Read, Kind::Cluster))),
    ("/ui/app/*", |_| Asked::viewer_or(&Asked::Objects(Access::Read, Kind::Cluster))),
    // Any reader. A terminal is only for the caller who has opened it.
    ("/ui/terminal/*", |_| Asked::Store),
    ("/ui/jobs", |_| Asked::SomeOverview(Kind::Job)),
    ("/ui/job/*", |_| Asked::SomeOverview(Kind::Job)),
    ("/ui/run/*", |_| Asked::SomeOverview(Kind::Job)),
    ("/ui/logs", |_| Asked::Logs),
    ("/ui/dashboard/*", |_| Asked::Logs),
    // Any reader. They show what the token is for.
    ("/ui/services", |_| Asked::Store),
    ("/ui/service/*", |_| Asked::Store),
    ("/ui/search", |_| Asked::Store),
    // Any reader. Each button then asks for the right to change its own object.
    ("/ui/change", |_| Asked::Store),
    ("/ui/assets/*", |_| Asked::Public),
    ("/ui/login/*", |_| Asked::Public),
    ("/ui/logout", |_| Asked::Public),
];

/// The page at `/`, and the rest below `/ui`.
pub fn apis(pages: Pages) -> [Api; 2] {
    let pages = Arc::new(pages);
    let api = |prefix| Api::new(prefix, PERMISSIONS).cross_origin(CrossOrigin::LinksOnly).for_browsers(refused);
    let asset = |kind: &'static str, text: &'static str| {
        get(async move || ([(header::CONTENT_TYPE, kind), (header::CACHE_CONTROL, "max-age=86400")], text))
    };
    let small = DefaultBodyLimit::max(FORM_BYTES_MAX);
    // A form can escape each byte of a value.
    let with_value = DefaultBodyLimit::max(FORM_BYTES_MAX + 3 * regrow_model::limits::SECRET_BYTES_MAX);
    let rest = api("/ui")
        .route("/ui/assets/page.css", asset("text/css; charset=utf-8", layout::STYLE))
        .route("/ui/assets/page.js", asset("text/javascript; charset=utf-8", layout::SCRIPT))
        .route("/ui/assets/terminal.js", asset("text/javascript; charset=utf-8", layout::TERMINAL_SCRIPT))
        .route(
            "/ui/assets/xterm-6.0.0.mjs",
            asset("text/javascript; charset=utf-8", include_str!("assets/xterm/xterm.mjs")),
        )
        .route("/ui/assets/xterm-6.0.0.css", asset("text/css; charset=utf-8", include_str!("assets/xterm/xterm.css")))
        .route("/ui/assets/icon.svg", asset("image/svg+xml", include_str!("assets/icon.svg")))
        .route("/ui/login", get(login::form).post(login::submit).layer(small))
        .route("/ui/login/oidc", get(login::to_provider))
        .route("/ui/login/callback", get(login::from_provider))
        .route("/ui/logout", post(login::log_out).layer(small))
        .route("/ui/change", get(change::plan).post(change::carry_out).layer(small))
        .route("/ui/app/{app}/change", get(app_change::plan).post(app_change::carry_out).layer(with_value))
        .route("/ui/terminal/{id}", get(terminal::page))
        .route("/ui/terminal/{id}/output", get(terminal::output))
        .route("/ui/terminal/{id}/input", post(terminal::input).layer(with_value))
        .route("/ui/{*view}", get(show));
    [api("/").route("/", get(first_page)).with_state(pages.clone()), rest.with_state(pages)]
}

async fn first_page(pages: State<Arc<Pages>>, viewer: Viewer, headers: HeaderMap) -> Response {
    let Err(why) = viewer.context.caller().may(&Asked::Overview(Kind::Cluster)) else {
        return show(pages, viewer, headers).await;
    };
    match layout::tabs(&viewer).next() {
        Some((path, _)) => Redirect::to(path).into_response(),
        None => regrow_api::mount::refuse(&viewer.uri, &headers, Some(refused), why),
    }
}

async fn show(State(pages): State<Arc<Pages>>, viewer: Viewer, headers: HeaderMap) -> Response {
    if headers.get(header::ACCEPT).is_some_and(|accept| accept == "text/event-stream") {
        return live::stream(pages, viewer).into_response();
    }
    match pages.dashboard.snapshot().await {
        Ok(snapshot) => layout::page(&viewer, &snapshot.status, &views::render(&pages, &viewer, &snapshot).await),
        Err(error) => refused(&viewer.uri, error.into()),
    }
}
