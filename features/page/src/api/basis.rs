//! The state that a plan is about. The plan's form carries it, so that the change is refused if that state has changed.

use regrow_api::AgentError;
use regrow_app_planner::DeployDetails;

/// The field of a plan's form that has the basis.
pub(super) const FIELD: &str = "basis";

/// The id of the app's newest release.
pub(super) fn newest_release(app: &DeployDetails) -> String {
    let release = app.rollout.as_ref().or(app.commits.first().map(|newest| &newest.info.id));
    release.map(ToString::to_string).unwrap_or_default()
}

pub(super) fn check(planned: &str, current: &str) -> Result<(), AgentError> {
    if planned == current {
        return Ok(());
    }
    Err(AgentError::Refused("nothing was changed: the plan is outdated. Go back, and load it again".to_owned()))
}
