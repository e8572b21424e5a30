//! What people are told of backups.

use super::{due, expected_since, wanted, writers};
use regrow_model::{Kind, Name, Ref, Time, View};
use regrow_plan::{Problem, ProblemKind, span};

/// Backups are too old when so many are missing.
const MISSING_MAX: u32 = 2;

/// The problems of all nodes that write backups.
pub(crate) fn problems(view: &View, now: Time) -> Vec<Problem> {
    let problems = writers(view).into_iter().filter_map(|node| {
        let reason = problem(view, node, now)?;
        let title = format!("Backups on {node} fail");
        Some(Problem::critical(ProblemKind::StoreBackup, Ref::new(Kind::Node, node), title, reason))
    });
    problems.collect()
}

/// Why a node's backups are not as they should be, in a clause; `None`: they are, or the node writes none.
pub(crate) fn problem(view: &View, node: &Name, now: Time) -> Option<String> {
    let (cluster, backup) = wanted(view)?;
    if !writers(view).contains(&node) {
        return None;
    }
    let last = view.backups.get(node);
    if let Some(failure) = last.and_then(|last| last.failure.as_ref()) {
        return Some(format!("failing for {}: {}", span(now.since(failure.since)), failure.reason));
    }
    let newest = last.and_then(|last| last.newest.as_ref()).map(|newest| newest.at);
    // A node that was off could not write any.
    let since = newest.unwrap_or_default().max(expected_since(view, cluster, node));
    if now.since(since) <= backup.every.0.saturating_mul(MISSING_MAX) {
        return None;
    }
    Some(match newest {
        Some(newest) => format!("the newest is {} old, but one is due every {}", span(now.since(newest)), backup.every),
        None => format!("there is none, but one is due every {}", backup.every),
    })
}

/// What is known of a node's backups, a fact a line; nothing if it writes none.
pub(crate) fn on_node(view: &View, node: &Name, now: Time) -> Vec<String> {
    let Some((cluster, backup)) = wanted(view) else { return Vec::new() };
    let Some(place) = writers(view).into_iter().position(|writer| writer == node) else { return Vec::new() };
    let last = view.backups.get(node);
    let mut lines = Vec::new();
    if problem(view, node, now).is_some() {
        let next = due(view, cluster, backup, node, place);
        let next = if next > now { format!("in {}", span(next.since(now))) } else { "now".to_owned() };
        lines.push(format!("next store backup on {node}: {next}"));
    }
    lines.push(match last.and_then(|last| last.newest.as_ref()) {
        Some(newest) => {
            let ago = span(now.since(newest.at));
            format!("newest store backup on {node}: {ago} ago, revision {}, {}", newest.revision, newest.file)
        }
        None => format!("newest store backup on {node}: none"),
    });
    lines
}
