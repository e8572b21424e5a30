//! A node's part in the cluster: the room for its instances, its starts, its certificate, and whether it alone has the store.

use super::finding::Finding;
use crate::features;
use regrow_model::{Kind, Name, Time, View};
use regrow_plan::{Problem, ProblemKind, ProblemSeverity};
use regrow_scheduler::group::room::{Booked, Bookings};

/// The problems of a node that the cluster already knows. The leader also reports those of all objects that are no node.
pub fn reported(view: &View, node: &Name, leads: bool, now: Time) -> Vec<Finding> {
    let mut findings = Vec::new();
    for Problem { object, kind, severity, title, reason, hint } in features::problems(view, now) {
        let is_of_node = object.kind == Kind::Node;
        let is_reported_here = if is_of_node { object.name == *node } else { leads };
        if !is_reported_here {
            continue;
        }
        let finding = match kind {
            // The node checks these anew.
            ProblemKind::Host | ProblemKind::Network | ProblemKind::Proxy => continue,
            ProblemKind::Node => Finding::problem(reason),
            _ if is_of_node || severity == ProblemSeverity::Critical => Finding::problem(format!("{title}: {reason}")),
            _ => Finding::note(format!("{title}: {reason}")),
        };
        findings.push(Finding { fix: hint, ..finding });
    }
    findings
}

/// Judges a node's room, and its part in the store.
pub fn judge(view: &View, node: &Name) -> Vec<Finding> {
    let Some(record) = view.nodes.get(node) else { return Vec::new() };
    let mut findings = Vec::new();
    let Booked { reserved, expected } = Bookings::of(view).on(node);
    // Processors are shared when they are short, so limits may exceed them. Memory is not.
    if let Some(capacity) =
        record.capacity.filter(|it| expected.memory_mib > it.memory_mib || reserved.millicpus > it.millicpus)
    {
        let text = format!("overbooked: its instances need or may use {expected}, and it has {capacity}");
        findings.push(Finding::problem(text).with_fix("add a node, or give the groups `needs` that fit"));
    }
    if record.hosts_store && view.nodes.len() > 1 {
        let text = "this node alone has the store: while it is down, nothing is changed or moved";
        findings.push(Finding::note(text).with_fix("with three nodes: regrow store replicate"));
    }
    let members = view.store_members.as_ref().filter(|record| record.in_use && record.members.len() < 3);
    if members.is_some_and(|record| record.members.iter().any(|member| member.node == *node)) {
        let text = "the store has fewer than three members, and stops if this node fails";
        findings.push(Finding::problem(text).with_fix("regrow node add MACHINE"));
    }
    findings
}
