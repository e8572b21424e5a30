//! Crashes of instances: how many fail a version, and how they are reported.

use crate::exit::unasked;
use crate::roster::Member;
use regrow_model::CauseId;
use regrow_model::observed::Phase;

/// Crashes in a row after which a version has failed that is being rolled out, or is on trial.
pub(crate) const CRASHES_MAX: u32 = 3;

/// A crash loop as the reason of a failure, and its chain.
pub(crate) fn crashed(member: &Member<'_>) -> (String, CauseId) {
    let (crashes, last) = (member.assignment.crashes, ending(member).map(|how| format!(": {how}")).unwrap_or_default());
    (format!("{} exited {crashes} times in a row{last}", member.id), member.assignment.cause.clone())
}

/// How the last life ended, for people.
pub(crate) fn ending(member: &Member<'_>) -> Option<String> {
    let instance = member.instance.filter(|instance| instance.phase == Phase::Exited)?;
    let error = instance.error.as_ref().map(|error| error.text.clone());
    error.or_else(|| instance.exit.as_ref().map(unasked))
}
