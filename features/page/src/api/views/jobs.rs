//! Jobs, their runs, and scripts.

use super::Sources;
use super::object::heading;
use crate::api::LogSource;
use crate::api::change::{self, Verb};
use crate::api::layout::{Content, Refresh};
use crate::api::widgets::{self, age, card, clock, empty, link, sentence, state, table};
use maud::{Html, html};
use regrow_api::mount::not_found;
use regrow_api::wire::Refusal;
use regrow_control::access::{Access, Asked};
use regrow_jobs::api::allowed;
use regrow_jobs::wire::RunsQuery;
use regrow_model::run::Run;
use regrow_model::spec::{Parameter, ParameterType};
use regrow_model::{Kind, Name, RunId};

const RUNS_SHOWN: usize = 50;
const READ: Asked<'static> = Asked::SomeObjects(Access::Read, Kind::Job);

pub(super) async fn all(from @ Sources { pages, viewer, .. }: Sources<'_>) -> Result<Content, Refusal> {
    viewer.require(READ)?;
    let jobs = allowed::jobs(&*pages.jobs, &viewer.context).await?;
    let schedules = if viewer.reads(Kind::Schedule) { pages.jobs.schedules().await? } else { Vec::new() };
    let rows = html! {
        @for (name, job) in &jobs {
            @let next = schedules.iter().filter(|it| it.schedule.job == *name).filter_map(|it| it.next).min();
            div.row {
                span { b { (link("job", name)) } small { (job.description.as_deref().unwrap_or_default()) } }
                @if let Some(next) = next { span.soft { "next " (clock(next)) } }
            }
        }
    };
    let jobs = if jobs.is_empty() { empty("The spec has no `jobs`.") } else { card("Jobs", html! {}, rows) };
    let side = vec![jobs, scripts(from).await?];
    Ok(Content { side, refresh: Refresh::EachSecond, ..Content::new("Jobs", vec![latest(from, None).await?]) })
}

pub(super) async fn job(from @ Sources { pages, viewer, .. }: Sources<'_>, name: Name) -> Result<Content, Refusal> {
    viewer.require(Asked::Object(Access::Read, Kind::Job, name.as_str()))?;
    let job = pages.jobs.jobs().await?.remove(&name).ok_or_else(|| not_found(format!("there is no job `{name}`")))?;
    let fields = html! { @for (name, parameter) in &job.parameters { (field(name, parameter)) } };
    let about = html! {
        (heading("job", name.as_str(), html! {}))
        section.card.padded.fields {
            p.soft { (job.description.as_deref().unwrap_or("It has no description.")) }
            (change::form(viewer, Verb::Run, name.as_str(), fields))
        }
    };
    let runs = latest(from, Some(name.clone())).await?;
    Ok(Content { refresh: Refresh::EachSecond, ..Content::new(format!("job/{name}"), vec![about, runs]) })
}

pub(super) async fn run(Sources { pages, viewer, .. }: Sources<'_>, id: RunId) -> Result<Content, Refusal> {
    viewer.require(READ)?;
    let run = allowed::run(&*pages.jobs, &viewer.context, Access::Read, &id).await?;
    let (verb, waits) = match run.state.is_final() {
        true => (Verb::Retry, Vec::new()),
        false => (Verb::Cancel, pages.jobs.waits(id.clone()).await?),
    };
    let head = heading("run of", run.order.job.as_str(), change::button(viewer, verb, id.as_str()));
    let facts =
        html! { (runs("Run", std::slice::from_ref(&run))) @if !waits.is_empty() { (empty(&waits.join("; "))) } };
    let title = format!("run of {}", run.order.job);
    Ok(Content {
        log: Some(LogSource::Run(id)),
        refresh: Refresh::EachSecond,
        ..Content::new(title, vec![head, facts])
    })
}

async fn latest(from: Sources<'_>, job: Option<Name>) -> Result<Html, Refusal> {
    let query = RunsQuery { job, limit: RUNS_SHOWN, ..RunsQuery::default() };
    let all = allowed::runs(&*from.pages.jobs, &from.viewer.context, query).await?;
    Ok(if all.is_empty() { empty("No runs.") } else { runs("Latest runs", &all) })
}

fn runs(title: &str, all: &[Run]) -> Html {
    table(
        title,
        &["Job", "State", "Run", "Submitted", "By", "Duration"],
        html! {
            @for run in all {
                tr {
                    th { (link("job", &run.order.job)) }
                    td { (state(run.state.as_str())) small.why { (sentence(&run.why)) } }
                    td { code { (link("run", &run.id)) } }
                    td { (clock(run.submitted)) }
                    td { (run.order.by) }
                    td { @match (run.started, run.ended) {
                        (Some(start), Some(end)) => (format!("{:.1} s", end.since(start).as_secs_f64())),
                        (Some(start), None) => (age(start)),
                        (None, _) => {}
                    } }
                }
            }
        },
    )
}

/// An empty field means the default.
fn field(name: &str, parameter: &Parameter) -> Html {
    let default = parameter.default.as_ref().map(widgets::parameter);
    let (key, required) = (format!("p.{name}"), default.is_none());
    let select = |choices: &[String]| {
        html! {
            select name=(key) required[required] {
                option value="" { @if let Some(default) = &default { (default) " (the default)" } }
                @for choice in choices { option value=(choice) { (choice) } }
            }
        }
    };
    let input = match parameter.sort {
        ParameterType::Boolean => select(&[true, false].map(|it| it.to_string())),
        sort if sort != ParameterType::List && !parameter.choices.is_empty() => select(&parameter.choices),
        ParameterType::Integer => html! {
            input type="number" name=(key) min=[parameter.min] max=[parameter.max] placeholder=[&default] required[required];
        },
        ParameterType::Lines => html! { textarea name=(key) placeholder=[&default] required[required] {} },
        ParameterType::Text | ParameterType::Host | ParameterType::Name | ParameterType::List => {
            html! { input name=(key) placeholder=[&default] required[required]; }
        }
    };
    let about = parameter.description.as_deref().unwrap_or_default();
    html! { label { (name) @if required { " (required)" } small { (about) } (input) } }
}

async fn scripts(Sources { pages, viewer, .. }: Sources<'_>) -> Result<Html, Refusal> {
    let mut rows = Vec::new();
    for (path, folder) in pages.scripts.folders().await? {
        if viewer.require(crate::scripts::asked(&folder)).is_ok() {
            for name in pages.scripts.list(folder).await? {
                let escaped = form_urlencoded::byte_serialize(name.as_bytes()).collect::<String>().replace('+', "%20");
                rows.push(html! { div.row { a href={ (path) "/" (escaped) } { (path) "/" (name) } } });
            }
        }
    }
    Ok(
        html! { @if !rows.is_empty() { (card("Scripts", html! { "on this node" }, html! { @for row in rows { (row) } })) } },
    )
}
