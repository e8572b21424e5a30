//! `after`: what must be ready before a group's first instance starts.

use crate::lifecycle::once;
use crate::roster::{Member, Roster};
use regrow_model::desired::Goal;
use regrow_model::primary::PrimaryState;
use regrow_model::{Kind, Name, Ref, Time, View};

/// Whether a group has still to begin, and so must wait for what it comes after. Replacements of a group that is
/// under way wait for nobody: the death of a backend must not keep a dead proxy down.
///
/// It has begun when an instance is to run, or has ended since the agent of its node started. The latter tells a
/// rolling replacement of a single instance from the start after a halt.
pub(super) fn has_begun(view: &View, members: &[Member<'_>]) -> bool {
    members.iter().any(|member| {
        let started = view.nodes.get(&member.assignment.node).map_or(Time::default(), |node| node.since);
        let ended = || member.instance.is_some_and(|seen| member.is_live() || seen.since >= started);
        member.assignment.goal == Goal::Run || ended()
    })
}

/// The first of `after` that is not ready for an instance on `node`, and why. Without a node, templates are left out.
pub(super) fn waits_for(view: &View, after: &[Ref], node: Option<&Name>) -> Option<String> {
    after.iter().find_map(|object| match object.kind {
        Kind::Template => {
            let node = node?;
            let status = view.template_status.get(&(object.name.clone(), node.clone()));
            let written = status.is_some_and(|status| status.written.is_some());
            (!written).then(|| format!("{object} is not written on {node}"))
        }
        Kind::Group if once::is_set(view, &object.name) => once::unfinished(view, object),
        Kind::Group => {
            let Some(group) = view.groups.get(&object.name) else {
                return Some(format!("{object} is not there"));
            };
            let roster = Roster::of_group(view, &object.name);
            let healthy = roster.members(&object.name).iter().filter(|member| member.is_available()).count();
            let size = group.spec.size;
            // A replica waits for its node, perhaps for days. Once a database has been whole, the others are enough.
            let was_whole = view.group_status.get(&object.name).is_some_and(|status| status.good.is_some());
            let needed = if was_whole && group.spec.has_data() { group.spec.floor().max(1).min(size) } else { size };
            if healthy < needed as usize {
                return Some(format!("{healthy} of {size} of {object} are healthy"));
            }
            PrimaryState::problem_of_group(view, &object.name).map(|problem| format!("{object}: {problem}"))
        }
        Kind::Service if let Some(primary) = PrimaryState::of(view, &object.name) => {
            (!primary.is_confirmed()).then(|| format!("{object}: {primary}"))
        }
        Kind::Service => {
            let none = crate::registry::in_rotation(view, &object.name) == 0;
            none.then(|| format!("{object} has no healthy endpoint"))
        }
        // A spec that names another kind is refused.
        _ => None,
    })
}
