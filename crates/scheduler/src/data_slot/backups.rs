//! The backups that have a slot's data.

use super::DataSlot;
use regrow_model::backup::{DataBackup, Integrity, Repository};
use regrow_model::{Time, View};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Which backup of each slot is meant.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum BackupChoice {
    /// The newest one that is not known to be damaged.
    #[default]
    Newest,
    /// The same among those that began by this time.
    At(Time),
    /// The one whose id begins with this.
    Id(String),
}

/// A backup, and the repository that has it.
pub type FoundBackup<'a> = (&'a Repository, &'a DataBackup);

impl BackupChoice {
    /// The newest of these that fits.
    pub fn among<'a>(&self, backups: impl IntoIterator<Item = FoundBackup<'a>>) -> Option<FoundBackup<'a>> {
        let fitting = backups.into_iter().filter(|(_, backup)| {
            let is_usable = backup.integrity() != Some(Integrity::Damaged);
            match self {
                BackupChoice::Newest => is_usable,
                // People name whole seconds, as the list of backups shows them.
                BackupChoice::At(time) => is_usable && backup.at.0 / 1_000 <= time.0 / 1_000,
                BackupChoice::Id(start) => !start.is_empty() && backup.id.starts_with(start),
            }
        });
        fitting.max_by_key(|(_, backup)| backup.at)
    }
}

/// The backup that a restore takes by default.
pub fn newest_usable<'a>(view: &'a View, slot: &DataSlot) -> Option<FoundBackup<'a>> {
    BackupChoice::Newest.among(candidates(view, slot))
}

/// The backups with a slot's data: its own, those from before a rename, and those of a slot that shares the data.
pub fn candidates<'a>(view: &'a View, slot: &DataSlot) -> Vec<FoundBackup<'a>> {
    let mut found = Vec::new();
    for (id, catalog) in &view.data_backups {
        let is_same_slot = *id == slot.id || id.slot == slot.id.slot && !view.groups.contains_key(&id.group);
        let of_app = catalog.repositories.iter().filter(|repository| repository.app == slot.app);
        found.extend(of_app.flat_map(with_backups).filter(|(_, backup)| {
            let has_source = slot.sources.iter().any(|source| backup.contents.contains_key(&source.location));
            has_source && (is_same_slot || backup.node == slot.node)
        }));
    }
    found
}

/// Each backup of a repository.
pub fn with_backups(repository: &Repository) -> impl Iterator<Item = FoundBackup<'_>> {
    repository.backups.iter().map(move |backup| (repository, backup))
}
