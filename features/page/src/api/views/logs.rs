//! The search of logs: a form, counts over time, charts by a field, and the newest matches.

use super::Sources;
use crate::api::layout::{Content, Refresh};
use crate::api::plot::{BARS_MAX, Plot};
use crate::api::viewer::Fields;
use crate::api::widgets;
use crate::api::widgets::{card, clock, sentence, url};
use regrow_text::counted;

use axum::http::StatusCode;
use maud::{Html, html};
use regrow_api::wire::Refusal;
use regrow_control::access::Asked;
use regrow_logs::api;
use regrow_logs::wire::{SearchRequest, SearchResponse};
use regrow_logs::{Grouping, Hit, Source, Stream, rfc3339};
use regrow_model::Time;
use regrow_model::duration::Span;
use regrow_model::spec::Statistic;
use regrow_text::without_colours;

pub(super) const PATH: &str = "/ui/logs";
const LINES_MAX: usize = 200;
/// Of one line.
const SHOWN_BYTES_MAX: usize = 4 << 10;

pub(super) async fn view(from: Sources<'_>) -> Result<Content, Refusal> {
    from.viewer.require(Asked::Logs)?;
    let (status, result) = match search(from).await {
        Ok(response) => (StatusCode::OK, result(&from.viewer.query, &response)),
        Err(refusal) => (refusal.kind.status(), html! { p.notice.bad role="alert" { (sentence(&refusal.error)) } }),
    };
    let main = vec![super::object::heading("", "Logs", super::dashboard::links(from).await?), form(from), result];
    Ok(Content { status, refresh: Refresh::Never, ..Content::new("Logs", main) })
}

async fn search(Sources { pages, viewer, .. }: Sources<'_>) -> Result<SearchResponse, Refusal> {
    let given = |field| viewer.query.given(field);
    let request = SearchRequest {
        name: given("name").as_deref().map(regrow_api::mount::name).transpose()?,
        query: viewer.query.get("q").to_owned(),
        since: given("since"),
        until: given("until"),
        limit: Some(LINES_MAX),
        histogram: true,
        grouping: grouping(&viewer.query),
        ..SearchRequest::default()
    };
    api::search_as(&pages.logs, viewer.context.caller(), request).await
}

fn grouping(fields: &Fields) -> Option<Grouping> {
    let by = fields.given("by");
    let stats = fields.given("stats");
    let chosen = figures_of_numbers().find(|statistic| statistic.as_str() == fields.get("show"));
    let sort = match (&by, &stats) {
        (None, None) => return None,
        (Some(_), None) => Statistic::Count,
        (_, Some(_)) => chosen.unwrap_or(Statistic::Sum),
    };
    Some(Grouping { by, stats, sort, limit: Some(BARS_MAX) })
}

fn figures_of_numbers() -> impl Iterator<Item = Statistic> {
    Statistic::ALL.into_iter().filter(|statistic| *statistic != Statistic::Count)
}

