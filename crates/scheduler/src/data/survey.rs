//! The data of running instances. A survey adopts data that has no record, and notices the first file in new data.

use super::expect::check_at;
use crate::workload::data_locations;
use regrow_model::data::{DataCheck, DataLocation, DataState, Dataset};
use regrow_model::key::{Change, Record};
use regrow_model::observed::{Data, Phase};
use regrow_model::{InstanceId, Name, Recorded, View};
use std::collections::BTreeSet;

/// The data on a node whose record may be incomplete.
pub fn wanted(view: &View, node: &Name) -> Vec<DataCheck> {
    let checks = view.assignments.on(node).filter_map(|(id, assignment)| {
        let data = in_use(view, node, id)?;
        let mut locations = locations_in_use(view, id);
        locations.retain(|location| data.current(&location.name).is_none_or(|dataset| !dataset.has_files));
        check_at(view, id, assignment, locations)
    });
    checks.collect()
}

/// The locations on a node that its instances use, for the check of their disks.
pub fn monitored(view: &View, node: &Name) -> BTreeSet<String> {
    let with_data = view.assignments.ids_on(node).filter(|id| view.data.contains_key(*id));
    with_data.flat_map(|id| locations_in_use(view, id)).map(|location| location.name).collect()
}

/// Records the news among the results of a survey.
pub fn recorded(view: &View, node: &Name, id: &InstanceId, found: &[Dataset]) -> Recorded {
    let Some(before) = in_use(view, node, id) else { return Recorded::default() };
    let mut data = before.clone();
    for dataset in found {
        match before.current(&dataset.location) {
            None => data.put(dataset.clone()),
            Some(known) if dataset.has_files => data.put(Dataset { has_files: true, ..known.clone() }),
            Some(_) => {}
        }
    }
    let started_with = view.assignments.get(id).map(|assignment| assignment.workload.data_locations());
    if started_with.iter().flatten().all(|location| data.current(&location.name).is_some()) {
        data.state = DataState::Identified;
    }
    if data == *before {
        return Recorded::default();
    }
    Recorded { changes: vec![Change::Put(Record::Data(id.clone(), data))], events: Vec::new() }
}

/// The record of an instance that runs on its data.
fn in_use<'a>(view: &'a View, node: &Name, id: &InstanceId) -> Option<&'a Data> {
    let data = super::of(view, id).filter(|data| data.node == *node)?;
    let instance = view.instances.get(id)?;
    let is_running = instance.node == *node && instance.phase == Phase::Running;
    let is_settled = matches!(data.state, DataState::Identified | DataState::Unidentified);
    (is_running && is_settled && view.groups.contains_key(&id.group)).then_some(&*data.value)
}

/// A change of `data` alone restarts nothing, so the spec can name more than the assignment does.
fn locations_in_use(view: &View, id: &InstanceId) -> Vec<DataLocation> {
    let Some(assignment) = view.assignments.get(id) else { return Vec::new() };
    match view.groups.get(&id.group).filter(|group| group.version() == assignment.version) {
        Some(group) => data_locations(view, group, id),
        None => assignment.workload.data_locations(),
    }
}
