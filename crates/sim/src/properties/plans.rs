//! Planning only what has changed gives the same plan as planning everything.

use regrow_control::reconcile::Reconciler;
use regrow_model::Time;

/// Compares actions, held lines and the time of the recheck. Called before each poll.
pub(crate) fn same_plans(reconciler: &Reconciler, now: Time) -> Result<(), String> {
    match reconciler.plan_both_ways(now) {
        Some([cached, full]) if cached != full => {
            Err(format!("{} plans {cached:?}, but without its cache {full:?}", reconciler.node()))
        }
        Some(_) | None => Ok(()),
    }
}
