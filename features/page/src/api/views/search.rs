//! Finds objects by a part of their names.

use super::{Sources, nodes};
use crate::api::layout::{Content, Refresh};
use crate::api::widgets::{card, url};
use regrow_text::counted;

use maud::html;
use regrow_api::wire::Refusal;
use regrow_jobs::api::allowed;
use regrow_model::Kind;

const SHOWN_MAX: usize = 100;

pub(super) async fn view(Sources { pages, viewer, snapshot }: Sources<'_>) -> Result<Content, Refusal> {
    let (status, query) = (&snapshot.status, viewer.query.get("q").trim());
    let apps = snapshot.apps.iter().filter(|app| viewer.require_app(app.status.name.as_str()).is_ok());
    let mut all = Vec::from_iter(apps.map(|app| format!("app/{}", app.status.shown_name())));
    all.extend(status.groups.iter().map(|it| format!("group/{}", it.name)));
    all.extend(status.machine_groups.iter().map(|it| format!("group/{}", it.name)));
    all.extend(status.pools.iter().map(|it| format!("pool/{}", it.name)));
    all.extend(status.services.iter().map(|it| format!("service/{}", it.name)));
    all.extend(status.routes.iter().map(|it| format!("route/{}", it.name)));
    all.extend(nodes::names(status).iter().map(|name| format!("node/{name}")));
    all.extend(status.templates.iter().map(|it| format!("template/{}", it.name)));
    if viewer.reads_some(Kind::Job) {
        all.extend(allowed::jobs(&*pages.jobs, &viewer.context).await?.keys().map(|name| format!("job/{name}")));
    }
    all.extend(status.groups.iter().flat_map(|group| &group.instances).map(|it| format!("instance/{}", it.id)));
    all.dedup();
    let words = query.to_lowercase();
    all.retain(|object| words.split_whitespace().all(|word| object.contains(word)));
    all.sort_by_key(|object| object.split_once('/').is_none_or(|(_, name)| name != words));
    let rows = html! {
        // Enter opens the first.
        @for (number, object) in all.iter().take(SHOWN_MAX).enumerate() {
            div.row { a href={ "/ui/" (object) } autofocus[number == 0] { (object) } }
        }
        @if viewer.reads(Kind::Cluster) { div.row { a href=(url("/ui/events", [("q", query)])) { "Events with “" (query) "”" } } }
    };
    let found = html! { div.narrow { (card("Search", html! { (counted(all.len(), "object")) }, rows)) } };
    Ok(Content { refresh: Refresh::Never, ..Content::new("Search", vec![found]) })
}
