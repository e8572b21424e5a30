//! Moves an instance away from its data.

use super::error::OrderError;
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::{CauseId, InstanceId, Name, Recorded, Ref, Time, View, observed};
use regrow_scheduler::data;
use regrow_scheduler::node_goal::NodeError;

/// Ties an instance to another node than the one that has its data. It starts there without the data.
pub fn move_instance(
    view: &View,
    id: &InstanceId,
    node: &Name,
    cause: &CauseId,
    now: Time,
) -> Result<Recorded, OrderError> {
    let assignment = view.assignments.get(id);
    let has_data = view.groups.get(&id.group).is_some_and(|group| group.spec.has_data());
    let record = data::of(view, id);
    match assignment {
        None if record.is_none() => return Err(OrderError::NoInstance(id.clone())),
        _ if !has_data => return Err(OrderError::NoData { instance: id.clone() }),
        _ => {}
    }
    if !view.nodes.contains_key(node) {
        return Err(NodeError::unknown(view, node).into());
    }
    let before = record.map(|data| &data.node).or(assignment.map(|assignment| &assignment.node));
    if before == Some(node) && record.is_none_or(|data| !data.claimed) {
        return Ok(Recorded::default());
    }
    let from = before
        .filter(|before| *before != node)
        .map(|before| format!(" from {before}, where its data stays"))
        .unwrap_or_default();
    let data = match record {
        Some(record) => data::moved(view, record, node, cause, now),
        None => observed::Data::on(node, cause, now),
    };
    Ok(Recorded {
        changes: vec![Change::Put(Record::Data(id.clone(), data))],
        events: vec![Draft::new(EventKind::MoveAsked, Ref::instance(id), format!("moves to {node}{from}"), cause)],
    })
}