fn form(Sources { viewer, snapshot, .. }: Sources<'_>) -> Html {
    let value = |field| viewer.query.get(field);
    html! { section.card.padded.fields { form action=(PATH) {
        label.query { "Query" input name="q" type="search" value=(value("q")) placeholder=r#"status>=500 path~"^/api" timeout"#; }
        label { "Group, instance or job" input name="name" value=(value("name")) placeholder="all" list="groups"; }
        datalist #groups { @for group in &snapshot.status.groups { option value=(group.name) {} } }
        label { "Since" input name="since" value=(value("since")) placeholder="1h" size="10"; }
        label { "Until" input name="until" value=(value("until")) placeholder="now" size="10"; }
        label { "Group by" input name="by" value=(value("by")) placeholder="city" size="10"; }
        label { "Numeric field" input name="stats" value=(value("stats")) placeholder="amount" size="10"; }
        label { "Its figure" select name="show" {
            @for statistic in figures_of_numbers() { option selected[value("show") == statistic.as_str()] { (statistic.as_str()) } }
        } }
        button.primary { "Search" }
    } } }
}

fn result(fields: &Fields, response: &SearchResponse) -> Html {
    let (found, total) = (&response.found, response.found.histogram.values().sum::<u64>());
    html! {
        (missing_nodes(response))
        @if found.hits.is_empty() {
            (widgets::empty("No line matches in this time."))
        } @else {
            (card(&counted(total as usize, "line"), html! { "choose a bar to see its lines" }, histogram(fields, response)))
            (plots(fields, response).unwrap_or_default())
            (card("The newest first", html! { @if found.has_more { (found.hits.len()) " of " (total) } }, html! { @for (hit, is_match) in found.passages(&response.context).concat() { (row(hit, is_match)) } }))
        }
    }
}

pub(super) fn missing_nodes(response: &SearchResponse) -> Html {
    html! { @for (node, why) in &response.missing { p.notice.warning { "Lines of node " (node) " are missing: " (sentence(why)) } } }
}

/// The end of the caption of a chart over time.
pub(super) fn per_step(response: &SearchResponse) -> Html {
    html! { @if response.step_ms > 0 { ", per " (Span::secs(response.step_ms / 1000)) } }
}

fn plots(fields: &Fields, response: &SearchResponse) -> Option<Html> {
    let plot = Plot { table: response.table.as_ref()?, grouping: &grouping(fields)? };
    Some(html! { div.plots {
        (card("In all", html! { (plot.caption()) }, plot.bars()))
        (card("Over time", html! { (plot.caption()) (per_step(response)) }, plot.over_time(&response.step_starts())))
    } })
}

fn histogram(fields: &Fields, SearchResponse { found, step_ms, .. }: &SearchResponse) -> Html {
    let steps = &found.histogram;
    let most = steps.values().copied().fold(1, u64::max);
    let link = |start: u64| {
        let (since, until) = (rfc3339(start), rfc3339(start + step_ms));
        let kept = ["q", "name", "by", "stats", "show"].map(|name| (name, fields.get(name)));
        url(PATH, kept.into_iter().chain([("since", since.as_str()), ("until", &until)]))
    };
    html! { figure.padded.histogram {
        svg.chart.changing viewBox={ "0 0 " (10 * steps.len()) " 50" } preserveAspectRatio="none" aria-label="Lines over time" {
            @for (number, (start, lines)) in steps.iter().enumerate().filter(|(_, (_, lines))| **lines > 0) {
                @let height = (50 * lines).div_ceil(most);
                a href=(link(*start)) {
                    title { (counted(*lines as usize, "line")) " from " (rfc3339(*start)) }
                    rect.area x=(10 * number) width="9" height="50" {}
                    rect x=(10 * number) y=(50 - height) width="9" height=(height) {}
                }
            }
        }
        @if let Some((first, last)) = steps.keys().next().zip(steps.keys().next_back()) {
            p.soft { (clock(Time(*first))) (clock(Time(last + step_ms))) }
        }
    } }
}

fn row(hit: &Hit, is_match: bool) -> Html {
    let (shown, rest) = hit.line.split_at(hit.line.floor_char_boundary(SHOWN_BYTES_MAX));
    let page = match &hit.source {
        Source::Instance(id) => format!("/ui/instance/{id}"),
        Source::Job(_) => format!("/ui/run/{}", hit.run),
    };
    html! { div.hit {
        (clock(Time(hit.time)))
        span { a href=(page) { (hit.source.name()) } " " span.soft { (hit.node) " " (hit.host) } }
        code.soft[!is_match || hit.stream == Stream::Regrow] {
            @if hit.stream == Stream::Stderr { span.sign.warning title="standard error" { "!" } }
            (without_colours(shown))
            @if !rest.is_empty() { span.soft { " … " (counted(rest.len(), "byte")) " more" } }
        }
    } }
}
