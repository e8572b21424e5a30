//! The changes of the records of backups and restores.

use super::catalog::{StepReport, StepResult, TemporarySnapshot};
use super::cluster::{self, ClusterStep};
use super::error::BackupError;
use super::restore::{self, MoveRequest, RestoreProgress, RestoreRequest};
use super::stop;
use crate::Selection;
use regrow_model::backup::{BackupCatalog, BackupStep, RecoveryKey};
use regrow_model::key::{Change, Record};
use regrow_model::secret::SealedValue;
use regrow_model::{CauseId, InstanceId, Name, Recorded, Time, View};
use regrow_scheduler::data_slot;
use std::collections::BTreeSet;

/// A change.
#[derive(Clone, Debug, PartialEq)]
pub enum Request {
    /// Stores the recovery key, unless there is one.
    CreateKey(SealedValue),
    /// An administrator has asked for the recovery key.
    KeyShown,
    /// A user wants this step at once.
    Run(BackupStep, Selection),
    /// A change that a restore must not lack, such as the end of a token, is in no backup of the cluster yet.
    BackUpCluster,
    /// These instances stop for the backup of a slot.
    Stop(InstanceId, BTreeSet<InstanceId>),
    /// They may start again.
    Resume(InstanceId),
    /// A snapshot was only a step towards another, or a means to move data. The next prune deletes it.
    Expire(TemporarySnapshot),
    /// A step has ended.
    Report(StepReport),
    /// A step for the backups of the cluster itself has ended.
    ReportOfCluster(ClusterStep, StepResult),
    /// A user starts a restore.
    Restore(RestoreRequest),
    /// A user starts a move.
    Move(MoveRequest),
    /// The restore with this name and this cause has advanced.
    Advance(Name, CauseId, RestoreProgress),
}

impl Request {
    /// The transaction that carries it out.
    pub fn work_out(&self, view: &View, cause: &CauseId, now: Time) -> Result<Recorded, BackupError> {
        match self {
            Request::CreateKey(value) => {
                let key = RecoveryKey { value: value.clone(), was_shown: false };
                Ok(put_all(view.recovery_key.is_none().then_some(Record::RecoveryKey(key))))
            }
            Request::KeyShown => {
                let key = view.recovery_key.as_ref().filter(|key| !key.was_shown);
                Ok(put_all(key.map(|key| Record::RecoveryKey(RecoveryKey { was_shown: true, ..(**key).clone() }))))
            }
            Request::Run(step, selection) => run(view, *step, selection),
            Request::BackUpCluster => Ok(put_all(cluster::request(view, BackupStep::Take))),
            Request::Stop(slot, instances) => stop::for_backup(view, slot, instances, cause, now),
            Request::Resume(slot) => Ok(stop::resume(view, slot)),
            Request::Expire(snapshot) => Ok(put_all([snapshot.expire(view)])),
            Request::Report(report) => Ok(report.record(view, cause, now)),
            Request::ReportOfCluster(step, result) => Ok(step.record(result, view, cause, now)),
            Request::Restore(request) => restore::start(view, request, cause, now),
            Request::Move(request) => restore::start_move(view, request, cause, now),
            Request::Advance(name, started_by, progress) => Ok(restore::advance(view, name, started_by, progress, now)),
        }
    }
}

fn run(view: &View, step: BackupStep, selection: &Selection) -> Result<Recorded, BackupError> {
    let is_for_all = *selection == Selection::default();
    // `regrow cluster restore` finds a backup of data only through a later backup of the cluster.
    let of_cluster = cluster::request(view, step).filter(|_| is_for_all || step == BackupStep::Take);
    let of_slots = match request_for_slots(view, step, selection) {
        Err(BackupError::NoData | BackupError::NotDeployed | BackupError::NoBackup)
            if is_for_all && of_cluster.is_some() =>
        {
            Vec::new()
        }
        result => result?,
    };
    Ok(put_all(of_slots.into_iter().chain(of_cluster)))
}

fn request_for_slots(view: &View, step: BackupStep, selection: &Selection) -> Result<Vec<Record>, BackupError> {
    let mut slots = selection.slots(view);
    if slots.is_empty() {
        return Err(selection.without_slots(view));
    }
    // Without regular backups, a user can still ask for one.
    if slots.iter().any(|slot| slot.is_backed_up) {
        slots.retain(|slot| slot.is_backed_up);
    }
    slots.retain(|slot| step == BackupStep::Take || !slot.backups(view).is_empty());
    if slots.is_empty() {
        return Err(BackupError::NoBackup);
    }
    if let Some(slot) = slots.iter().find(|slot| data_slot::is_involved(view, &slot.id)) {
        return Err(BackupError::Restoring(slot.id.clone()));
    }
    if let Some(slot) = slots.iter().find(|slot| data_slot::is_awaited(view, &slot.id)) {
        return Err(BackupError::AwaitsRestore(slot.id.clone()));
    }
    Ok(Vec::from_iter(slots.into_iter().map(|slot| {
        let mut catalog: BackupCatalog = slot.catalog(view).cloned().unwrap_or_default();
        catalog.requested.insert(step, view.revision);
        Record::DataBackup(slot.id, catalog)
    })))
}

fn put_all(records: impl IntoIterator<Item = Record>) -> Recorded {
    Recorded { changes: records.into_iter().map(Change::Put).collect(), events: Vec::new() }
}
