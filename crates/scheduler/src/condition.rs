//! Sick nodes: their agents run, but their disks are full or their starts fail.
//!
//! **Flow.** A node records its problems in its [`Condition`]. The group planner asks [`fitness`], and uses an unfit node only
//! if no other can take the instance. So a wrong spec, which fails everywhere, still runs into its back-off and its rollback.
//!
//! **Caveats.** A program that starts and then exits is no failed start: that is more often its own fault than the node's.

use regrow_backoff::Backoff;
use regrow_model::condition::{Condition, FailedStart, Subject};
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::limits::truncated_output;
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_model::{CauseId, Digest, Key, Kind, Name, Recorded, Ref, Time, View};
use std::time::Duration;

/// How long a node is avoided after a failed start. Trying it again can cost a healthy instance a restart.
const AVOIDED: Backoff = Backoff::secs(600, 86_400);
/// Least time between two records of a failure: all instances of a large group can fail at once.
const RECORD_GAP: Duration = Duration::from_secs(5);
/// A node that cannot start so many groups, which work elsewhere, is avoided for all groups.
const FAILING_GROUPS_MAX: usize = 2;

/// How likely a node is to start an instance, the best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fitness {
    /// Nothing is known against it.
    Fit,
    /// A start failed at this time.
    Failed(Time),
    /// Its disk is full.
    DiskFull,
}

/// How likely a node is to start this version of a group.
pub(crate) fn fitness(view: &View, node: &Name, group: &Name, version: Digest, now: Time) -> Fitness {
    let Some(condition) = view.conditions.get(node) else { return Fitness::Fit };
    if condition.disk.is_some() {
        return Fitness::DiskFull;
    }
    let own = condition.failed_starts.get(group).filter(|failed| failed.version == version && is_recent(failed, now));
    let others = || proven_failures(view, condition, now).map(|(_, failed)| failed.at);
    let in_general = || others().max().filter(|_| others().count() >= FAILING_GROUPS_MAX);
    own.map(|failed| failed.at).or_else(in_general).map_or(Fitness::Fit, Fitness::Failed)
}

/// Whether a node has reported that it cannot write to its disk.
pub fn has_full_disk(view: &View, node: &Name) -> bool {
    view.conditions.get(node).is_some_and(|condition| condition.disk.is_some())
}

/// The problems of a node, for people.
pub fn problems(view: &View, node: &Name, now: Time) -> Vec<String> {
    let parts = view.conditions.get(node).into_iter().flat_map(|condition| condition.problems());
    parts.map(str::to_owned).chain(failing_starts(view, node, now)).collect()
}

/// The groups that a node cannot start although they work elsewhere, for people.
pub(crate) fn failing_starts(view: &View, node: &Name, now: Time) -> Vec<String> {
    let failures = view.conditions.get(node).into_iter().flat_map(|condition| proven_failures(view, condition, now));
    failures.map(|(group, failed)| format!("avoided for group {group}: {}", failed.reason)).collect()
}

/// Recent failures of versions that have been healthy, so that the node is the likely cause.
fn proven_failures<'a>(
    view: &'a View,
    condition: &'a Condition,
    now: Time,
) -> impl Iterator<Item = (&'a Name, &'a FailedStart)> {
    condition.failed_starts.iter().filter(move |(group, failed)| {
        let good = view.group_status.get(*group).and_then(|status| status.good.as_ref());
        good.is_some_and(|good| good.version == failed.version) && is_recent(failed, now)
    })
}

fn is_recent(failed: &FailedStart, now: Time) -> bool {
    now < failed.at.after(AVOIDED.after(failed.rounds))
}

/// The record of a node's check of itself.
pub fn examined(view: &View, node: &Name, subject: Subject, problem: Option<&str>, cause: &CauseId) -> Recorded {
    let mut next = of(view, node);
    let (known, recovered) = match subject {
        Subject::Disk => (&mut next.disk, "its disk has room again"),
        Subject::DataDisks => (&mut next.data_disks, "the disks with the data of its instances have room again"),
        Subject::DiskReserve => (&mut next.disk_reserve, "no app fills its disk any more"),
        Subject::Certificate => (&mut next.certificate, "its certificate is renewed"),
        Subject::Address => (&mut next.address, "the machine has the node's address again"),
        Subject::Doctor => (&mut next.doctor, "`regrow doctor` finds no problem any more"),
    };
    let before = std::mem::replace(known, problem.map(truncated_output));
    let event = match (before, known) {
        (None, Some(problem)) => Some((EventKind::NodeSick, problem.clone())),
        (Some(_), None) => Some((EventKind::NodeRecovered, recovered.to_owned())),
        (None, None) | (Some(_), Some(_)) => None,
    };
    if subject == Subject::Disk && event.is_some() {
        // The disk explains them.
        next.failed_starts.clear();
    }
    let events = event.map(|(kind, message)| Draft::new(kind, Ref::new(Kind::Node, node), message, cause));
    Recorded { changes: change(view, node, next).into_iter().collect(), events: events.into_iter().collect() }
}

/// Records that a node could not start a version of a group.
pub fn start_failed(
    view: &View,
    node: &Name,
    (group, version): (&Name, Digest),
    error: &WorldError,
    now: Time,
) -> Option<Change> {
    let has_fixed_port = view.groups.get(group).is_some_and(|group| group.spec.node_ports().fixed().is_some());
    match error.kind {
        // The record of the node's images has these.
        WorldErrorKind::Unavailable | WorldErrorKind::NoImage => return None,
        // It concerns one slot, and no other node could start that.
        WorldErrorKind::WrongData => return None,
        // The next port is tried.
        WorldErrorKind::PortInUse if !has_fixed_port => return None,
        WorldErrorKind::PortInUse
        | WorldErrorKind::NotFound
        | WorldErrorKind::Permission
        | WorldErrorKind::DiskFull
        | WorldErrorKind::Timeout
        | WorldErrorKind::Refused
        | WorldErrorKind::Other => {}
    }
    let mut next = of(view, node);
    let rounds = match next.failed_starts.get(group).filter(|before| before.version == version) {
        Some(before) if now < before.at.after(RECORD_GAP) => return None,
        Some(before) => before.rounds.saturating_add((!is_recent(before, now)).into()),
        None => 1,
    };
    next.failed_starts.retain(|group, _| view.groups.contains_key(group));
    next.failed_starts
        .insert(group.clone(), FailedStart { version, at: now, rounds, reason: truncated_output(&error.text) });
    change(view, node, next)
}

/// Forgets the failed starts on a node: of one group, or of all.
pub(crate) fn forget_failures(view: &View, node: &Name, group: Option<&Name>) -> Option<Change> {
    let mut next = of(view, node);
    next.failed_starts.retain(|failed, _| group.is_some_and(|group| group != failed));
    change(view, node, next)
}

fn of(view: &View, node: &Name) -> Condition {
    view.conditions.get(node).map(|condition| Condition::clone(condition)).unwrap_or_default()
}

fn change(view: &View, node: &Name, next: Condition) -> Option<Change> {
    (next != of(view, node)).then(|| match next == Condition::default() {
        true => Change::Delete(Key::Condition(node.clone())),
        false => Change::Put(Record::Condition(node.clone(), next)),
    })
}
