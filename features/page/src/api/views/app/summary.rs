//! The facts of an app that both the list and its own page show.

use crate::api::viewer::Viewer;
use crate::api::widgets::{Tone, age, badge};
use maud::{Html, html};
use regrow_app_planner::DeployDetails;
use regrow_control::status::{Overall, Status};
use regrow_model::app::Commit;
use regrow_model::spec::Engine;
use regrow_model::{Kind, Name};
use regrow_proxy_planner::RouteStatus;

pub(in crate::api::views) fn health(health: Overall) -> Html {
    match health {
        Overall::Healthy => badge(Tone::Good, "healthy"),
        Overall::Changing => badge(Tone::Changing, "changing"),
        Overall::Degraded | Overall::Empty => badge(Tone::Bad, "degraded"),
    }
}

/// The viewers of an app see its traffic. Others need the permission for routes.
pub(in crate::api::views) fn sees_traffic(viewer: &Viewer) -> bool {
    !viewer.context.caller().apps().is_empty() || viewer.reads(Kind::Route)
}

/// A link to the URL that `regrow open` prints.
pub(in crate::api::views) fn site_link(status: &Status, app: &DeployDetails) -> Html {
    let mut routes = Vec::from_iter(status.routes.iter().filter(|route| owns(app, Kind::Route, &route.name)));
    let web = app.find(Kind::Route, "web");
    routes.sort_by_key(|route: &&RouteStatus| (Some(&route.name) != web, route.redirect.is_some()));
    let url = routes.into_iter().flat_map(|route| &route.urls).find(|url| can_open(url));
    html! { @if let Some(url) = url { (url_link(url)) } }
}

pub(super) fn url_link(url: &str) -> Html {
    html! {
        @if can_open(url) { a.site href=(url) target="_blank" rel="noopener noreferrer" { (url.trim_start_matches("https://")) } }
        @else { (url) }
    }
}

pub(in crate::api::views) fn running_release(app: &DeployDetails) -> Option<&Commit> {
    app.commits.iter().find(|commit| Some(&commit.info.id) == app.release.as_ref())
}

/// The age of the backup that is furthest behind.
pub(in crate::api::views) fn last_backup(status: &Status, app: &DeployDetails) -> Html {
    let is_own = |group: &Name| owns(app, Kind::Group, group);
    let slots = Vec::from_iter(status.data_backups.iter().filter(|slot| is_own(&slot.instance.group)));
    // The data of Valkey is among the slots.
    let databases = app.managed_databases.iter().filter(|database| database.engine == Engine::Postgres);
    let of_slots = slots.iter().filter(|slot| slot.state.is_scheduled).map(|slot| slot.state.newest);
    let oldest = of_slots.chain(databases.map(|database| database.report.newest_backup)).min();
    html! {
        @match oldest {
            _ if slots.iter().any(|slot| !slot.state.problems.is_empty()) => (badge(Tone::Bad, "failing")),
            Some(Some(at)) => { (age(at)) " ago" }
            Some(None) => (badge(Tone::Warning, "none yet")),
            None if slots.is_empty() => span.soft { "no data" },
            None => (badge(Tone::Warning, "off")),
        }
    }
}

fn owns(app: &DeployDetails, kind: Kind, name: &Name) -> bool {
    app.names(kind).any(|own| own == name)
}

fn can_open(url: &str) -> bool {
    url.starts_with("http") && !url.contains('*')
}
