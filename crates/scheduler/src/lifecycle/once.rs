//! Groups with `once`: each version runs one time, to its end. The result is in the group's status, so it outlives the node.

use regrow_model::{Kind, Name, Ref, View};

/// Whether a group has `once`.
pub fn is_set(view: &View, group: &Name) -> bool {
    view.groups.get(group).is_some_and(|group| group.spec.once)
}

/// How a run has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RunOutcome<'a> {
    Succeeded,
    /// With the reason in the group's status.
    Failed(&'a str),
}

/// How the wanted version has ended; `None`: it has not yet.
pub(crate) fn result<'a>(view: &'a View, group: &Name) -> Option<RunOutcome<'a>> {
    let version = view.groups.get(group)?.version();
    let status = view.group_status.get(group)?;
    if let Some(bad) = status.bad.iter().find(|bad| bad.version == version) {
        return Some(RunOutcome::Failed(&bad.reason));
    }
    status.good.as_ref().filter(|good| good.version == version).map(|_| RunOutcome::Succeeded)
}

pub(crate) fn has_failed(view: &View, object: &Ref) -> bool {
    object.kind == Kind::Group
        && is_set(view, &object.name)
        && matches!(result(view, &object.name), Some(RunOutcome::Failed(_)))
}

/// Why nothing that comes after this object may begin, if it is a group that runs once.
pub(crate) fn unfinished(view: &View, object: &Ref) -> Option<String> {
    if object.kind != Kind::Group || !is_set(view, &object.name) {
        return None;
    }
    match result(view, &object.name) {
        Some(RunOutcome::Succeeded) => None,
        Some(RunOutcome::Failed(_)) => {
            Some(format!("{object} has failed; `regrow group replace {}` runs it again", object.name))
        }
        None => Some(format!("{object} has not finished")),
    }
}

/// A node keeps the exit of a slot's last incarnation. That must not pass for the exit of a later run.
pub(crate) fn first_incarnation(view: &View, group: &Name) -> u64 {
    view.groups.get(group).filter(|it| it.spec.once).map_or(1, |it| it.revision.0.unsigned_abs())
}
