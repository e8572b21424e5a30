//! The releases of an app, and the build output of one.

use super::{AppSources, Tab};
use crate::api::app_change::Verb;
use crate::api::layout::Content;
use crate::api::views::deploy;
use crate::api::widgets::{badge, card, clock, note, rows_under, sentence, url};
use maud::{Html, html};
use regrow_api::mount::not_found;
use regrow_api::wire::Refusal;
use regrow_app_planner::Progress;
use regrow_model::app::Commit;
use regrow_model::limits::RELEASES_KEPT;

const ROWS_MAX: usize = 50;

pub(super) async fn view(from: AppSources<'_>) -> Result<Content, Refusal> {
    let AppSources { app, buttons, .. } = from;
    let controls = html! {
        @if app.canaries.iter().any(|canary| canary.verdict.is_none()) { (buttons.link(Verb::Promote, &[])) (buttons.link(Verb::Abort, &[])) }
        @if app.commits.first().is_some_and(|newest| newest.verdict.is_bad()) { (buttons.link(Verb::Retry, &[])) }
        @if app.status.state == Progress::Paused { (buttons.link(Verb::Resume, &[])) }
        @else if app.status.source.is_git() { (buttons.link(Verb::Pause, &[])) }
    };
    let rows = html! { @for commit in app.commits.iter().take(ROWS_MAX) { (row(from, commit)) } };
    let list = match app.commits.is_empty() {
        true => note("The app has no release yet."),
        false => rows_under(&["Release", "Result", "Time", "Changes", ""], rows),
    };
    let main = vec![build_output(from).await?, deploy::canaries(&app.canaries), card("Releases", controls, list)];
    Ok(Content::new("Releases", main))
}

fn row(AppSources { app, buttons, .. }: AppSources<'_>, commit: &Commit) -> Html {
    let Commit { info, verdict, reason, at, .. } = commit;
    let (first, rest) = reason.split_once('\n').unwrap_or((reason, ""));
    let is_running = app.release.as_ref() == Some(&info.id);
    let id = info.id.to_string();
    html! { tr {
        th { code { (id) } @if is_running { small { "running" } } }
        td { (badge(deploy::tone(*verdict), verdict.as_str())) }
        td { (clock(*at)) small { (info.author) } }
        td.wrap {
            (info.subject)
            @if rest.is_empty() { div.soft { (sentence(first)) } }
            @else { details id={ "release-" (id) } { summary { (sentence(first)) } pre tabindex="0" { (rest) } } }
        }
        td { div.buttons {
            @if info.amendment().is_none() || info.upload.is_some() {
                a href=(url(&Tab::Releases.url(app.status.shown_name()), [("build", id.as_str())])) { "Build output" }
            }
            @if commit.release.is_some() && !is_running { (buttons.link(Verb::RollBack, &[("release", &id)])) }
        } }
    } }
}

async fn build_output(AppSources { viewer, app, .. }: AppSources<'_>) -> Result<Html, Refusal> {
    let Some(digits) = viewer.query.given("build") else { return Ok(html! {}) };
    let commit = app.commits.iter().find(|commit| commit.info.id.as_str().starts_with(&digits));
    let id = &commit.ok_or_else(|| not_found(format!("the app has no release `{digits}`")))?.info.id;
    let path = format!("/api/deploys/{}/build-output/{}", app.status.name, id.as_str());
    let body = match viewer.api.get::<Option<String>>(&viewer.context, &path).await? {
        Some(output) => html! { pre.output tabindex="0" { (output) } },
        None => note(&format!(
            "No output is kept. Regrow keeps that of the last {RELEASES_KEPT} builds that ran on its nodes."
        )),
    };
    Ok(card(&format!("Build output of {id}"), html! {}, body))
}
