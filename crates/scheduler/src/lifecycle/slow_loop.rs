//! Slow crash loops. Without a check, a program counts as healthy while it loads. If it loads for longer than
//! `backoff.reset` and then fails, it restarts at once as after any stable run, but its exits still add up.

use super::crash::CRASHES_MAX;
use crate::service::checks::has_checks;
use regrow_model::desired::Assignment;
use regrow_model::process::Exit;
use regrow_model::{Name, Time, View, observed, spec};
use std::time::Duration;

/// An instance without checks is stable after this multiple of `backoff.reset`.
const RESETS: u32 = 6;
/// The limit of that time, unless `backoff.reset` itself is longer.
const STABLE_AFTER_MAX: Duration = Duration::from_secs(60);

/// Whether an instance has failed after so many starts that its running says nothing.
pub fn is_looping(view: &View, group: &Name, assignment: &Assignment) -> bool {
    assignment.crashes >= CRASHES_MAX
        && view.groups.get(group).is_some_and(|wanted| is_suspect(view, &wanted.spec, assignment))
}

/// Whether an instance without checks was restarted without a backoff, and is not stable yet.
fn is_suspect(view: &View, group: &spec::Group, assignment: &Assignment) -> bool {
    assignment.crashes > 0 && assignment.not_before == Time::default() && is_unchecked(view, group)
}

/// Whether a group's instances count as healthy as soon as they run.
pub fn is_unchecked(view: &View, group: &spec::Group) -> bool {
    group.service.as_ref().is_none_or(|service| !has_checks(view, service))
}

/// How long an instance must be healthy before its exits are forgotten.
pub(crate) fn stable_after(view: &View, group: &spec::Group, assignment: &Assignment) -> Duration {
    let reset = group.backoff.reset.0;
    if is_suspect(view, group, assignment) {
        reset.saturating_mul(RESETS).min(STABLE_AFTER_MAX).max(reset)
    } else {
        reset
    }
}

/// The exit of an instance without checks, if it came after `backoff.reset`.
pub(crate) fn late_exit<'a>(
    view: &View,
    group: &spec::Group,
    assignment: &Assignment,
    ended: &'a observed::Instance,
) -> Option<&'a Exit> {
    let ran_for = ended.since.since(assignment.at.max(assignment.not_before));
    ended.exit.as_ref().filter(|_| ran_for >= group.backoff.reset.0 && is_unchecked(view, group))
}
