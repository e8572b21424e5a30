//! The list of problems, each with its explanation and the button that helps.

use super::{Sources, groups, object};
use crate::api::change::{Verb, button};
use crate::api::widgets::{Tone, clock, sentence};
use regrow_text::counted;

use crate::api::chart;
use crate::dashboard::Snapshot;
use maud::{Html, html};
use regrow_api::wire::Refusal;
use regrow_app_planner::Progress;
use regrow_control::status::{GroupStatus, InstanceState, Status};
use regrow_model::{Kind, Ref};

/// Problems that are shown in full. The others are links.
const EXPLAINED_MAX: usize = 4;
/// A disk that is fuller is a warning.
const DISK_PERCENT_MAX: u64 = 90;

/// One item of the list.
struct Entry {
    tone: Tone,
    object: Ref,
    title: String,
    why: String,
    remedy: Option<Verb>,
}

pub(super) async fn section(from: Sources<'_>) -> Result<Html, Refusal> {
    let (all, outage) = (problems(from.snapshot), &from.snapshot.status.store_outage);
    let (first, others) = all.split_at(all.len().min(EXPLAINED_MAX));
    let mut shown = Vec::new();
    for Entry { tone, object, title, why, remedy } in first {
        let explanation = object::explanation(from, object).await?;
        shown.push(html! {
            article class={ "problem " (tone.class()) } {
                h3 { span.sign { (tone.sign()) } a href={ "/ui/" (object) } { (title) } }
                p.why { (sentence(why)) }
                @if let Some(explanation) = &explanation {
                    details id={ "why-" (object) } { summary { "Why" } (object::facts(explanation)) (object::steps(explanation, 6)) }
                }
                div.buttons {
                    @if let Some(verb) = remedy { (button(from.viewer, *verb, object.name.as_str())) }
                    code.soft { "regrow explain " (object) }
                }
            }
        });
    }
    Ok(html! {
        @if !all.is_empty() || outage.is_some() {
            section.card #problems {
                @if let Some(outage) = outage {
                    article.problem.bad {
                        h3 { span.sign { "✕" } "The store does not answer" }
                        p { "This page shows the state of " (clock(outage.since)) ". Instances keep running, but nothing is repaired." }
                        p.why { (outage.reason) }
                    }
                }
                @for problem in shown { (problem) }
                @for problem in others {
                    div.row { a href={ "/ui/" (problem.object) } { (problem.tone.sign()) " " (problem.title) } }
                }
            }
        }
    })
}

/// The worst first, and among equals what may have caused the others.
fn problems(Snapshot { status, usage, .. }: &Snapshot) -> Vec<Entry> {
    let mut all = Vec::new();
    let mut add = |tone, kind, name, title: String, why: &str, remedy| {
        all.push(Entry { tone, object: Ref::new(kind, name), title, why: why.to_owned(), remedy });
    };
    for member in status.members.iter().filter(|member| member.state.has_failed()) {
        add(
            Tone::Bad,
            Kind::Node,
            &member.name,
            format!("Node {} has failed", member.name),
            member.reason.as_deref().unwrap_or_default(),
            None,
        );
    }
    for problem in &status.problems {
        let tone = if problem.is_critical() { Tone::Bad } else { Tone::Warning };
        let hint = problem.hint.as_ref().map(|hint| format!("; {hint}")).unwrap_or_default();
        let why = format!("{}{hint}", problem.reason);
        add(tone, problem.object.kind, &problem.object.name, problem.title.clone(), &why, None);
    }
    for deploy in &status.deploys {
        let what = match deploy.state {
            Progress::Paused => "is paused",
            Progress::Drifted => "was changed by hand",
            Progress::Failed | Progress::Unreachable | Progress::Deploying | Progress::Current => continue,
        };
        let why = deploy.notes.first().map_or("", String::as_str);
        add(Tone::Warning, Kind::Deploy, &deploy.name, format!("Deploy {} {what}", deploy.name), why, None);
    }
    for node in &usage.nodes {
        let percent = chart::percent(node.disk_bytes.saturating_sub(node.disk_available_bytes), node.disk_bytes);
        if percent > DISK_PERCENT_MAX {
            let why = format!("{} MiB are free for the agent's data folder.", node.disk_available_bytes >> 20);
            add(
                Tone::Warning,
                Kind::Node,
                &node.node,
                format!("The disk of {} is {percent} % full", node.node),
                &why,
                Some(Verb::Drain),
            );
        }
    }
    if let Some((cluster, why)) = status.cluster.as_ref().zip(status.paused.as_ref()) {
        add(Tone::Warning, Kind::Cluster, cluster, "Planned changes are paused".to_owned(), why, Some(Verb::Resume));
    }
    all.extend(status.groups.iter().flat_map(|group| of_group(status, group)).flatten());
    all.sort_by_key(|entry| entry.tone);
    all
}

fn of_group(status: &Status, group: &GroupStatus) -> [Option<Entry>; 2] {
    let (name, object) = (&group.name, Ref::new(Kind::Group, &group.name));
    let rolled_back = group.refused.clone().map(|why| {
        let title = format!("Version {} of {name} was rolled back", group.version);
        Entry { tone: Tone::Bad, object: object.clone(), title, why, remedy: Some(Verb::Replace) }
    });
    let mut failing = group.instances.iter().filter(|instance| groups::tone(instance) == Tone::Bad);
    let failing = failing.next().map(|first| Entry {
        tone: Tone::Bad,
        object: Ref::instance(&first.id),
        title: match failing.count() {
            0 => format!("{} on {} is {}", first.id, first.node, first.state),
            more => {
                format!("{} on {} is {}, with {} of {name}", first.id, first.node, first.state, counted(more, "other"))
            }
        },
        why: first.reason.clone().unwrap_or_default(),
        remedy: matches!(first.state, InstanceState::Failing | InstanceState::BackingOff)
            .then_some(Verb::RestartInstance),
    });
    let held = || {
        let text = object.to_string();
        let held = status
            .waiting
            .iter()
            .find(|held| held.object == text && group.refused.is_none() && status.paused.is_none())?;
        let title = format!("{name} waits to {}", held.what);
        Some(Entry { tone: Tone::Warning, object, title, why: held.why.clone(), remedy: None })
    };
    [rolled_back, failing.or_else(held)]
}
