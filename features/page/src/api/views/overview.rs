//! The first page: the apps, what is wrong and why, then groups over nodes, then what happened.

use super::{Sources, apps, groups, problems, timeline};
use crate::api::change::{Verb, button};
use crate::api::chart;
use crate::api::layout::Content;
use crate::api::widgets::{age, card, empty, link, state};
use regrow_text::counted;

use maud::{Html, html};
use regrow_agent::samples::Sample;
use regrow_api::wire::Refusal;
use regrow_model::Kind;
use regrow_model::event::EventKind;

/// Chains of events in the side column.
const CHAINS: usize = 7;
/// Bars of the chart of restarts, and the time of each.
const BARS: usize = 30;
const BAR_MILLIS: u64 = 120_000;

pub(super) async fn view(from: Sources<'_>) -> Result<Content, Refusal> {
    let Sources { viewer, snapshot, .. } = from;
    let status = &snapshot.status;
    let groups = match status.groups.is_empty() {
        true => empty("Nothing runs yet. Run `regrow deploy` in an app's folder, or `regrow apply` with a spec."),
        false => {
            let remark = html! { (counted(status.nodes.len(), "node")) @if status.paused.is_none() { (button(viewer, Verb::Pause, "")) } };
            card("Groups", remark, groups::over_nodes(status))
        }
    };
    let mut content =
        Content::new("Overview", vec![apps::table(from), problems::section(from).await?, charts(from), groups]);
    if viewer.reads(Kind::Cluster) {
        let events = timeline::chains(snapshot, CHAINS);
        content.side = vec![
            machines(from),
            runs(from),
            card("What happened", html! { a href="/ui/events" { "All events" } }, events),
        ];
    }
    Ok(content)
}

fn charts(Sources { viewer, snapshot, .. }: Sources<'_>) -> Html {
    let status = &snapshot.status;
    let healthy: usize = status.groups.iter().map(|group| group.healthy).sum();
    let wanted: u32 = status.groups.iter().map(|group| group.size).sum();
    let series = |value: fn(&Sample) -> Option<f64>| snapshot.history.iter().filter_map(value).collect::<Vec<_>>();
    let mut passing = series(|sample| Some(sample.healthy as f64));
    passing.push(healthy as f64);
    let (queue, load) = (series(|sample| Some(sample.runs? as f64)), series(|sample| Some(sample.load)));
    let mut restarts = [0.0; BARS];
    for (_, event) in
        snapshot.events.iter().filter(|(_, event)| matches!(event.kind, EventKind::Exited | EventKind::StartFailed))
    {
        let back = (status.at.0 / BAR_MILLIS).saturating_sub(event.at.0 / BAR_MILLIS);
        restarts.iter_mut().nth_back(back as usize).into_iter().for_each(|bar| *bar += 1.0);
    }
    let since = html! { "last " (age(snapshot.history.first().map_or(status.at, |first| first.at))) };
    let figure = |class: &str, title: &str, value: String, span: &Html, chart: Html| {
        html! {
            figure class={ "card " (class) } { figcaption { (title) } p { b { (value) } small { (span) } } (chart) }
        }
    };
    let last = |values: &[f64]| values.last().map_or("–".to_owned(), f64::to_string);
    html! {
        div.figures {
            (figure("good", "Healthy instances", format!("{healthy} of {wanted}"), &since, chart::line(&passing, wanted.max(1).into())))
            @if viewer.reads(Kind::Cluster) {
                (figure("warning", "Unplanned restarts", restarts.iter().sum::<f64>().to_string(), &html! { "last hour" }, chart::bars(&restarts, 3.0)))
            }
            (figure("changing", "Runs in the queue", last(&queue), &since, chart::line(&queue, 3.0)))
            (figure("idle", "Load of this node", last(&load), &since, chart::line(&load, 1.0)))
        }
    }
}

fn machines(Sources { snapshot, .. }: Sources<'_>) -> Html {
    let groups = &snapshot.status.machine_groups;
    let rows = html! {
        @for group in groups {
            @let word = if group.is_degraded() { "degraded" } else if group.settled { "healthy" } else { "changing" };
            div.row { (link("group", &group.name)) span.soft { (group.serving) " of " (group.target) " serve" } (state(word)) }
        }
    };
    html! { @if !groups.is_empty() { (card("Cloud machines", html! {}, rows)) } }
}

fn runs(Sources { viewer, snapshot, .. }: Sources<'_>) -> Html {
    if snapshot.runs.is_empty() || !viewer.reads(Kind::Job) {
        return html! {};
    }
    card(
        "Current jobs",
        html! { a href="/ui/jobs" { "All jobs" } },
        html! {
            @for run in &snapshot.runs {
                div.row {
                    a href={ "/ui/run/" (run.id) } { b { (run.order.job) } }
                    span.soft { (age(run.started.unwrap_or(run.submitted))) }
                    (state(run.state.as_str()))
                }
            }
        },
    )
}
