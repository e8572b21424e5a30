//! The backups of the cluster itself: its store, its keys and its releases. `regrow cluster restore` starts from one.
//!
//! The store has the catalogs of the data, so each backup of data is soon followed by one of the cluster.

use super::catalog::{CatalogUpdate, StepResult};
use super::repository;
use super::work::{StepDetails, prune_interval, retry_at, verification_due};
use regrow_model::backup::{BackupCatalog, BackupPlace, BackupStep, ClusterBackups, RepositoryAddress};
use regrow_model::event::Draft;
use regrow_model::key::{Change, Record};
use regrow_model::spec::Backups;
use regrow_model::{CauseId, Name, Recorded, Revision, Time, View};
use regrow_plan::cluster_ref;
use regrow_scheduler::data_slot as slot;
use regrow_scheduler::data_slot::responds;
use std::time::Duration;

/// The name of its first repository. The name of a slot ends with a number, so no slot has this one.
pub const REPOSITORY: &str = "cluster";

/// The least time between two backups that changes of the store cause.
const CHANGE_GAP: Duration = Duration::from_secs(60);
/// So many expired snapshots are deleted at once, because the record lists them.
const EXPIRED_MAX: usize = 100;

/// One step for the cluster's backups.
#[derive(Clone, Debug, PartialEq)]
pub struct ClusterStep {
    /// The control node that runs restic.
    pub node: Name,
    /// The repository that it works on.
    pub repository: RepositoryAddress,
    /// The work.
    pub work: StepDetails,
    /// The request that it serves.
    pub request: Option<Revision>,
    /// The revision of the view that it was planned from.
    pub revision: Revision,
    /// When it is due.
    pub at: Time,
}

struct ClusterPlanner<'a> {
    view: &'a View,
    leader: &'a Name,
    settings: Backups,
    known: &'a ClusterBackups,
    /// The repository for the next backup.
    repository: RepositoryAddress,
}

/// The step that is due first. `None`: the backups have no target.
pub fn next_step(view: &View, leader: &Name) -> Option<ClusterStep> {
    let settings = slot::settings(view);
    let place = BackupPlace::Offsite(settings.to.clone()?);
    let none_yet = ClusterBackups::default();
    let known = view.cluster_backups.as_deref().unwrap_or(&none_yet);
    let repository = repository::next_at(place, Some(&known.catalog), REPOSITORY, None);
    let planner = ClusterPlanner { view, leader, settings, known, repository };
    [planner.take(), planner.verify(), planner.prune()].into_iter().flatten().min_by_key(|step| step.at)
}

/// See [`ClusterBackups::generation`].
pub fn generation(view: &View) -> u32 {
    view.cluster_backups.as_ref().map_or(0, |known| known.generation)
}

/// The empty repository by which the cluster of a generation tells all earlier ones to stop. No slot has a name with a dot before a word.
pub fn claim_repository(generation: u32) -> String {
    format!("{REPOSITORY}.restore-{generation}")
}

/// The record with a user's request. `None`: there is no target, or no backup to verify.
pub(super) fn request(view: &View, step: BackupStep) -> Option<Record> {
    let place = BackupPlace::Offsite(slot::settings(view).to?);
    let mut known = view.cluster_backups.as_deref().cloned().unwrap_or_default();
    let newest = known.catalog.of_app(None).pop();
    if step != BackupStep::Take && newest.is_none_or(|(repository, _)| repository.address.place != place) {
        return None;
    }
    known.catalog.requested.insert(step, view.revision);
    Some(Record::ClusterBackups(known))
}

/// A step in a sentence about the cluster, after `cannot`.
pub(super) fn action(step: BackupStep) -> &'static str {
    match step {
        BackupStep::Take => "back up its store, keys and releases",
        BackupStep::Verify => "verify the backup of its store, keys and releases",
        BackupStep::Prune => "delete the expired backups of its store, keys and releases",
    }
}

