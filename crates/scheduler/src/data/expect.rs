//! The data that an instance must find on its node.

use regrow_model::data::{DataCheck, DataLocation, DataState, Dataset, ExpectedData};
use regrow_model::desired::Assignment;
use regrow_model::observed::Data;
use regrow_model::{InstanceId, Name, View};

/// The check of an instance's data. `None`: its workload has no data.
pub(crate) fn check_of(view: &View, id: &InstanceId, assignment: &Assignment) -> Option<DataCheck> {
    check_at(view, id, assignment, assignment.workload.data_locations())
}

/// The same for some locations.
pub(super) fn check_at(
    view: &View,
    id: &InstanceId,
    assignment: &Assignment,
    locations: Vec<DataLocation>,
) -> Option<DataCheck> {
    if locations.is_empty() {
        return None;
    }
    let with_expected = |location: DataLocation| {
        let expected = expected(view, id, &assignment.node, &location.name);
        (location, expected)
    };
    Some(DataCheck {
        instance: id.clone(),
        node: assignment.node.clone(),
        revision: view.revision,
        workload: assignment.workload.clone(),
        locations: locations.into_iter().map(with_expected).collect(),
    })
}

/// Whether a move has confirmed that the slot may start without a dataset. It cannot have meant one that began later.
pub(super) fn is_left_by_move(data: &Data, dataset: &Dataset) -> bool {
    let is_earlier = Some(dataset.marker.generation) <= data.moved_after;
    data.state == DataState::Moved && dataset.node != data.node && is_earlier
}

/// The data that a slot must find at one location of a node.
pub(crate) fn expected(view: &View, id: &InstanceId, node: &Name, location: &str) -> ExpectedData {
    let record = super::of(view, id);
    let state = record.filter(|data| data.node == *node).map_or(DataState::Identified, |data| data.state);
    // Several slots can share a location. The one that started last has set its generation.
    let recorded = super::all(view).filter_map(|(_, data)| data.current(location));
    let on_node = recorded.filter(|dataset| dataset.node == *node);
    let own = record.and_then(|data| data.current(location));
    let Some(mut newest) = on_node.chain(own).max_by_key(|dataset| dataset.marker.generation).cloned() else {
        // An agent before 0.3.0 records a move only by changing the node.
        let has_moved = view.instances.get(id).is_some_and(|instance| instance.node != *node);
        let may_have_data = state == DataState::Unidentified && !has_moved;
        return if may_have_data { ExpectedData::Unidentified } else { ExpectedData::New };
    };
    // The user of another slot is no earlier user of this one.
    newest.user = own.and_then(|dataset| dataset.user);
    match state {
        DataState::Accepted => ExpectedData::Accepted(newest),
        DataState::Moved if record.is_some_and(|data| is_left_by_move(data, &newest)) => ExpectedData::Moved(newest),
        DataState::Moved | DataState::Identified | DataState::Unidentified | DataState::Forgotten => {
            ExpectedData::Recorded(newest)
        }
    }
}
