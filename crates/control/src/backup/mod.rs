//! Regular backups of the store: which nodes write them, when, and what is recorded.
//!
//! **Flow.** Each agent asks [`next`] when its node's next backup is due, writes it, and reports the result. [`attempted`]
//! turns that into the node's record and, if it differs from the last result, an event.
//!
//! **Guarantees.** The time of the next backup follows from the record alone. So an agent that restarts neither makes one
//! at once nor forgets one.
//!
//! **Caveats.** When a node fails, another takes its place. Files of the failed node stay where they are.

mod files;
mod status;
#[cfg(test)]
mod tests;

pub use files::Order;
pub(crate) use status::{on_node, problem, problems};

use regrow_backoff::Backoff;
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::observed::{Backup, BackupFailure, BackupFile};
use regrow_model::{CauseId, Entry, Kind, Name, Recorded, Ref, Time, View, desired, observed, spec};
use std::fmt::Display;
use std::time::Duration;

/// Nodes that write backups: so many that one of them can fail, and another be the one that hosts the store.
pub const WRITERS: usize = 3;

/// First wait after a backup that failed. It doubles with each further failure.
const RETRY_FIRST: Duration = Duration::from_secs(60);

/// Longest such wait.
const RETRY_MAX: Duration = Duration::from_secs(15 * 60);

/// Time between the first backups of two nodes, so that they do not read the store at the same time.
const PAUSE: Duration = Duration::from_secs(10);

/// The nodes that write backups: those that host the store first, then by name. Nodes that have failed do not count, and
/// drained nodes only if there are no others.
pub fn writers(view: &View) -> Vec<&Name> {
    let present = view.control_nodes().filter(|(name, _)| !view.is_unreachable(name));
    let (drained, mut nodes): (Vec<_>, Vec<_>) = present.partition(|(name, _)| view.node_goals.contains_key(*name));
    if nodes.is_empty() {
        nodes = drained;
    }
    // The order by name is that of the view, and stays.
    nodes.sort_by_key(|(_, node): &(&Name, &Entry<observed::Node>)| !node.hosts_store);
    nodes.into_iter().map(|(name, _)| name).take(WRITERS).collect()
}

/// When a node is to write its next backup, and where; `None`: it writes none.
pub fn next(view: &View, node: &Name) -> Option<(Time, Order)> {
    let (cluster, backup) = wanted(view)?;
    let place = writers(view).into_iter().position(|writer| writer == node)?;
    let order = Order::new(cluster, backup, node);
    Some((due(view, cluster, backup, node, place), order))
}

/// The cluster's record and what its spec says of backups, if it does.
fn wanted(view: &View) -> Option<(&desired::Cluster, &spec::Backup)> {
    let cluster = view.cluster.as_deref()?;
    Some((cluster, cluster.store.backup.as_ref()?))
}

fn due(view: &View, cluster: &desired::Cluster, backup: &spec::Backup, node: &Name, place: usize) -> Time {
    let last = view.backups.get(node);
    let scheduled = match last.map(|last| (&last.failure, &last.newest)) {
        // Other settings may be what was missing.
        Some((Some(failure), _)) if failure.at < cluster.at => cluster.at,
        Some((Some(failure), _)) => failure.at.after(retry(failure.count, backup.every.0)),
        Some((None, Some(newest))) => newest.at.after(backup.every.0),
        Some((None, None)) | None => Time::default(),
    };
    // After a power failure, or when the first spec with backups is applied, all nodes are due at once.
    let pause = PAUSE.min(backup.every.0 / WRITERS as u32);
    scheduled.max(expected_since(view, cluster, node).after(pause * place as u32))
}

/// Since when a node can have known that it is to write backups.
fn expected_since(view: &View, cluster: &desired::Cluster, node: &Name) -> Time {
    view.nodes.get(node).map_or(cluster.at, |node| node.since.max(cluster.at))
}

/// The wait after so many failures: never longer than the regular one.
fn retry(failures: u32, every: Duration) -> Duration {
    Backoff::new(RETRY_FIRST, RETRY_MAX).after(failures).min(every)
}

/// What a node records of a backup that it has begun `at` this time: the file, or why there is none.
pub fn attempted(
    view: &View,
    node: &Name,
    at: Time,
    result: Result<&BackupFile, &impl Display>,
    cause: &CauseId,
) -> Recorded {
    let Backup { newest, failure } = view.backups.get(node).map(|last| Backup::clone(last)).unwrap_or_default();
    let event = |kind, message: String| Draft::new(kind, Ref::new(Kind::Node, node), message, cause);
    let (record, event) = match (result, failure) {
        (Ok(file), failure) => {
            let works = |failure: BackupFailure| {
                let times =
                    if failure.count == 1 { "1 failure".to_owned() } else { format!("{} failures", failure.count) };
                event(EventKind::BackupRecovered, format!("backed up the store again after {times}"))
            };
            (Backup { newest: Some(file.clone()), failure: None }, failure.map(works))
        }
        (Err(reason), Some(before)) => {
            let count = before.count.saturating_add(1);
            let failure = BackupFailure { since: before.since, at, count, reason: reason.to_string() };
            (Backup { newest, failure: Some(failure) }, None)
        }
        (Err(reason), None) => {
            let failure = BackupFailure { since: at, at, count: 1, reason: reason.to_string() };
            let event = event(EventKind::BackupFailed, format!("cannot back up the store: {reason}"));
            (Backup { newest, failure: Some(failure) }, Some(event))
        }
    };
    let changes = vec![Change::Put(Record::Backup(node.clone(), record))];
    Recorded { changes, events: event.into_iter().collect() }
}
