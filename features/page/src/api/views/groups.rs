//! Groups and their instances: as tiles over nodes, and as a table.

use super::nodes;
use crate::api::widgets::{Tone, age, badge, link, sentence, table};
use maud::{Html, html};
use regrow_control::status::InstanceState;
use regrow_control::status::{GroupStatus, InstanceStatus, Status};
use regrow_model::Name;
use std::collections::BTreeSet;

/// With more nodes, the tiles of a group share one column.
const COLUMNS_MAX: usize = 8;
/// Most rows of a table of instances.
const ROWS_MAX: usize = 100;

pub(super) fn tone(instance: &InstanceStatus) -> Tone {
    match instance.state {
        InstanceState::Waiting if instance.blocked => Tone::Bad,
        state => Tone::of(state.as_str()),
    }
}

pub(super) fn over_nodes(status: &Status) -> Html {
    let used = status.groups.iter().flat_map(|group| &group.instances).map(|instance| &instance.node);
    let nodes: BTreeSet<&Name> = status.nodes.iter().map(|node| &node.name).chain(used).collect();
    let columns: Vec<Option<&Name>> =
        if nodes.len() > COLUMNS_MAX { vec![None] } else { nodes.into_iter().map(Some).collect() };
    html! {
        table.matrix {
            thead { tr {
                th { "Group" }
                @for node in &columns {
                    th { @match node {
                        Some(node) => {
                            (link("node", node))
                            @let state = nodes::state_of(status, node);
                            @if state != "ready" { " " (badge(Tone::of(state), state)) }
                        }
                        None => "Instances",
                    } }
                }
            } }
            tbody { @for group in &status.groups {
                tr {
                    th { (link("group", &group.name)) (summary(group)) }
                    @for node in &columns {
                        td data-node=[node] {
                            @for instance in group.instances.iter().filter(|it| node.is_none_or(|node| it.node == *node)) {
                                (tile(group, instance))
                            }
                        }
                    }
                }
            } }
        }
        p.legend {
            @for (tone, text) in [(Tone::Good, "healthy"), (Tone::Changing, "starting"), (Tone::Idle, "out of rotation"), (Tone::Bad, "failing")] {
                span { i class={ "tile " (tone.class()) } { (tone.sign()) } (text) }
            }
            span { i.tile.changing { "↑" } "updated" }
        }
    }
}

/// How many are healthy, and how far a roll-out is.
pub(super) fn summary(group: &GroupStatus) -> Html {
    html! {
        small { (group.healthy) " of " (group.size) " healthy" }
        @if let Some(problem) = &group.primary_problem { small.why { (sentence(problem)) } }
        @if let Some(image) = &group.image { small { (image) } }
        @if is_rolling(group) {
            @let done = group.instances.iter().filter(|it| it.healthy && it.version == group.version).count();
            small { "rolling out, " (done) " of " (group.size) " done" }
            progress.changing max=(group.size) value=(done) {}
        }
    }
}

/// Those that are not healthy come first if there are many.
pub(super) fn instances<'a>(all: impl Iterator<Item = &'a InstanceStatus>) -> Html {
    let mut all: Vec<&InstanceStatus> = all.collect();
    if all.len() > ROWS_MAX {
        all.sort_by_key(|instance| tone(instance));
    }
    table(
        "Instances",
        &["Instance", "State", "Node", "Port", "Age", "Restarts", "Version"],
        html! {
            @for instance in all.iter().take(ROWS_MAX) {
                tr {
                    th { (link("instance", &instance.id)) }
                    td { (badge(tone(instance), instance.state.as_str())) @if let Some(role) = instance.role { " " (role.as_str()) } @if let Some(why) = &instance.reason { small.why { (sentence(why)) } } }
                    td { (link("node", &instance.node)) }
                    td { (instance.port) }
                    td { @if let Some(since) = instance.since { (age(since)) } }
                    td { (instance.restarts) }
                    td { code { (instance.version) } }
                }
            }
            @if all.len() > ROWS_MAX { tr { td.soft colspan="7" { "and " (all.len() - ROWS_MAX) " more; the overview and the search have all" } } }
        },
    )
}

fn is_rolling(group: &GroupStatus) -> bool {
    group.rollout.is_some() && group.refused.is_none() && !group.settled
}

fn tile(group: &GroupStatus, instance: &InstanceStatus) -> Html {
    let (tone, sign) = match tone(instance) {
        Tone::Good if is_rolling(group) && instance.version == group.version => (Tone::Changing, "↑"),
        tone => (tone, tone.sign()),
    };
    let id = instance.id.to_string();
    html! {
        a class={ "tile " (tone.class()) } href={ "/ui/instance/" (id) } title={ (id) " on " (instance.node.as_str()) ": " (instance.state) } { (sign) }
    }
}
