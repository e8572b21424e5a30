//! Groups with `data`: each slot runs only on the node that has its data.

use crate::roster::Member;
use crate::{data, data_slot};
use regrow_model::desired::NodeGoal;
use regrow_model::key::{Change, Record};
use regrow_model::{InstanceId, Name, Planned, Ref, Time, View, observed, spec};
use regrow_plan::record;

/// The node that has a slot's data. `None`: the group has no data, or the slot has never started.
pub(super) fn of<'a>(
    view: &'a View,
    group: &spec::Group,
    id: &InstanceId,
    member: Option<&Member<'a>>,
) -> Option<&'a Name> {
    if !group.has_data() {
        return None;
    }
    let known = data::of(view, id).map(|data| &data.value.node);
    // An instance that ran before its group had `data` has no record.
    known.or_else(|| member.and_then(|member| member.instance).map(|seen| &seen.value.node))
}

/// Why a slot cannot start on the node that has its data, when it cannot.
pub(super) fn why_not(view: &View, id: &InstanceId, node: &Name) -> Option<String> {
    if let Some(reason) = data_slot::hold_reason(view, id) {
        return Some(reason);
    }
    let goal = view.node_goals.get(node).map(|wanted| wanted.goal);
    let state = match goal {
        Some(NodeGoal::Drain) => format!("is drained (`regrow node ready {node}` ends that)"),
        Some(NodeGoal::Leave | NodeGoal::Stop) => "has left the cluster".to_owned(),
        None if !view.nodes.contains_key(node) => {
            let restore = data_slot::restore_hint(view, id).map(|hint| format!("{hint}; ")).unwrap_or_default();
            format!("is not there; {restore}`regrow group move {id} --to NODE` starts it elsewhere, without this data")
        }
        None if is_doubtful(view, id) => format!(
            "is a worker outside the group's `placement`; `regrow group move {id} --to NODE` confirms that node, or chooses another"
        ),
        None => return None,
    };
    Some(format!("its data is on {node}, which {state}"))
}

/// Whether a worker claims the data of a slot that may not run there. A stolen one would get the group's secrets that way.
pub(super) fn is_doubtful(view: &View, id: &InstanceId) -> bool {
    let Some(node) = data::of(view, id).filter(|data| data.claimed).map(|data| &data.node) else { return false };
    let group = view.groups.get(&id.group).zip(view.tags(node));
    !group.is_some_and(|(group, tags)| group.spec.placement.allows(node, tags))
}

/// Records where the data of an instance is that started before its group had `data`.
pub(super) fn remember(view: &View, group: &spec::Group, member: &Member<'_>, now: Time) -> Option<Planned> {
    let seen = member.instance.filter(|_| group.has_data() && data::of(view, member.id).is_none())?;
    let cause = member.assignment.cause.clone();
    let data = observed::Data::on(&seen.node, &cause, now);
    let changes = vec![Change::Put(Record::Data(member.id.clone(), data))];
    Some(record(Ref::instance(member.id), changes, format!("the data of {} is on {}", member.id, seen.node), &cause))
}
