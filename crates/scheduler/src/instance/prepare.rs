//! The step before a start: the node prepares the slot's data, and that is recorded.

use super::outcome::refused;
use crate::data;
use regrow_model::app::App;
use regrow_model::data::{DataCheck, DataState, Dataset, ExpectedData};
use regrow_model::desired::{Assignment, Goal};
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::observed::{Data, Phase, WorldError, WorldErrorKind};
use regrow_model::{Action, CauseId, Entry, InstanceId, Key, Outcome, Planned, Recorded, Ref, Time, View};
use regrow_plan::record;
use std::path::Path;

/// Whether the data of an instance allows its start.
pub(crate) enum Readiness {
    /// The instance has no data, or its data is prepared.
    Ready,
    /// A record has to change first.
    Waits,
    /// This step comes first.
    Needs(Box<Planned>),
}

/// The readiness of an incarnation that has not begun.
pub(crate) fn readiness(view: &View, id: &InstanceId, assignment: &Entry<Assignment>, now: Time) -> Readiness {
    let Some(check) = data::check_of(view, id, assignment) else { return Readiness::Ready };
    let Some(group) = view.groups.get(&id.group) else { return Readiness::Waits };
    let data = data::of(view, id);
    if let Some(data) = data.filter(|data| data.node != assignment.node) {
        // The leader sends it to its data, unless only the version that it was rolled back to has any.
        if group.spec.has_data() {
            return Readiness::Waits;
        }
        return Readiness::Needs(Box::new(refuse(view, id, assignment, data, now)));
    }
    if is_used_by_removed_group(view, &check) {
        return Readiness::Waits;
    }
    if data.is_some_and(|data| data.revision > assignment.revision && is_complete(data, &check)) {
        return Readiness::Ready;
    }
    Readiness::Needs(Box::new(Planned {
        action: Action::PrepareData { check: Box::new(check) },
        ..record(Ref::instance(id), Vec::new(), format!("{id} needs its data"), &assignment.cause)
    }))
}

/// Records the prepared data, or the failed start. An outcome for records that have changed since is dropped.
pub fn data_outcome(view: &View, check: &DataCheck, outcome: &Outcome, now: Time) -> Recorded {
    let id = &check.instance;
    let Some(assignment) = view.assignments.get(id) else { return Recorded::default() };
    let keys = [Key::Assignment(id.clone()), Key::Instance(id.clone()), Key::Data(id.clone())];
    let is_outdated = keys.iter().any(|key| view.revision_of(key) > check.revision);
    if is_outdated || assignment.goal != Goal::Run || !view.groups.contains_key(&id.group) {
        return Recorded::default();
    }
    match outcome {
        Outcome::DataPrepared { datasets } => {
            let mut data = match data::of(view, id) {
                Some(data) => Data::clone(data),
                None => Data::on(&check.node, &assignment.cause, now),
            };
            data.state = DataState::Identified;
            data.moved_after = None;
            // If the first release of its return fails, the app needs its names and variables for the next one.
            let is_returning = |name| App::of(view, name).is_some_and(|app| app.state.current.is_none());
            if !data.removed_app.as_ref().is_some_and(|removed| is_returning(&removed.name)) {
                data.removed_app = None;
            }
            note_successor(&mut data, check, datasets);
            datasets.iter().cloned().for_each(|dataset| data.put(dataset));
            let events = emptied(check, datasets, &assignment.cause);
            Recorded { changes: vec![Change::Put(Record::Data(id.clone(), data))], events }
        }
        Outcome::Failed { error, .. } => refused(view, id, assignment, error, now),
        _ => Recorded::default(),
    }
}

/// If a start adopts files at a new location, the locations that it leaves may have been copied there.
fn note_successor(data: &mut Data, check: &DataCheck, prepared: &[Dataset]) {
    let mut locations = check.locations.iter().zip(prepared);
    let adopted = locations.find(|((_, expected), dataset)| *expected == ExpectedData::New && dataset.has_files);
    let Some((_, adopted)) = adopted else { return };
    let is_kept = |old: &Dataset| {
        let path = Path::new(&old.location);
        prepared.iter().any(|new| path.starts_with(&new.location) || Path::new(&new.location).starts_with(path))
    };
    // Data that is older than the kept data was left at an earlier start.
    let kept = data.datasets.iter().filter(|old| old.node == check.node && is_kept(old));
    let last_start = kept.map(|old| old.marker.generation).min();
    for old in data.datasets.iter_mut().filter(|old| old.node == check.node && !is_kept(old)) {
        if Some(old.marker.generation) >= last_start {
            old.successor.get_or_insert_with(|| adopted.location.clone());
        }
    }
}

/// An event for each location that has lost its files. The start goes on, because a drained queue looks the same.
fn emptied(check: &DataCheck, prepared: &[Dataset], cause: &CauseId) -> Vec<Draft> {
    let mut events = Vec::new();
    for ((location, expected), dataset) in check.locations.iter().zip(prepared) {
        if matches!(expected, ExpectedData::Recorded(before) if before.has_files) && !dataset.has_files {
            let message = format!("starts on its {location}, which had content and is empty now");
            events.push(Draft::new(EventKind::Adopted, Ref::instance(&check.instance), message, cause));
        }
    }
    events
}

fn is_complete(data: &Data, check: &DataCheck) -> bool {
    match data.state {
        DataState::Identified => check.locations.iter().all(|(location, _)| data.current(&location.name).is_some()),
        // A control node before 0.3.0 drops the datasets from the writes of its workers.
        DataState::Unidentified => true,
        DataState::Moved | DataState::Accepted | DataState::Forgotten => false,
    }
}

/// After a rename, the instance with the old name must stop first: two databases would damage the data.
fn is_used_by_removed_group(view: &View, check: &DataCheck) -> bool {
    let running = view.instances.on(&check.node).filter(|(_, instance)| instance.phase != Phase::Exited);
    let removed = running.filter(|(id, _)| !view.groups.contains_key(&id.group));
    let assignments = removed.filter_map(|(id, _)| view.assignments.get(id));
    let mut used = assignments.flat_map(|assignment| assignment.workload.data_locations());
    used.any(|used| check.locations.iter().any(|(own, _)| own.name == used.name))
}

fn refuse(view: &View, id: &InstanceId, assignment: &Assignment, data: &Data, now: Time) -> Planned {
    let text = format!("cannot start {id}: its data is on {}; name that data in the spec again", data.node);
    let error = WorldError { kind: WorldErrorKind::Refused, text };
    let Recorded { changes, events } = refused(view, id, assignment, &error, now);
    Planned { events, ..record(Ref::instance(id), changes, error.text, &assignment.cause) }
}
