//! Nodes, and other members of gossip. Those that have failed stay in the list.

use super::Sources;
use crate::api::chart;
use crate::api::layout::Content;
use crate::api::widgets::{self, age, link, sentence, state};
use crate::dashboard::Snapshot;
use maud::{Html, html};
use regrow_control::status::MemberState;
use regrow_control::status::Status;
use regrow_model::Name;
use regrow_model::desired::NodeGoal;
use std::collections::BTreeSet;

pub(super) fn view(from: Sources<'_>) -> Content {
    Content::new("Nodes", vec![table(from.snapshot, "Nodes and members", names(&from.snapshot.status))])
}

pub(super) fn names(status: &Status) -> BTreeSet<&Name> {
    status.nodes.iter().map(|node| &node.name).chain(status.members.iter().map(|member| &member.name)).collect()
}

/// One word for a node.
pub(super) fn state_of<'a>(status: &'a Status, name: &Name) -> &'a str {
    let member = find(&status.members, name, |it| &it.name).map(|member| member.state);
    match (member, find(&status.nodes, name, |it| &it.name)) {
        (Some(state), node) if state != MemberState::Alive || node.is_none() => state.as_str(),
        (_, None) => "unreachable",
        (_, Some(node)) => match node.goal {
            None => "ready",
            Some(NodeGoal::Drain) if node.has_reached_goal() => "drained",
            Some(NodeGoal::Drain) => "draining",
            Some(NodeGoal::Leave | NodeGoal::Stop) => "leaving",
        },
    }
}

pub(super) fn table(Snapshot { status, usage, .. }: &Snapshot, title: &str, names: BTreeSet<&Name>) -> Html {
    widgets::table(
        title,
        &["Node", "State", "Load", "Memory", "Disk", "Instances", "Address", "Age"],
        html! {
            @for name in names {
                @let node = find(&status.nodes, name, |it| &it.name);
                @let member = find(&status.members, name, |it| &it.name);
                tr {
                    th { (link("node", name)) small { @for (tag, value) in node.iter().flat_map(|node| &node.tags) { (tag) "=" (value) " " } } }
                    td { (state(state_of(status, name))) @if let Some(why) = member.and_then(|it| it.reason.as_ref()) { small.why { (why) } } }
                    @if let Some(used) = find(&usage.nodes, name, |it| &it.node) {
                        td.changing { (used.load) " on " (regrow_text::counted(used.cpus, "CPU")) (chart::line(&used.load_history, used.cpus as f64)) }
                        td { (chart::share(used.memory_bytes.saturating_sub(used.memory_available_bytes), used.memory_bytes)) }
                        td { (chart::share(used.disk_bytes.saturating_sub(used.disk_available_bytes), used.disk_bytes)) }
                    } @else {
                        td colspan="3" { @if let Some(missing) = find(&usage.missing, name, |it| &it.node) { small.why { (sentence(&missing.reason)) } } }
                    }
                    td { (node.map_or(0, |node| node.instances)) }
                    td { (node.map(|it| &it.address).or(member.map(|it| &it.address)).map_or("", String::as_str)) }
                    td { @if let Some(since) = member.map(|it| it.since).or(node.map(|it| it.since)) { (age(since)) } }
                }
            }
        },
    )
}

/// In a list that is sorted by name.
fn find<'a, T>(all: &'a [T], name: &Name, key: fn(&T) -> &Name) -> Option<&'a T> {
    all.binary_search_by(|item| key(item).cmp(name)).ok().map(|at| &all[at])
}
