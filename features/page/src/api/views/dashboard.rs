//! A dashboard of the spec. Each chart is a search with the viewer's permissions.

use super::{Sources, logs};
use crate::api::layout::{Content, Refresh};
use crate::api::plot::{BARS_MAX, Plot};
use crate::api::widgets::{card, sentence, url};
use maud::{Html, html};
use regrow_api::mount::not_found;
use regrow_api::wire::Refusal;
use regrow_control::access::Asked;
use regrow_logs::Grouping;
use regrow_logs::api;
use regrow_logs::wire::SearchRequest;
use regrow_model::Name;
use regrow_model::spec::{Chart, Dashboard};
use std::collections::BTreeMap;

pub(super) const PATH: &str = "/ui/dashboard/";

pub(super) async fn view(from: Sources<'_>, name: Name) -> Result<Content, Refusal> {
    from.viewer.require(Asked::Logs)?;
    let unknown = || not_found(format!("the spec has no dashboard `{name}`"));
    let dashboard = all(from).await?.remove(&name).ok_or_else(unknown)?;
    let since = from.viewer.query.given("since").unwrap_or_else(|| dashboard.since.to_string());
    let mut cards = Vec::new();
    // One search at a time leaves the nodes room for those of other people.
    for chart in &dashboard.charts {
        cards.push(chart_card(from, chart, &since).await);
    }
    let form = html! { div.fields { form {
        label { "Since" input name="since" value=(since); }
        label { "Until" input name="until" value=(from.viewer.query.get("until")) placeholder="now"; }
        button.primary { "Show" }
    } } };
    let heading = html! { div.heading { h1 { span.soft { "Dashboard " } (name) } (form) } };
    let main = vec![heading, html! { div.plots { @for card in cards { (card) } } }];
    Ok(Content { refresh: Refresh::Never, ..Content::new(&name, main) })
}

/// A link to each dashboard.
pub(super) async fn links(from: Sources<'_>) -> Result<Html, Refusal> {
    let dashboards = all(from).await?;
    Ok(html! { @for name in dashboards.keys() { a.button href={ (PATH) (name) } { "Dashboard " (name) } } })
}

async fn all(from: Sources<'_>) -> Result<BTreeMap<Name, Dashboard>, Refusal> {
    let cluster = from.pages.agent.inspect(|reconciler| reconciler.view().cluster.clone()).await?;
    Ok(cluster.map(|cluster| cluster.dashboards.clone()).unwrap_or_default())
}

async fn chart_card(from: Sources<'_>, chart: &Chart, since: &str) -> Html {
    let grouping =
        Grouping { by: chart.by.clone(), stats: chart.stats.clone(), sort: chart.show, limit: Some(BARS_MAX) };
    let is_over_time = chart.over_time || chart.by.is_none();
    let request = SearchRequest {
        name: chart.of.clone(),
        query: chart.query.clone(),
        since: Some(since.to_owned()),
        until: from.viewer.query.given("until"),
        limit: Some(0),
        histogram: is_over_time,
        grouping: Some(grouping.clone()),
        ..SearchRequest::default()
    };
    let mut response = match api::search_as(&from.pages.logs, from.viewer.context.caller(), request).await {
        Ok(response) => response,
        Err(refusal) => {
            let notice = html! { div.padded { p.notice.bad role="alert" { (sentence(&refusal.error)) } } };
            return card(&chart.title, html! {}, notice);
        }
    };
    let table = response.table.take().unwrap_or_default();
    let plot = Plot { table: &table, grouping: &grouping };
    let drawing = if is_over_time { plot.over_time(&response.step_starts()) } else { plot.bars() };
    let link = html! { a href=(search_url(chart, since, from.viewer.query.get("until"))) { (plot.caption()) (logs::per_step(&response)) } };
    card(&chart.title, link, html! { (logs::missing_nodes(&response)) (drawing) })
}

fn search_url(chart: &Chart, since: &str, until: &str) -> String {
    let fields = [
        ("q", chart.query.as_str()),
        ("name", chart.of.as_ref().map_or("", Name::as_str)),
        ("by", chart.by.as_deref().unwrap_or_default()),
        ("stats", chart.stats.as_deref().unwrap_or_default()),
        ("show", chart.show.as_str()),
        ("since", since),
        ("until", until),
    ];
    url(logs::PATH, fields)
}
