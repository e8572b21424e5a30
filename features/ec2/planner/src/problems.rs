//! The problems of groups of machines and of address pools.

use crate::{machines, pool};
use regrow_model::{Kind, Ref, Time, View};
use regrow_plan::{Problem, ProblemKind};

/// One problem for each group and pool that needs attention.
pub fn problems(view: &View, now: Time) -> Vec<Problem> {
    let mut problems = Vec::new();
    for group in machines::statuses(view, now) {
        if group.is_degraded() || !group.problems.is_empty() {
            let title = format!("The machines of {} need attention", group.name);
            let object = Ref::new(Kind::Group, &group.name);
            let problem = Problem::warning(ProblemKind::Machines, object, title, group.summary());
            problems.push(problem.critical_if(group.is_degraded()));
        }
    }
    for pool in pool::statuses(view) {
        let has_failing_claim = pool.addresses.iter().any(|it| it.holder.is_some() && it.problem.is_some());
        if pool.needs_attention() || has_failing_claim {
            let title = format!("Pool {} needs attention", pool.name);
            let problem = Problem::warning(ProblemKind::Pool, Ref::new(Kind::Pool, &pool.name), title, pool.summary());
            problems.push(problem.critical_if(pool.has_unattached_address()));
        }
    }
    problems
}
