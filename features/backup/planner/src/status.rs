//! The state of the backups, for `status`, `explain`, `backup ls`, metrics and incidents.

use super::{catalog, cluster};
use crate::Selection;
use regrow_model::backup::{BackupCatalog, BackupPlace, BackupStep, DataBackup, ListedBackup, Restore};
use regrow_model::{InstanceId, Name, Revision, Time, View};
use regrow_plan::span;
use regrow_scheduler::data_slot as slot;
use regrow_scheduler::data_slot::{self, DataSlot};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const KEY_UNSEEN: &str = "unreadable if this cluster is lost: run `regrow backup key`, and keep the key elsewhere";

/// The backups of one slot at a glance.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DataBackupStatus {
    /// The slot.
    pub instance: InstanceId,
    /// Its backups.
    #[serde(flatten)]
    pub state: BackupState,
}

/// The backups of a slot or of the cluster at a glance.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct BackupState {
    /// Whether it gets regular backups.
    pub is_scheduled: bool,
    /// When its newest backup began.
    pub newest: Option<Time>,
    /// When the newest one began that a test restore has found intact.
    pub verified: Option<Time>,
    /// Where its newest backup is.
    pub place: Option<BackupPlace>,
    /// The limits of its protection.
    pub notes: Vec<String>,
    /// The steps that fail, and why.
    pub problems: BTreeMap<BackupStep, String>,
    /// The steps that a user waits for.
    pub requested: BTreeSet<BackupStep>,
}

/// All that is known of some slots' backups.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct BackupListing {
    /// The store's revision that this is of.
    pub revision: Revision,
    /// When this was made.
    pub at: Time,
    /// The slots that have data now.
    pub instances: Vec<DataBackupStatus>,
    /// Their backups, and those of removed slots: by slot, the oldest first.
    pub backups: Vec<ListedBackup>,
    /// Their last restores, by name.
    pub restores: BTreeMap<Name, Restore>,
    /// The backups of the store, the keys and the releases. `None`: there is no target for them.
    pub cluster: Option<BackupState>,
    /// The apps, and the groups without an app, that still need their data after `regrow cluster restore`.
    pub awaiting_restore: Vec<Selection>,
}

impl BackupState {
    /// As `12m ago, on n2; verified: 3h ago`.
    pub fn summary(&self, now: Time) -> String {
        let ago = |at: Time| format!("{} ago", span(Duration::from_secs(now.since(at).as_secs())));
        let Some((newest, place)) = self.newest.zip(self.place.as_ref()) else {
            let state = if self.is_scheduled { "none yet" } else { "off" };
            return state.to_owned();
        };
        let verified = self.verified.map_or("none".to_owned(), ago);
        format!("{}, on {place}; last verified: {verified}", ago(newest))
    }

    /// Without notes. `action`: names a step in a sentence.
    fn of(catalog: &BackupCatalog, app: Option<&Name>, action: fn(BackupStep) -> &'static str) -> BackupState {
        let backups = catalog.of_app(app);
        let newest = backups.last();
        let verified = backups.iter().rfind(|(_, backup)| backup.is_verified());
        let problems = catalog
            .failures
            .iter()
            .map(|(step, failure)| (*step, format!("cannot {}: {}", action(*step), failure.reason)));
        BackupState {
            is_scheduled: true,
            newest: newest.map(|(_, backup)| backup.at),
            verified: verified.map(|(_, backup)| backup.at),
            place: newest.map(|(repository, _)| repository.address.place.clone()),
            notes: Vec::new(),
            problems: problems.collect(),
            requested: catalog.requested.keys().copied().collect(),
        }
    }
}

impl DataBackupStatus {
    /// Whether its newest backup is missing, or has failed its test.
    pub fn is_failing(&self) -> bool {
        self.state.problems.keys().any(|step| step.protects_data())
    }

    fn of(view: &View, slot: &DataSlot) -> DataBackupStatus {
        let no_backups = BackupCatalog::default();
        let mut state = BackupState::of(slot.catalog(view).unwrap_or(&no_backups), slot.app.as_ref(), catalog::action);
        state.is_scheduled = slot.is_backed_up;
        if let Some((repository, newest)) = slot.backups(view).last() {
            state.notes = notes(view, &repository.address.place, newest);
        }
        DataBackupStatus { instance: slot.id.clone(), state }
    }
}

