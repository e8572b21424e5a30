//! A node's part in the cluster: the room for its instances, its starts, its certificate, and whether it alone has the store.

use super::finding::Finding;
use regrow_model::{Name, Time, View};
use regrow_scheduler::condition;
use regrow_scheduler::group::room::{Booked, Bookings};

/// The problems that a node has already reported to the cluster.
pub fn reported(view: &View, node: &Name, now: Time) -> Vec<Finding> {
    let retry = format!("remove the cause, then: regrow node ready {node}");
    let starts = condition::failing_starts(view, node, now).into_iter();
    let mut findings: Vec<Finding> = starts.map(|text| Finding::problem(text).with_fix(&retry)).collect();
    if let Some(problem) = view.conditions.get(node).and_then(|condition| condition.certificate.clone()) {
        let fix = "start the agent that has keys/ca.key with --http 0.0.0.0:8500, or issue new keys: regrow key node";
        findings.push(Finding::problem(problem).with_fix(fix));
    }
    if let Some(problem) = view.conditions.get(node).and_then(|condition| condition.data_disks.clone()) {
        findings
            .push(Finding::problem(problem).with_fix("enlarge or repair the disk; `regrow data ls` shows the sizes"));
    }
    if let Some(problem) = view.conditions.get(node).and_then(|condition| condition.disk_reserve.clone()) {
        findings.push(Finding::problem(problem).with_fix("remove its files with `regrow shell`, or enlarge the disk"));
    }
    if let Some(problem) = view.conditions.get(node).and_then(|condition| condition.address.clone()) {
        findings.push(Finding::problem(problem));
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
