//! A deploy with its releases, and canaries with their figures.

use super::Sources;
use crate::api::change::{self, Verb};
use crate::api::widgets::{Tone, badge, clock, link, sentence, table};
use maud::{Html, html};
use regrow_api::wire::Refusal;
use regrow_app_planner::{Deploy, DeployDetails};
use regrow_model::app::{Commit, Verdict};
use regrow_model::canary::{self, Sample};
use regrow_model::{Kind, Name};
use regrow_node::clock::now;
use regrow_scheduler::canary::CanaryStatus;

/// The buttons and the details on the page of one deploy.
pub(super) async fn one(from: Sources<'_>, name: &Name) -> Result<(Html, Html), Refusal> {
    if !from.viewer.reads(Kind::Deploy) {
        return Ok(Default::default());
    }
    let wanted = name.clone();
    let found = from.pages.agent.report(move |it| {
        let deploy = Deploy::of(&it.view, &wanted).ok()?;
        let can = (deploy.back_to(None).is_ok(), deploy.failed_head().is_some());
        Some((deploy.details(now()), can, deploy.state.paused.is_some()))
    });
    let Some((deploy, (can_go_back, can_retry), is_paused)) = found.await? else { return Ok(Default::default()) };
    let button = |verb| change::button(from.viewer, verb, name.as_str());
    let buttons = html! {
        @if from.viewer.require_app(name.as_str()).is_ok() { a href={ (super::app::PATH) (name) } { "The app's page" } }
        @if deploy.canaries.iter().any(|it| it.verdict.is_none()) { (button(Verb::PromoteRelease)) (button(Verb::AbortRelease)) }
        @if can_retry { (button(Verb::RetryRelease)) }
        @if can_go_back { (button(Verb::GoBack)) }
        (button(if is_paused { Verb::ResumeDeploy } else { Verb::PauseDeploy }))
    };
    Ok((buttons, html! { (canaries(&deploy.canaries)) (releases(&deploy)) }))
}

pub(super) async fn canary_of_group(from: Sources<'_>, group: &Name) -> Result<Html, Refusal> {
    if !from.viewer.reads(Kind::Group) {
        return Ok(html! {});
    }
    let group = group.clone();
    Ok(canaries(from.pages.agent.inspect(move |it| CanaryStatus::of(it.view(), &group, now())).await?.as_slice()))
}

pub(super) fn canaries(all: &[CanaryStatus]) -> Html {
    let figures = |version: &str, it: Sample| {
        html! {
            td { (version) } td { (it.requests) } td { (it.errors) (format!(" ({:.1}%)", 100.0 * it.error_rate())) }
            td { (it.mean_ms().map_or("-".to_owned(), |mean| format!("{mean} ms"))) }
        }
    };
    let rows = html! {
        @for it in all.iter().filter(|it| !matches!(it.verdict, Some(canary::Verdict::Skipped(_)))) {
            tr {
                th rowspan="2" { (link("group", &it.group)) }
                td rowspan="2" {
                    @match (&it.verdict, it.until) {
                        (Some(canary::Verdict::Failed(_)), _) => (badge(Tone::Bad, "failed")),
                        (Some(_), _) => (badge(Tone::Good, "passed")),
                        (None, None) => (badge(Tone::Changing, "starting")),
                        (None, Some(until)) => { (badge(Tone::Changing, "watched")) " until " (clock(until)) }
                    }
                }
                (figures(&format!("new, up to {}", it.share), it.new))
            }
            tr { (figures("old", it.old)) }
        }
    };
    table("Canaries", &["Group", "State", "Version", "Requests", "Errors", "Latency"], rows)
}

fn releases(DeployDetails { status, commits, .. }: &DeployDetails) -> Html {
    let rows = html! {
        @for Commit { info, verdict, reason, at, .. } in commits {
            @let (first, rest) = reason.split_once('\n').unwrap_or((reason, ""));
            tr {
                th { code { (info.id) } @if status.commit.as_ref() == Some(&info.id) { " runs" } }
                td { (badge(tone(*verdict), verdict.as_str())) }
                td { (clock(*at)) }
                td { (info.author) }
                td.wrap {
                    (info.subject)
                    @if rest.is_empty() {
                        div.soft { (sentence(first)) }
                    } @else {
                        details id={ "release-" (info.id) } { summary { (sentence(first)) } pre tabindex="0" { (rest) } }
                    }
                }
            }
        }
    };
    table(
        if status.source.is_git() { "Commits" } else { "Releases" },
        &["Id", "Verdict", "At", "Author", "Changes"],
        rows,
    )
}

pub(super) fn tone(verdict: Verdict) -> Tone {
    match verdict {
        Verdict::Queued | Verdict::Deploying => Tone::Changing,
        Verdict::Deployed => Tone::Good,
        Verdict::Unchanged | Verdict::Skipped => Tone::Idle,
        Verdict::Refused | Verdict::RolledBack => Tone::Bad,
    }
}