/// The backups of the store, the keys and the releases. `None`: there is no target for them.
pub fn cluster_state(view: &View) -> Option<BackupState> {
    slot::settings(view).to?;
    let no_backups = BackupCatalog::default();
    let catalog = view.cluster_backups.as_ref().map_or(&no_backups, |known| &known.catalog);
    let notes = Vec::from_iter(is_key_unseen(view).then(|| KEY_UNSEEN.to_owned()));
    Some(BackupState { notes, ..BackupState::of(catalog, None, cluster::action) })
}

/// The backups of some slots.
pub fn listing(view: &View, selection: &Selection, now: Time) -> BackupListing {
    let mut backups = Vec::new();
    for (id, repository) in selection.repositories(view) {
        backups.extend(repository.backups.iter().map(|backup| ListedBackup {
            instance: id.clone(),
            repository: repository.address.clone(),
            backup: backup.clone(),
        }));
    }
    backups.sort_by_key(|listed| (listed.instance.clone(), listed.backup.at));
    let is_selected =
        |restore: &Restore| restore.instances.keys().any(|id| selection.contains(id, restore.app.as_ref()));
    let restores = view.restores.iter().filter(|(_, restore)| is_selected(restore));
    let slots = selection.slots(view);
    BackupListing {
        revision: view.revision,
        at: now,
        instances: slots.iter().map(|slot| DataBackupStatus::of(view, slot)).collect(),
        backups,
        restores: restores.map(|(name, restore)| (name.clone(), Restore::clone(restore))).collect(),
        cluster: cluster_state(view),
        awaiting_restore: awaiting_restore(view, &slots),
    }
}

/// The slots that get regular backups.
pub fn statuses(view: &View) -> Vec<DataBackupStatus> {
    slot::all(view).iter().filter(|slot| slot.is_backed_up).map(|slot| DataBackupStatus::of(view, slot)).collect()
}

/// The lines about a group's backups.
pub fn explained(view: &View, group: &Name, now: Time) -> Vec<String> {
    let mut lines = Vec::new();
    let of_group = statuses(view).into_iter().filter(|status| status.instance.group == *group);
    for DataBackupStatus { instance: id, state: status } in of_group {
        lines.push(format!("backup of {id}: {}", status.summary(now)));
        lines.extend(status.problems.values().map(|problem| format!("{id} {problem}")));
        lines.extend(status.notes.iter().map(|note| format!("backup of {id}: {note}")));
    }
    lines
}

fn notes(view: &View, place: &BackupPlace, newest: &DataBackup) -> Vec<String> {
    let of_place = match place {
        BackupPlace::Node(node) if slot::is_gone(view, node) => Some("out of reach, because its node is not there"),
        BackupPlace::Node(node) if *node == newest.node => {
            Some("on the same node as the data, so it protects only against mistakes: set `backups.to`")
        }
        BackupPlace::Node(_) => Some("not off-site: set `backups.to`"),
        BackupPlace::Offsite(_) if is_key_unseen(view) => Some(KEY_UNSEEN),
        BackupPlace::Offsite(_) => None,
    };
    let mut notes = Vec::from_iter(of_place.map(str::to_owned));
    for database in newest.contents.values().flat_map(|content| &content.left_out) {
        notes.push(format!("it has the dump of `backup.command` in place of the files of {}", database.engine));
    }
    if let Some(engine) = newest.copied_database {
        notes.push(format!("{engine} ran while its files were copied, and may not start from them"));
    } else if newest.changed_meanwhile {
        notes.push("files changed while they were copied, so they may not fit together".to_owned());
    }
    notes
}

fn is_key_unseen(view: &View) -> bool {
    view.recovery_key.as_ref().is_some_and(|key| !key.was_shown)
}

fn awaiting_restore(view: &View, slots: &[DataSlot]) -> Vec<Selection> {
    let waiting = slots.iter().filter(|slot| data_slot::is_awaited(view, &slot.id));
    let owners = waiting.map(|slot| match &slot.app {
        Some(app) => Selection { app: Some(app.clone()), group: None },
        None => Selection { app: None, group: Some(slot.id.group.clone()) },
    });
    Vec::from_iter(BTreeSet::from_iter(owners))
}
