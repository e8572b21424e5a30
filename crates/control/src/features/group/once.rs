//! Groups with `once`: each version runs one time, to its end. The result is in the group's status, so it outlives the node.

use regrow_model::{Kind, Name, Ref, View};

pub(crate) fn is_set(view: &View, group: &Name) -> bool {
    view.groups.get(group).is_some_and(|group| group.spec.once)
}

/// How the wanted version has ended; `None`: it has not yet.
pub(crate) fn result<'a>(view: &'a View, group: &Name) -> Option<Result<(), &'a str>> {
    let (version, status) = (view.groups.get(group)?.version(), view.group_status.get(group)?);
    let failure = status.bad.iter().find(|bad| bad.version == version).map(|bad| Err(bad.reason.as_str()));
    failure.or(status.good.as_ref().filter(|good| good.version == version).map(|_| Ok(())))
}

pub(super) fn has_failed(view: &View, object: &Ref) -> bool {
    object.kind == Kind::Group && is_set(view, &object.name) && matches!(result(view, &object.name), Some(Err(_)))
}

/// Why nothing that comes after this object may begin, if it is a group that runs once.
pub(super) fn unfinished(view: &View, object: &Ref) -> Option<String> {
    if object.kind != Kind::Group || !is_set(view, &object.name) {
        return None;
    }
    match result(view, &object.name) {
        Some(Ok(())) => None,
        Some(Err(_)) => Some(format!("{object} has failed; `regrow group replace {}` runs it again", object.name)),
        None => Some(format!("{object} has not finished")),
    }
}

/// A node keeps the exit of a slot's last incarnation. That must not pass for the exit of a later run.
pub(super) fn first_incarnation(view: &View, group: &Name) -> u64 {
    view.groups.get(group).filter(|it| it.spec.once).map_or(1, |it| it.revision.0.unsigned_abs())
}