impl ClusterStep {
    pub(super) fn record(&self, result: &StepResult, view: &View, cause: &CauseId, now: Time) -> Recorded {
        let mut known = view.cluster_backups.as_deref().cloned().unwrap_or_default();
        let step = self.work.step();
        let update = CatalogUpdate { app: None, step, action: action(step), request: self.request, result };
        let event = update.write(view, &mut known.catalog, now);
        if matches!(result, StepResult::Taken { .. }) {
            known.revision = self.revision;
        }
        let event = event.map(|(kind, message)| Draft::new(kind, cluster_ref(view), message, cause));
        Recorded { changes: vec![Change::Put(Record::ClusterBackups(known))], events: event.into_iter().collect() }
    }
}

impl ClusterPlanner<'_> {
    fn take(&self) -> Option<ClusterStep> {
        let backups = self.known.catalog.of_app(None);
        let newest = backups.last().filter(|(repository, _)| repository.address == self.repository);
        let every = self.settings.every.0;
        let interval = if last_change(self.view) > self.known.revision { every.min(CHANGE_GAP) } else { every };
        let regular = newest.map(|(_, backup)| backup.at.after(interval)).unwrap_or_default();
        let mut in_repository = backups.iter().filter(|(repository, _)| repository.address == self.repository);
        let parent = in_repository.next_back().map(|(_, backup)| backup.id.clone());
        self.step(self.repository.clone(), StepDetails::Take { parent }, Some(regular))
    }

    fn verify(&self) -> Option<ClusterStep> {
        let (repository, newest) = self.known.catalog.of_app(None).pop()?;
        if repository.address.place != self.repository.place {
            return None;
        }
        let regular = verification_due(repository, &self.settings);
        self.step(repository.address.clone(), StepDetails::Verify(newest.clone()), regular)
    }

    fn prune(&self) -> Option<ClusterStep> {
        let mut repositories = self.known.catalog.repositories.iter();
        let expired = &repositories.find(|repository| repository.address == self.repository)?.expired;
        let regular = match expired.len() {
            0 => return None,
            EXPIRED_MAX.. => self.known.catalog.pruned_at,
            _ => self.known.catalog.pruned_at.after(prune_interval(&self.settings)),
        };
        self.step(self.repository.clone(), StepDetails::Prune(expired.clone()), Some(regular))
    }

    /// `regular`: when it is due without a request or a failure; `None`: only a request starts it.
    fn step(&self, repository: RepositoryAddress, work: StepDetails, regular: Option<Time>) -> Option<ClusterStep> {
        let catalog = &self.known.catalog;
        let kind = work.step();
        let request = catalog.requested.get(&kind).copied();
        let request = request.filter(|_| kind != BackupStep::Take || !awaits_backups_of_data(self.view));
        let newest = catalog.of_app(None).pop().map(|(_, backup)| backup);
        let at = match (request, regular) {
            (Some(_), _) => Time::default(),
            (None, Some(regular)) => retry_at(self.view, catalog, newest, kind).unwrap_or(regular),
            (None, None) => return None,
        };
        Some(ClusterStep { node: self.node().clone(), repository, work, request, revision: self.view.revision, at })
    }

    /// The nodes of the store have the authority's key.
    fn node(&self) -> &Name {
        let view = self.view;
        let has_store = |node: &Name| view.nodes[node].hosts_store || view.store_member_status.contains_key(node);
        let holders = view.nodes.keys().filter(|node| responds(view, node) && has_store(node));
        holders.min_by_key(|node| *node != self.leader).unwrap_or(self.leader)
    }
}

/// The last revision of the records that a restore should not lack for a whole interval.
fn last_change(view: &View) -> Revision {
    let catalogs = view.data_backups.values().map(|entry| entry.revision);
    let apps = view.app_states.values().map(|entry| entry.revision);
    let groups = view.groups.values().map(|entry| entry.revision);
    let secrets = view.secrets.values().map(|entry| entry.revision);
    let certificates = view.certificates.values().map(|entry| entry.revision);
    let settings = view.cluster.iter().map(|entry| entry.revision);
    catalogs.chain(apps).chain(groups).chain(secrets).chain(certificates).chain(settings).max().unwrap_or_default()
}

/// A requested backup of the cluster comes last, so that it lists the requested backups of data.
fn awaits_backups_of_data(view: &View) -> bool {
    let is_requested = |catalog: &BackupCatalog| catalog.requested.contains_key(&BackupStep::Take);
    slot::all(view).iter().any(|slot| slot.catalog(view).is_some_and(is_requested))
}
