//! The step that is due for each slot.

use super::repository::{self, Relay};
use super::work::{StepDetails, prune_interval, retry_at, verification_due};
use regrow_model::backup::{BackupCatalog, BackupPlace, BackupStep, DataBackup, Repository, RepositoryAddress};
use regrow_model::database::archive_group;
use regrow_model::spec::Backups;
use regrow_model::{Name, Revision, Time, View};
use regrow_plan::span;
use regrow_scheduler::data_slot as slot;
use regrow_scheduler::data_slot::{self, DataSlot, is_gone, responds};
use std::time::Duration;

/// The longest time before the first backup of new data. A first deploy has ended by then.
const FIRST_DELAY: Duration = Duration::from_secs(600);
/// The loss of a cluster loses the commits since the last backup of a database's archive.
const ARCHIVE_INTERVAL_MAX: Duration = Duration::from_secs(300);
/// A backup is late when two are missing, and so much more time has passed.
const LATE_MARGIN: Duration = Duration::from_secs(600);

/// The work of all slots.
#[derive(Debug, Default)]
pub struct Schedule {
    /// At most one step of each slot, the most urgent first.
    pub due: Vec<DueStep>,
    /// The slots whose missing backups are not recorded as a failure yet, each with the reason.
    pub overdue: Vec<(DataSlot, String)>,
    /// When the next step is due.
    pub recheck_at: Option<Time>,
}

/// One step for one slot.
#[derive(Clone, Debug, PartialEq)]
pub struct DueStep {
    /// The slot.
    pub slot: DataSlot,
    /// The repository that it works on.
    pub repository: RepositoryAddress,
    /// Only for the off-site repository of a worker.
    pub relay: Option<Relay>,
    /// The work.
    pub work: StepDetails,
    /// The request that it serves.
    pub request: Option<Revision>,
    /// When it is due.
    pub at: Time,
}

struct SlotPlanner<'a> {
    view: &'a View,
    settings: &'a Backups,
    slot: &'a DataSlot,
    catalog: &'a BackupCatalog,
    /// The oldest first.
    backups: Vec<(&'a Repository, &'a DataBackup)>,
}

/// The steps that are due now.
pub fn plan(view: &View, now: Time) -> Schedule {
    let settings = slot::settings(view);
    let no_backups = BackupCatalog::default();
    let mut schedule = Schedule::default();
    let is_restoring =
        |slot: &DataSlot| data_slot::is_involved(view, &slot.id) || data_slot::is_awaited(view, &slot.id);
    for slot in slot::all(view).iter().filter(|slot| !is_restoring(slot)) {
        let catalog = slot.catalog(view).unwrap_or(&no_backups);
        let planner = SlotPlanner { view, settings: &settings, slot, catalog, backups: slot.backups(view) };
        schedule.overdue.extend(planner.overdue(now).map(|reason| (slot.clone(), reason)));
        let steps = [planner.take(), planner.verify(), planner.prune()];
        match steps.into_iter().flatten().min_by_key(|step| step.at) {
            Some(step) if step.at <= now => schedule.due.push(step),
            Some(step) => schedule.recheck_at = schedule.recheck_at.into_iter().chain([step.at]).min(),
            None => {}
        }
    }
    schedule.due.sort_by_key(|step| step.at);
    schedule
}

impl DueStep {
    /// The node that runs restic.
    pub fn node(&self) -> &Name {
        match &self.work {
            StepDetails::Take { .. } => &self.slot.node,
            // That node has the server's image, and may run it.
            StepDetails::Verify(backup) if backup.has_dumps() => &self.slot.node,
            StepDetails::Verify(_) | StepDetails::Prune(_) => self.maintainer(),
        }
    }

    /// The control node that creates, verifies and prunes the repository.
    pub fn maintainer(&self) -> &Name {
        match &self.relay {
            Some(relay) => &relay.node,
            None => self.repository.maintainer(&self.slot.node),
        }
    }
}

