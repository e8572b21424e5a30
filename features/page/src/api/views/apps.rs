//! The list of apps.

use super::Sources;
use super::app::{PATH as APP_PATH, summary};
use crate::api::layout::Content;
use crate::api::widgets::{age, card, empty, is_blank, rows_under};
use maud::{Html, html};
use regrow_control::status::Overall;
use regrow_model::Kind;
use regrow_proxy::{Counts, RECENT_MINUTES};

pub(super) const PATH: &str = "/ui/apps";

pub(super) fn view(from: Sources<'_>) -> Content {
    let mut list = table(from);
    if is_blank(&list) {
        list = empty("None of your apps is deployed. Run `regrow deploy` in an app's folder.");
    }
    Content::new("Apps", vec![list])
}

/// The apps that the viewer may see, the failing ones first. It is empty without any.
pub(super) fn table(Sources { viewer, snapshot, .. }: Sources<'_>) -> Html {
    let status = &snapshot.status;
    let visible = snapshot.apps.iter().filter(|app| viewer.require_app(app.status.name.as_str()).is_ok());
    let mut apps = Vec::from_iter(visible.map(|app| (status.health_of(app), app)));
    if apps.is_empty() {
        return html! {};
    }
    apps.sort_by_key(|(health, app)| (*health != Overall::Degraded, app.status.shown_name()));
    let rows = html! {
        @for (health, app) in apps {
            @let name = app.status.shown_name();
            tr {
                th { a href={ (APP_PATH) (name) } { (name) } small { (summary::site_link(status, app)) } }
                td { (summary::health(health)) }
                @let routes = app.names(Kind::Route).filter_map(|route| snapshot.traffic.routes.get(route));
                @let recent = routes.map(|route| route.all.recent(snapshot.traffic.at)).reduce(sum);
                (traffic(recent.filter(|_| summary::sees_traffic(viewer))))
                td { @if let Some(release) = summary::running_release(app) {
                    code { (release.info.id) } small { (age(release.at)) " ago" }
                } @else { span.soft { "none yet" } } }
                td { (summary::last_backup(status, app)) }
            }
        }
    };
    let heads = ["App", "Health", "Requests", "Errors", "Release", "Last backup"];
    card("Apps", html! { "traffic of the last " (RECENT_MINUTES) " minutes" }, rows_under(&heads, rows))
}

fn sum(mut first: Counts, second: Counts) -> Counts {
    first += &second;
    first
}

fn traffic(recent: Option<Counts>) -> Html {
    html! {
        @match recent {
            Some(counts) => {
                td { (counts.requests) @if counts.requests > 0 { small { "p95 " (counts.latencies.percentile(95)) } } }
                td { @if counts.errors > 0 { span.sign.bad { "✕ " (counts.errors) } } @else { "0" } }
            }
            None => { td.soft { "–" } td.soft { "–" } }
        }
    }
}
