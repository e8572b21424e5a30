//! The backups of an app as a source for one of its copies, such as `staging-shop`.

use crate::error::BackupError;
use regrow_model::app::{App, Prefix};
use regrow_model::backup::{BackupContent, DataBackup};
use regrow_model::{Name, View};
use regrow_scheduler::data_slot::{DataSlot, FoundBackup, with_backups};
use std::collections::BTreeMap;

/// The app that a copy was made from.
pub(super) struct OriginalApp<'a> {
    app: &'a Name,
    /// That of the copy.
    prefix: Prefix<'a>,
}

impl<'a> OriginalApp<'a> {
    pub(super) fn of(view: &'a View, copy: &Name, app: &'a Name) -> Result<OriginalApp<'a>, BackupError> {
        let prefix = App::of(view, copy).filter(|copy| copy.wanted.copy().is_some()).map(App::prefix);
        match prefix.filter(|prefix| prefix.app() == app.as_str()) {
            Some(prefix) => Ok(OriginalApp { app, prefix }),
            None => Err(BackupError::NoCopy { copy: copy.clone(), original: app.clone() }),
        }
    }

    /// The backups of the slot that has the same name in the original.
    pub(super) fn candidates(&self, view: &'a View, slot: &DataSlot) -> Vec<FoundBackup<'a>> {
        let own = slot.id.to_string();
        let catalogs = view.data_backups.iter().filter(|(id, _)| self.prefix.global(&id.to_string()) == own);
        let repositories = catalogs.flat_map(|(_, catalog)| &catalog.value.repositories);
        let backups =
            repositories.filter(|repository| repository.app.as_ref() == Some(self.app)).flat_map(with_backups);
        backups.filter(|(_, backup)| !self.contents(backup, slot).is_empty()).collect()
    }

    /// The contents of a backup by the locations of the copy. Absolute paths are left out: they can be the original's own.
    pub(super) fn contents(&self, backup: &DataBackup, slot: &DataSlot) -> BTreeMap<String, BackupContent> {
        let mut contents = BTreeMap::new();
        for (location, content) in &backup.contents {
            let path = match content.path.split_once('/') {
                Some(("files", _)) => content.path.clone(),
                Some(("volumes", _)) => format!("volumes/{}", self.prefix.global(location)),
                Some(_) | None => continue,
            };
            let source = slot.sources.iter().find(|source| source.path == path);
            contents.extend(source.map(|source| (source.location.clone(), content.clone())));
        }
        contents
    }
}
