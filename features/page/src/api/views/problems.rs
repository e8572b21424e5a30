//! The list of problems, each with its explanation and the button that helps.

use super::{Sources, groups, nodes, object};
use crate::api::change::{Verb, button};
use crate::api::widgets::{Tone, clock, sentence};
use regrow_text::counted;

use crate::api::chart;
use crate::dashboard::Snapshot;
use maud::{Markup, html};
use regrow_api::wire::Refusal;
use regrow_app_planner::Progress;
use regrow_control::status::{GroupStatus, Status};
use regrow_model::{Kind, Ref};
use std::collections::BTreeSet;

/// Problems that are shown in full. The others are links.
const EXPLAINED_MAX: usize = 4;
/// A disk that is fuller is a warning.
const DISK_PERCENT_MAX: u64 = 90;

struct Problem {
    tone: Tone,
    object: Ref,
    title: String,
    why: String,
    remedy: Option<Verb>,
}

pub(super) async fn section(from: Sources<'_>) -> Result<Markup, Refusal> {
    let (all, outage) = (problems(from.snapshot), &from.snapshot.status.store_outage);
    let (first, others) = all.split_at(all.len().min(EXPLAINED_MAX));
    let mut shown = Vec::new();
    for Problem { tone, object, title, why, remedy } in first {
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
fn problems(Snapshot { status, usage, .. }: &Snapshot) -> Vec<Problem> {
    let mut all = Vec::new();
    let mut add = |tone, kind, name, title: String, why: &str, remedy| {
        all.push(Problem { tone, object: Ref::new(kind, name), title, why: why.to_owned(), remedy });
    };
    for member in status.members.iter().filter(|member| nodes::state_of(status, &member.name) == "failed") {
        add(
            Tone::Bad,
            Kind::Node,
            &member.name,
            format!("Node {} has failed", member.name),
            member.reason.as_deref().unwrap_or_default(),
            None,
        );
    }
    for (node, why) in status.store_members.iter().filter_map(|it| Some((&it.node, it.problem.as_ref()?))) {
        add(Tone::Bad, Kind::Node, node, format!("The store's member on {node} has a problem"), why, None);
    }
    for (node, why) in status.proxies.iter().filter_map(|it| Some((&it.node, it.problem.as_ref()?))) {
        add(Tone::Bad, Kind::Node, node, format!("The proxy on {node} has a problem"), why, None);
    }
    for (node, why) in status.network.iter().filter_map(|it| Some((&it.node, it.problem.as_ref()?))) {
        add(Tone::Bad, Kind::Node, node, format!("The private network on {node} has a problem"), why, None);
    }
    for (route, why) in status.routes.iter().filter_map(|it| Some((&it.name, it.problems.first()?))) {
        add(Tone::Bad, Kind::Route, route, format!("Route {route} has a problem"), why, None);
    }
    if let Some((first, cluster)) = status.dns.first().zip(status.cluster.as_ref()) {
        let title = format!("DNS is not up to date for {}", regrow_text::counted(status.dns.len(), "domain"));
        add(Tone::Bad, Kind::Cluster, cluster, title, &first.problem, None);
    }
    let mut templates = BTreeSet::new();
    for template in status.templates.iter().filter(|it| it.state == "refused" && templates.insert(&it.name)) {
        add(
            Tone::Bad,
            Kind::Template,
            &template.name,
            format!("Template {} was refused", template.name),
            template.problem.as_deref().unwrap_or_default(),
            None,
        );
    }
    for (node, why) in status.backups.iter().filter_map(|it| Some((&it.node, it.problem.as_ref()?))) {
        add(Tone::Warning, Kind::Node, node, format!("Backups on {node} fail"), why, None);
    }
    for problem in &status.encryption {
        let Ref { kind, name } = &problem.object;
        add(Tone::Warning, *kind, name, format!("Encryption on {name} needs attention"), &problem.why, None);
    }
    for group in status.machine_groups.iter().filter(|group| group.is_degraded() || !group.problems.is_empty()) {
        let tone = if group.is_degraded() { Tone::Bad } else { Tone::Warning };
        add(
            tone,
            Kind::Group,
            &group.name,
            format!("The machines of {} need attention", group.name),
            &group.summary(),
            None,
        );
    }
    for pool in status.pools.iter().filter(|pool| pool.needs_attention()) {
        add(
            Tone::Warning,
            Kind::Pool,
            &pool.name,
            format!("Pool {} needs attention", pool.name),
            &pool.summary(),
            None,
        );
    }
    for deploy in &status.deploys {
        let (tone, what) = match deploy.state {
            Progress::Failed if deploy.source.is_git() => (Tone::Bad, "cannot run its newest commit"),
            Progress::Failed => (Tone::Bad, "cannot run its newest release"),
            Progress::Unreachable => (Tone::Warning, "cannot fetch its branch"),
            Progress::Paused => (Tone::Warning, "is paused"),
            Progress::Drifted => (Tone::Warning, "was changed by hand"),
            Progress::Deploying | Progress::Current => continue,
        };
        let why = deploy.notes.first().map_or("", String::as_str);
        add(tone, Kind::Deploy, &deploy.name, format!("Deploy {} {what}", deploy.name), why, None);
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
    all.sort_by_key(|problem| problem.tone);
    all
}

fn of_group(status: &Status, group: &GroupStatus) -> [Option<Problem>; 2] {
    let (name, object) = (&group.name, Ref::new(Kind::Group, &group.name));
    let rolled_back = group.refused.clone().map(|why| {
        let title = format!("Version {} of {name} was rolled back", group.version);
        Problem { tone: Tone::Bad, object: object.clone(), title, why, remedy: Some(Verb::Replace) }
    });
    let mut failing = group.instances.iter().filter(|instance| groups::tone(instance) == Tone::Bad);
    let failing = failing.next().map(|first| Problem {
        tone: Tone::Bad,
        object: Ref::instance(&first.id),
        title: match failing.count() {
            0 => format!("{} on {} is {}", first.id, first.node, first.state),
            more => {
                format!("{} on {} is {}, with {} of {name}", first.id, first.node, first.state, counted(more, "other"))
            }
        },
        why: first.reason.clone().unwrap_or_default(),
        remedy: matches!(first.state.as_str(), "failing" | "backing off").then_some(Verb::RestartInstance),
    });
    let held = || {
        let text = object.to_string();
        let held = status
            .waiting
            .iter()
            .find(|held| held.object == text && group.refused.is_none() && status.paused.is_none())?;
        let title = format!("{name} waits to {}", held.what);
        Some(Problem { tone: Tone::Warning, object, title, why: held.why.clone(), remedy: None })
    };
    [rolled_back, failing.or_else(held)]
}
