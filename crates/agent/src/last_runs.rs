//! The newest runs of a job, for its explanation.

use regrow_model::duration::Span;
use regrow_model::run::Run;
use regrow_model::{Name, Time};
use regrow_queue::Queue;
use regrow_sys::error::with_causes;

/// Runs looked at, the newest, for those of one job.
const LOOKED_AT: usize = 1_000;

/// Runs of a job told of in an explanation.
const TOLD_MAX: usize = 5;

/// The newest runs of a job, a line each, for people.
pub(super) async fn last_runs(queue: &dyn Queue, job: &Name, now: Time) -> Vec<String> {
    let mut runs = match queue.list(true, LOOKED_AT).await {
        Ok(runs) => runs,
        Err(error) => return vec![format!("its runs are not known: {}", with_causes(&error))],
    };
    runs.retain(|run| run.order.job == *job);
    runs.sort_by(|one, other| other.id.cmp(&one.id));
    let line = |run: &Run| {
        let since = now.since(run.ended.or(run.started).unwrap_or(run.submitted)).as_secs();
        let why = if run.why.is_empty() { String::new() } else { format!(": {}", run.why) };
        format!("run {}  {} for {}{why}", run.id, run.state, Span::secs(since))
    };
    runs.iter().take(TOLD_MAX).map(line).collect()
}
