//! The first minute of a version that is rolled out. A program can look healthy and crash as soon as it has loaded, so
//! the version before it is kept until then. Each crash begins that minute again, and so does a rollback to the version.

use crate::lifecycle::crash::{CRASHES_MAX, crashed};
use crate::roster::Member;
use crate::service::checks::has_checks;
use regrow_model::desired::Goal;
use regrow_model::observed::{self, GoodGroup};
use regrow_model::{CauseId, Time, View};
use std::time::Duration;

/// How long a version is on trial after its rollout.
const TRIAL: Duration = Duration::from_secs(60);

/// How long an instance without checks runs before `--wait` believes in it. Rails and Django load within that time.
const WATCHED: Duration = Duration::from_secs(5);

/// When the trial of the good version ends; `None`: there is none.
pub(super) fn ends_at(status: &observed::Group) -> Option<Time> {
    status.previous.as_ref().and(status.good.as_ref()).map(|good| good.at.after(TRIAL))
}

/// Begins the trial again after a crash.
pub(super) fn extend(status: &mut observed::Group, members: &[Member<'_>]) {
    let Some(good) = status.good.as_mut().filter(|_| status.previous.is_some()) else { return };
    let crashed = members.iter().map(|it| it.assignment).filter(|it| it.version == good.version && it.crashes > 0);
    good.at = crashed.map(|assignment| assignment.at).fold(good.at, Time::max);
}

/// Whether the good version has crashed again and again in its trial. A fix that fails must not return to it.
pub(super) fn is_doubtful(view: &View, status: &observed::Group, members: &[Member<'_>]) -> bool {
    let loops = |member: &Member<'_>| {
        status.good.as_ref().is_some_and(|good| good.version == member.assignment.version)
            && member.assignment.crashes > 1
    };
    status.previous.as_ref().is_some_and(|previous| can_start(view, previous)) && members.iter().any(loops)
}

/// Why the good version has failed its trial, and the chain that showed it.
pub(super) fn failure(view: &View, status: &observed::Group, members: &[Member<'_>]) -> Option<(String, CauseId)> {
    let good = status.good.as_ref()?;
    status.previous.as_ref().filter(|previous| can_start(view, previous))?;
    let loops = |member: &&Member<'_>| {
        let assignment = member.assignment;
        assignment.version == good.version && assignment.goal == Goal::Run && assignment.crashes >= CRASHES_MAX
    };
    members.iter().find(loops).map(crashed)
}

/// Its secrets may have been removed since.
fn can_start(view: &View, version: &GoodGroup) -> bool {
    let mut secrets = version.group.secrets.iter();
    secrets.all(|(name, number)| view.secrets.get(name).is_some_and(|secret| secret.versions.contains_key(number)))
}

/// Whether an instance without checks, of a new version or after a crash, has run too briefly to tell that it works.
pub(super) fn is_watched(view: &View, status: Option<&observed::Group>, member: &Member<'_>, now: Time) -> bool {
    let is_new = status.and_then(|status| status.good.as_ref()).is_none_or(|good| now < good.at.after(TRIAL));
    let is_checked = member.endpoint.is_some_and(|(service, _)| has_checks(view, service));
    let is_young = member.running_since().is_some_and(|since| now < since.after(WATCHED));
    (is_new || member.assignment.crashes > 0) && is_young && !is_checked
}
