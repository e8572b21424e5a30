//! The step before a start: the node prepares the slot's data, and that is recorded.

use crate::features::{instance, record};
use regrow_model::data::{DataCheck, DataState};
use regrow_model::desired::{Assignment, Goal};
use regrow_model::key::{Change, Record};
use regrow_model::observed::{Data, Phase, WorldError, WorldErrorKind};
use regrow_model::{Action, Entry, InstanceId, Key, Outcome, Planned, Recorded, Ref, Time, View};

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
    let Some(check) = super::check_of(view, id, assignment) else { return Readiness::Ready };
    let Some(group) = view.groups.get(&id.group) else { return Readiness::Waits };
    let data = super::of(view, id);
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
pub fn outcome(view: &View, check: &DataCheck, outcome: &Outcome, now: Time) -> Recorded {
    let id = &check.instance;
    let Some(assignment) = view.assignments.get(id) else { return Recorded::default() };
    let keys = [Key::Assignment(id.clone()), Key::Instance(id.clone()), Key::Data(id.clone())];
    let is_outdated = keys.iter().any(|key| view.revision_of(key) > check.revision);
    if is_outdated || assignment.goal != Goal::Run || !view.groups.contains_key(&id.group) {
        return Recorded::default();
    }
    match outcome {
        Outcome::DataPrepared { datasets } => {
            let mut data = match super::of(view, id) {
                Some(data) => Data::clone(data),
                None => Data::on(&check.node, &assignment.cause, now),
            };
            data.state = DataState::Identified;
            datasets.iter().cloned().for_each(|dataset| data.put(dataset));
            Recorded { changes: vec![Change::Put(Record::Data(id.clone(), data))], events: Vec::new() }
        }
        Outcome::Failed { error, .. } => instance::refused(view, id, assignment, error, now),
        _ => Recorded::default(),
    }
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
    let Recorded { changes, events } = instance::refused(view, id, assignment, &error, now);
    Planned { events, ..record(Ref::instance(id), changes, error.text, &assignment.cause) }
}