impl SlotPlanner<'_> {
    fn take(&self) -> Option<DueStep> {
        let address = repository::next(self.view, self.slot, self.settings);
        let in_repository = self.backups.iter().rfind(|(repository, _)| repository.address == address);
        let is_new_target = in_repository.is_none() && matches!(address.place, BackupPlace::Offsite(_));
        let interval = self.interval();
        let regular = match self.backups.last() {
            None => self.slot.since.after(FIRST_DELAY.min(interval)),
            Some((repository, newest)) if is_new_target || self.is_lost(repository) => newest.at,
            Some((_, newest)) => newest.at.after(interval),
        };
        let parent = in_repository.map(|(_, backup)| backup.id.clone());
        self.step(address, StepDetails::Take { parent }, Some(regular))
    }

    fn interval(&self) -> Duration {
        let is_archive = self.view.databases.keys().any(|database| archive_group(database) == self.slot.id.group);
        if is_archive { ARCHIVE_INTERVAL_MAX.min(self.settings.every.0) } else { self.settings.every.0 }
    }

    fn verify(&self) -> Option<DueStep> {
        let (repository, newest) = self.backups.last()?;
        let regular = verification_due(repository, self.settings).filter(|_| self.is_maintained(repository));
        self.step(repository.address.clone(), StepDetails::Verify(DataBackup::clone(newest)), regular)
    }

    fn prune(&self) -> Option<DueStep> {
        let next = repository::next(self.view, self.slot, self.settings);
        let relay = Relay::between(self.view, self.slot, &self.slot.node, &next);
        let is_kept = |id: &&String| relay.as_ref().is_some_and(|relay| relay.parent.as_ref() == Some(*id));
        let prunable = self.catalog.repositories.iter().filter(|repository| !repository.is_damaged);
        let candidates = prunable.filter(|repository| self.is_maintained(repository)).filter_map(|repository| {
            let expired = Vec::from_iter(repository.expired.iter().filter(|id| !is_kept(id)).cloned());
            (!expired.is_empty()).then(|| (self.prune_due(repository), repository, expired))
        });
        let (at, repository, expired) = candidates.min_by_key(|(at, ..)| *at)?;
        self.step(repository.address.clone(), StepDetails::Prune(expired), Some(at))
    }

    /// The repository with the newest backup always has expired ones, so it has an interval. All others are pruned at once.
    fn prune_due(&self, repository: &Repository) -> Time {
        let is_current = self.backups.last().is_some_and(|(current, _)| current.address == repository.address);
        let interval = if is_current { prune_interval(self.settings) } else { Duration::ZERO };
        self.catalog.pruned_at.after(interval)
    }

    /// `regular`: when it is due without a request or a failure; `None`: only a request starts it.
    fn step(&self, repository: RepositoryAddress, work: StepDetails, regular: Option<Time>) -> Option<DueStep> {
        let kind = work.step();
        let request = self.catalog.requested.get(&kind).copied();
        let relay = Relay::between(self.view, self.slot, &self.slot.node, &repository);
        let step = DueStep { slot: self.slot.clone(), repository, relay, work, request, at: Time::default() };
        // A user gets the reason if the node does not respond.
        if request.is_some() {
            return Some(step);
        }
        let is_scheduled = self.slot.is_backed_up || kind == BackupStep::Prune;
        let regular = regular.filter(|_| is_scheduled && responds(self.view, step.node()))?;
        let newest = self.backups.last().map(|(_, newest)| *newest);
        Some(DueStep { at: retry_at(self.view, self.catalog, newest, kind).unwrap_or(regular), ..step })
    }

    fn is_lost(&self, repository: &Repository) -> bool {
        let is_on_lost_node = matches!(&repository.address.place, BackupPlace::Node(node) if is_gone(self.view, node));
        repository.is_damaged || is_on_lost_node
    }

    /// An earlier target is left as it is: the credentials are those of the present one.
    fn is_maintained(&self, repository: &Repository) -> bool {
        match &repository.address.place {
            BackupPlace::Node(node) => responds(self.view, node),
            BackupPlace::Offsite(target) => self.settings.to.as_ref() == Some(target),
        }
    }

    fn overdue(&self, now: Time) -> Option<String> {
        if !self.slot.is_backed_up {
            return None;
        }
        let failure = self.catalog.failures.get(&BackupStep::Take);
        if is_gone(self.view, &self.slot.node) {
            let hint = data_slot::hint_for(self.view, self.slot)?;
            let reason = format!("its node {} is not there; {hint}", self.slot.node);
            return failure.is_none_or(|failure| failure.reason != reason).then_some(reason);
        }
        // Backups may have been turned on just now.
        let applied_at = self.view.cluster.as_ref().map(|cluster| cluster.at).unwrap_or_default();
        let last = self.backups.last().map_or(self.slot.since.max(applied_at), |(_, newest)| newest.at);
        let every = self.settings.every;
        let is_late = now > last.after(every.0 * 2 + LATE_MARGIN);
        let reason = format!("there was none for {}, but one is due every {every}", span(now.since(last)));
        (is_late && failure.is_none()).then_some(reason)
    }
}
