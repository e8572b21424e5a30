//! The kinds of steps and their intervals, for the backups of a slot and for those of the cluster.

use regrow_backoff::Backoff;
use regrow_model::backup::{BackupCatalog, BackupStep, DataBackup, Repository};
use regrow_model::spec::Backups;
use regrow_model::{Time, View};
use regrow_scheduler::data_slot as slot;
use std::time::Duration;

const PRUNE_INTERVAL_MAX: Duration = Duration::from_secs(86_400);
const RETRY: Backoff = Backoff::secs(60, 3_600);

/// The details of a [`BackupStep`].
#[derive(Clone, Debug, PartialEq)]
pub enum StepDetails {
    /// A backup of the slot's sources.
    Take {
        /// The repository's newest backup. `None`: the repository may have to be created.
        parent: Option<String>,
    },
    /// A test restore of this backup.
    Verify(DataBackup),
    /// The deletion of these snapshots.
    Prune(Vec<String>),
}

impl StepDetails {
    /// Its kind.
    pub fn step(&self) -> BackupStep {
        match self {
            StepDetails::Take { .. } => BackupStep::Take,
            StepDetails::Verify(_) => BackupStep::Verify,
            StepDetails::Prune(_) => BackupStep::Prune,
        }
    }
}

/// When a step that has failed is repeated.
pub(super) fn retry_at(
    view: &View,
    catalog: &BackupCatalog,
    newest: Option<&DataBackup>,
    step: BackupStep,
) -> Option<Time> {
    let failure = catalog.failures.get(&step)?;
    if step == BackupStep::Verify && newest.is_some_and(|newest| newest.verification.is_some()) {
        // The same backup would have the same result.
        return None;
    }
    // Other settings may be what was missing.
    let applied_at = view.cluster.as_ref().map(|cluster| cluster.at).filter(|at| *at > failure.at);
    let pause = RETRY.after(failure.count).min(slot::settings(view).every.0);
    Some(applied_at.unwrap_or(failure.at.after(pause)))
}

/// When the next test restore in a repository is due. `None`: it is damaged or empty.
pub(super) fn verification_due(repository: &Repository, settings: &Backups) -> Option<Time> {
    let newest = repository.backups.last().filter(|_| !repository.is_damaged)?;
    let verifications = repository.backups.iter().filter_map(|backup| backup.verification);
    let last = verifications.map(|verification| verification.at).max();
    Some(last.map_or(newest.at, |last| last.after(settings.verify_every.0)))
}

/// The time between two prunes of the repository with the newest backup.
pub(super) fn prune_interval(settings: &Backups) -> Duration {
    settings.verify_every.0.min(PRUNE_INTERVAL_MAX)
}
