//! An operator's decisions about the data of one slot.

use super::listing::DataUse;
use regrow_model::data::DataState;
use regrow_model::desired::Assignment;
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::observed::{Data, Phase};
use regrow_model::{CauseId, InstanceId, Recorded, Ref, Time, View};
use regrow_plan::Unconfirmed;

/// A decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request {
    /// The next start takes the slot's locations as they are, and creates the missing ones.
    Accept,
    /// Remove the records of the slot's orphaned data. The data itself stays.
    Forget,
}

/// Why a request is refused. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the variants and their fields are")]
pub enum DataError {
    #[error("{0} has no data: `regrow data ls` lists all data")]
    NotFound(InstanceId),
    #[error("{0} is running, so there is nothing to accept: only an instance that cannot start needs that")]
    Running(InstanceId),
    #[error("{0} has no orphaned data: `regrow data ls` lists all data")]
    NotOrphaned(InstanceId),
    #[error("this change would {effect}; nothing was changed{0}\n  {advice}", effect = .0.effect(), advice = .0.advice())]
    Unconfirmed(Unconfirmed),
}

impl Request {
    /// The transaction that carries it out.
    pub fn work_out(self, view: &View, id: &InstanceId, cause: &CauseId, now: Time) -> Result<Recorded, DataError> {
        match self {
            Request::Accept => accept(view, id, cause, now),
            Request::Forget => forget(view, id, cause),
        }
    }
}

fn accept(view: &View, id: &InstanceId, cause: &CauseId, now: Time) -> Result<Recorded, DataError> {
    let assignment = view.assignments.get(id);
    let data = match (super::of(view, id), assignment) {
        (Some(data), _) => Data::clone(data),
        // A first start can fail on the data that it shares with another slot.
        (None, Some(assignment)) if !assignment.workload.data_locations().is_empty() => {
            Data::on(&assignment.node, cause, now)
        }
        (None, _) => return Err(DataError::NotFound(id.clone())),
    };
    // The confirmation would wait for a start at which nobody thinks of it.
    if view.instances.get(id).is_some_and(|instance| instance.phase == Phase::Running) {
        return Err(DataError::Running(id.clone()));
    }
    let message = format!("its next start takes the data on {} as it is", data.node);
    let accepted = Data { state: DataState::Accepted, awaits_restore: false, ..data };
    let mut changes = vec![Change::Put(Record::Data(id.clone(), accepted))];
    if let Some(waiting) = assignment.filter(|assignment| assignment.not_before > now) {
        let due = Assignment { not_before: Time::default(), ..Assignment::clone(waiting) };
        changes.push(Change::Put(Record::Assignment(id.clone(), Box::new(due))));
    }
    Ok(Recorded { changes, events: vec![Draft::new(EventKind::Applied, Ref::instance(id), message, cause)] })
}

fn forget(view: &View, id: &InstanceId, cause: &CauseId) -> Result<Recorded, DataError> {
    let before = super::of(view, id).ok_or_else(|| DataError::NotFound(id.clone()))?;
    let mut data = Data::clone(before);
    data.datasets
        .retain(|dataset| DataUse::of(view, id, before, &dataset.node, &dataset.location) != DataUse::Orphaned);
    if data.datasets.is_empty() && view.groups.get(&id.group).is_none_or(|group| !group.spec.has_data()) {
        data.state = DataState::Forgotten;
    }
    if data == **before {
        return Err(DataError::NotOrphaned(id.clone()));
    }
    Ok(Recorded {
        changes: vec![Change::Put(Record::Data(id.clone(), data))],
        events: vec![Draft::new(EventKind::Applied, Ref::instance(id), "its orphaned data is forgotten", cause)],
    })
}
