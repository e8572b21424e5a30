//! The view for each URL.

pub(super) mod app;
mod apps;
mod dashboard;
mod deploy;
mod groups;
mod jobs;
mod logs;
mod nodes;
mod object;
mod overview;
mod problems;
mod routes;
mod search;
mod services;
mod timeline;

use super::Pages;
use super::layout::{Content, Refresh};
use super::viewer::Viewer;
use crate::dashboard::Snapshot;
use regrow_agent::api::cluster::as_seen_by;
use regrow_api::AgentError;
use regrow_api::mount::not_found;
use regrow_api::wire::{Refusal, RefusalKind};
use regrow_control::access::{Access, Asked};
use regrow_model::Kind;
use std::time::Duration;

/// Longest wait of a view that reads the queue of runs.
const RENDER_MAX: Duration = Duration::from_secs(5);

/// All that a view is made from.
#[derive(Clone, Copy)]
struct Sources<'a> {
    pages: &'a Pages,
    viewer: &'a Viewer,
    snapshot: &'a Snapshot,
}

/// The content for a viewer's address, or why there is none.
pub(super) async fn render(pages: &Pages, viewer: &Viewer, snapshot: &Snapshot) -> Content {
    // The views of apps choose their own part of the status.
    let is_of_apps = viewer.uri.path() == apps::PATH || viewer.uri.path().starts_with(app::PATH);
    let visible = (!is_of_apps && !viewer.reads(Kind::Cluster)).then(|| {
        let snapshot = snapshot.clone();
        Snapshot { status: as_seen_by(snapshot.status, viewer.context.caller()), ..snapshot }
    });
    let snapshot = visible.as_ref().unwrap_or(snapshot);
    let late = |_| Err(AgentError::Unavailable("the store or the queue does not answer".to_owned()).into());
    // A search has its own time limit, after which it shows what it has.
    let is_search = viewer.uri.path() == logs::PATH || viewer.uri.path().starts_with(dashboard::PATH);
    let limit = if is_search { Duration::MAX } else { RENDER_MAX };
    let content = tokio::time::timeout(limit, view(Sources { pages, viewer, snapshot })).await.unwrap_or_else(late);
    content.unwrap_or_else(|refusal| Content {
        // It names the viewer, so it is not for others with the same rights.
        refresh: if refusal.kind == RefusalKind::Denied { Refresh::Never } else { Refresh::WithSnapshot },
        ..Content::refusal(&refusal)
    })
}

async fn view(from: Sources<'_>) -> Result<Content, Refusal> {
    let path = from.viewer.uri.path().trim_start_matches("/ui").trim_matches('/');
    let unknown = || not_found("there is no such page".to_owned());
    let page = path.split_once('/').unwrap_or((path, ""));
    if !from.viewer.sees_cluster() {
        from.viewer.require(match page {
            ("services", "") => Asked::SomeObjects(Access::Read, Kind::Service),
            ("service", name) => Asked::Object(Access::Read, Kind::Service, name),
            // These ask for each app, job or line themselves.
            ("apps", "") | ("app" | "jobs" | "job" | "run" | "logs" | "dashboard" | "search", _) => Asked::Store,
            _ => Asked::Overview(Kind::Cluster),
        })?;
    }
    match page {
        ("", "") => overview::view(from).await,
        ("apps", "") => Ok(apps::view(from)),
        ("app", rest) => app::view(from, rest).await,
        ("services", "") => Ok(services::view(from)),
        ("routes", "") => Ok(routes::view(from).await),
        ("nodes", "") => Ok(nodes::view(from)),
        ("events", "") => timeline::view(from),
        ("logs", "") => logs::view(from).await,
        ("dashboard", name) => dashboard::view(from, regrow_api::mount::name(name)?).await,
        ("search", "") => search::view(from).await,
        ("jobs", "") => jobs::all(from).await,
        ("job", name) => jobs::job(from, regrow_api::mount::name(name)?).await,
        ("run", id) => jobs::run(from, id.parse().map_err(|_| unknown())?).await,
        _ => object::view(from, path.parse().map_err(|_| unknown())?).await,
    }
}
