//! Records the result of a step in a catalog.

use super::retention;
use regrow_model::backup::{
    BackupCatalog, BackupPlace, BackupStep, DataBackup, Integrity, Repository, RepositoryAddress, StepFailure,
    Verification,
};
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::limits::truncated_output;
use regrow_model::{CauseId, InstanceId, Name, Recorded, Ref, Revision, Time, View};
use regrow_scheduler::data_slot as slot;
use regrow_text::counted;

/// The end of one step.
#[derive(Clone, Debug, PartialEq)]
pub struct StepReport {
    /// The slot.
    pub instance: InstanceId,
    /// Its app.
    pub app: Option<Name>,
    /// The kind of step.
    pub step: BackupStep,
    /// The request that it has served.
    pub request: Option<Revision>,
    /// Its result.
    pub result: StepResult,
}

/// The result of a step.
#[derive(Clone, Debug, PartialEq)]
pub enum StepResult {
    /// A repository has a new backup.
    Taken {
        /// The repository.
        repository: RepositoryAddress,
        /// The backup.
        backup: DataBackup,
        /// Why it is only a copy of the files, if its dump or its stop has failed.
        problem: Option<String>,
    },
    /// A test restore has come to its end.
    Verified {
        /// The id of the backup.
        backup: String,
        /// The result.
        verification: Verification,
        /// The error message, if the verification failed.
        problem: Option<String>,
    },
    /// These snapshots are deleted.
    Pruned(Vec<String>),
    /// A repository with backups is damaged or missing, for this reason.
    Damaged(RepositoryAddress, String),
    /// It has failed, for this reason.
    Failed(String),
}

/// A snapshot that is no backup.
#[derive(Clone, Debug, PartialEq)]
pub struct TemporarySnapshot {
    /// The slot.
    pub instance: InstanceId,
    /// Its app.
    pub app: Option<Name>,
    /// The repository that has it.
    pub repository: RepositoryAddress,
    /// restic's id.
    pub id: String,
}

/// The end of one step, for the catalog of a slot or of the cluster.
pub(super) struct CatalogUpdate<'a> {
    pub(super) app: Option<Name>,
    pub(super) step: BackupStep,
    /// The step in a sentence, after `cannot`.
    pub(super) action: &'static str,
    pub(super) request: Option<Revision>,
    pub(super) result: &'a StepResult,
}

impl TemporarySnapshot {
    pub(super) fn expire(&self, view: &View) -> Record {
        let mut catalog = view.data_backups.get(&self.instance).map(|known| (**known).clone()).unwrap_or_default();
        list_repository(&mut catalog, &self.repository, self.app.as_ref());
        for repository in catalog.repositories.iter_mut().filter(|repository| repository.address == self.repository) {
            // A worker could name one of its backups, to have that deleted.
            let is_backup = repository.backups.iter().any(|backup| backup.id == self.id);
            if !is_backup {
                // The last one is the parent in a relay.
                repository.expired.retain(|id| *id != self.id);
                repository.expired.push(self.id.clone());
            }
        }
        Record::DataBackup(self.instance.clone(), catalog)
    }
}

impl StepReport {
    pub(super) fn record(&self, view: &View, cause: &CauseId, now: Time) -> Recorded {
        let mut catalog = view.data_backups.get(&self.instance).map(|known| (**known).clone()).unwrap_or_default();
        let update = CatalogUpdate {
            app: self.app.clone(),
            step: self.step,
            action: action(self.step),
            request: self.request,
            result: &self.result,
        };
        let event = update.write(view, &mut catalog, now);
        let event = event.map(|(kind, message)| Draft::new(kind, Ref::instance(&self.instance), message, cause));
        let changes = vec![Change::Put(Record::DataBackup(self.instance.clone(), catalog))];
        Recorded { changes, events: event.into_iter().collect() }
    }
}

