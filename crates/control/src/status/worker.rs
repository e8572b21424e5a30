//! The status that a worker can give by itself.

use super::overview::{Status, status};
use regrow_model::{Held, Name, Time, View};
use regrow_plan::ProblemKind;
use std::sync::Arc;

/// The status of a cluster that has only this node, and whose groups have only the instances there.
pub fn of_worker(view: &View, node: &Name, held: &[Held], now: Time) -> Status {
    let mut own = view.clone();
    own.nodes.retain(|name, _| name == node);
    own.members.retain(|name, _| name == node);
    for (name, group) in &mut own.groups {
        Arc::make_mut(&mut group.value).spec.size = view.assignments_of(name).count() as u32;
    }
    let mut status = status(&own, held, now);
    // A worker lacks the records that these follow from.
    status
        .problems
        .retain(|it| !matches!(it.kind, ProblemKind::Encryption | ProblemKind::Database | ProblemKind::Backup));
    Status {
        partial: true,
        encryption: Vec::new(),
        databases: Vec::new(),
        data_backups: Vec::new(),
        cluster_backups: None,
        ..status
    }
}
