//! The steps of backups that fail.

use crate::status::{BackupState, cluster_state, statuses};
use regrow_model::{Kind, Ref, Time, View};
use regrow_plan::{Problem, ProblemKind, cluster_ref};

/// The problems of the backups of all slots, and of the cluster.
pub fn problems(view: &View, _: Time) -> Vec<Problem> {
    let mut problems = Vec::new();
    // Most clusters have no failure, and need no list of all slots.
    if view.data_backups.values().any(|catalog| !catalog.failures.is_empty()) {
        for slot in statuses(view) {
            let group = Ref::new(Kind::Group, &slot.instance.group);
            problems.extend(of_steps(&slot.state, &group, &slot.instance.to_string()));
        }
    }
    if let Some(state) = cluster_state(view) {
        problems.extend(of_steps(&state, &cluster_ref(view), "the cluster"));
    }
    problems
}

fn of_steps(state: &BackupState, object: &Ref, source: &str) -> Vec<Problem> {
    let problems = state.problems.iter().map(|(step, reason)| {
        let title = format!("The backups of {source} have a problem");
        Problem::warning(ProblemKind::Backup, object.clone(), title, reason).critical_if(step.protects_data())
    });
    problems.collect()
}