impl CatalogUpdate<'_> {
    /// Returns the event, if it is news.
    pub(super) fn write(&self, view: &View, catalog: &mut BackupCatalog, now: Time) -> Option<(EventKind, String)> {
        if catalog.requested.get(&self.step) == self.request.as_ref() {
            catalog.requested.remove(&self.step);
        }
        let problem = self.apply(view, catalog, now);
        let event = self.note_failure(catalog, problem, now);
        forget_unused_repositories(view, catalog);
        event
    }

    /// Returns the problem, if there is one.
    fn apply(&self, view: &View, catalog: &mut BackupCatalog, now: Time) -> Option<&str> {
        match self.result {
            // A worker could have an old backup listed as a new one, which would then expire early.
            StepResult::Taken { repository, backup, .. } if is_earlier_snapshot(catalog, repository, &backup.id) => {
                Some("its node has named an earlier snapshot instead of a new one; check that node")
            }
            StepResult::Taken { repository, backup, problem } => {
                self.add(catalog, repository, backup);
                self.expire(view, catalog);
                problem.as_deref()
            }
            StepResult::Verified { backup: id, verification, problem } => {
                for repository in &mut catalog.repositories {
                    if let Some(backup) = repository.backups.iter_mut().find(|backup| backup.id == *id) {
                        backup.verification = Some(*verification);
                        repository.is_damaged |= verification.integrity == Integrity::Damaged;
                    }
                }
                problem.as_deref()
            }
            StepResult::Pruned(deleted) => {
                // The hourly prunes of a relay must not put off those of the target.
                let current = catalog.of_app(self.app.as_ref()).pop().map(|(repository, _)| repository);
                if current.is_none_or(|current| current.expired.iter().any(|id| deleted.contains(id))) {
                    catalog.pruned_at = now;
                }
                for repository in &mut catalog.repositories {
                    repository.expired.retain(|id| !deleted.contains(id));
                }
                None
            }
            StepResult::Damaged(address, reason) => {
                for repository in catalog.repositories.iter_mut().filter(|repository| repository.address == *address) {
                    repository.is_damaged = true;
                }
                Some(reason)
            }
            StepResult::Failed(reason) => Some(reason),
        }
    }

    fn add(&self, catalog: &mut BackupCatalog, address: &RepositoryAddress, new: &DataBackup) {
        list_repository(catalog, address, self.app.as_ref());
        let own = catalog.repositories.iter_mut().filter(|repository| repository.app == self.app);
        let earlier = own.flat_map(|repository| &mut repository.backups).filter(|backup| backup.id != new.id);
        let mut new = new.clone();
        if let Some(previous) = earlier.max_by_key(|backup| backup.at) {
            previous.precedes_loss = retention::losses(previous, &new);
            // After the clock was set back, the new backup would be the first to expire.
            new.at = new.at.max(Time(previous.at.0 + 1));
        }
        for repository in catalog.repositories.iter_mut().filter(|repository| repository.address == *address) {
            // A report is repeated if the store's response is lost.
            repository.backups.retain(|backup| backup.id != new.id);
            repository.backups.push(new.clone());
        }
    }

    fn expire(&self, view: &View, catalog: &mut BackupCatalog) {
        let backups = Vec::from_iter(catalog.of_app(self.app.as_ref()).into_iter().map(|(_, backup)| backup));
        let kept = retention::kept(&backups, slot::settings(view).keep);
        for repository in catalog.repositories.iter_mut().filter(|repository| repository.app == self.app) {
            let expired = repository.backups.extract_if(.., |backup| !kept.contains(&backup.id));
            // The last one stays the last: it is the parent in a relay.
            repository.expired.splice(..0, expired.map(|backup| backup.id));
        }
    }

    /// Returns the event for another reason than before, or for the end of the failures.
    fn note_failure(
        &self,
        catalog: &mut BackupCatalog,
        problem: Option<&str>,
        now: Time,
    ) -> Option<(EventKind, String)> {
        let before = catalog.failures.remove(&self.step);
        let Some(reason) = problem.map(truncated_output) else {
            let failures = counted(before?.count as usize, "failure");
            return Some((EventKind::BackupRecovered, format!("can {} again, after {failures}", self.action)));
        };
        let count = before.as_ref().map_or(1, |before| before.count.saturating_add(1));
        let is_news = before.is_none_or(|before| summary(&before.reason) != summary(&reason));
        let message = format!("cannot {}: {reason}", self.action);
        catalog.failures.insert(self.step, StepFailure { at: now, count, reason });
        is_news.then_some((EventKind::BackupFailed, message))
    }
}

/// A step in a sentence about an instance, after `cannot`.
pub(super) fn action(step: BackupStep) -> &'static str {
    match step {
        BackupStep::Take => "back up its data",
        BackupStep::Verify => "verify its backup",
        BackupStep::Prune => "delete its expired backups",
    }
}

fn list_repository(catalog: &mut BackupCatalog, address: &RepositoryAddress, app: Option<&Name>) {
    if !catalog.repositories.iter().any(|repository| repository.address == *address) {
        catalog.repositories.push(Repository {
            address: address.clone(),
            app: app.cloned(),
            is_damaged: false,
            backups: Vec::new(),
            expired: Vec::new(),
        });
    }
}

/// The newest backup does not count, because its report can be repeated.
fn is_earlier_snapshot(catalog: &BackupCatalog, address: &RepositoryAddress, id: &String) -> bool {
    let Some(repository) = catalog.repositories.iter().find(|repository| repository.address == *address) else {
        return false;
    };
    let mut earlier_backups = repository.backups.iter().rev().skip(1);
    repository.expired.contains(id) || earlier_backups.any(|backup| backup.id == *id)
}

/// The details after it can differ in each attempt.
fn summary(reason: &str) -> &str {
    reason.split([':', ';']).next().unwrap_or(reason)
}

/// An empty repository stays listed while it can still be pruned, and if it is the last damaged one, whose name is taken.
fn forget_unused_repositories(view: &View, catalog: &mut BackupCatalog) {
    let target = slot::settings(view).to;
    let places = Vec::from_iter(catalog.repositories.iter().map(|repository| repository.address.place.clone()));
    let mut later_places = places.iter();
    catalog.repositories.retain_mut(|repository| {
        later_places.next();
        let is_in_use = match &repository.address.place {
            BackupPlace::Node(node) => !slot::is_gone(view, node) || view.is_unreachable(node),
            BackupPlace::Offsite(own) => target.as_ref() == Some(own),
        };
        let is_last_there = !later_places.as_slice().contains(&repository.address.place);
        let can_be_pruned = is_in_use && !repository.is_damaged && !repository.expired.is_empty();
        !repository.backups.is_empty() || can_be_pruned || repository.is_damaged && is_last_there
    });
    if catalog.repositories.iter().all(|repository| repository.expired.is_empty() || repository.is_damaged) {
        catalog.failures.remove(&BackupStep::Prune);
    }
}
