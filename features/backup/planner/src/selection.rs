//! The slots that a command is for.

use super::error::BackupError;
use regrow_model::backup::Repository;
use regrow_model::{InstanceId, Name, View};
use regrow_scheduler::data;
use regrow_scheduler::data_slot::{DataSlot, all, contains, of};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The slots that a command is for. The default selects all.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Selection {
    /// Only those of the app whose records have this name.
    pub app: Option<Name>,
    /// Only those of this group.
    pub group: Option<Name>,
}

impl Selection {
    pub(super) fn contains(&self, id: &InstanceId, app: Option<&Name>) -> bool {
        let is_of_app = self.app.is_none() || self.app.as_ref() == app;
        is_of_app && self.group.as_ref().is_none_or(|group| *group == id.group)
    }

    /// For a group, they include the part of other slots' sources that the group uses too.
    pub(super) fn slots(&self, view: &View) -> Vec<DataSlot> {
        let mut slots = all(view);
        slots.retain(|slot| self.app.is_none() || slot.app == self.app);
        let Some(group) = &self.group else { return slots };
        let of_group = data::all(view).filter(|(id, _)| id.group == *group);
        let members = Vec::from_iter(of_group.filter_map(|(id, data)| of(view, id, data)));
        for slot in &mut slots {
            let neighbours = members.iter().filter(|member| member.node == slot.node && member.app == slot.app);
            let used = Vec::from_iter(neighbours.flat_map(|member| &member.sources));
            slot.sources.retain(|source| used.iter().any(|used| contains(&source.location, &used.location)));
        }
        slots.retain(|slot| !slot.sources.is_empty());
        slots
    }

    /// The repositories of the selected slots, also of those that no longer exist.
    pub(super) fn repositories<'a>(&self, view: &'a View) -> Vec<(&'a InstanceId, &'a Repository)> {
        let slots = self.slots(view);
        let mut found = Vec::new();
        for (id, catalog) in &view.data_backups {
            let is_selected = |repository: &&Repository| {
                let app = repository.app.as_ref();
                self.contains(id, app) || slots.iter().any(|slot| slot.id == *id && slot.app.as_ref() == app)
            };
            found.extend(catalog.repositories.iter().filter(is_selected).map(|repository| (id, repository)));
        }
        found
    }

    /// Gives a removed app the name of its records.
    ///
    /// Errors: nothing of this name exists, or has backups.
    pub fn resolved(mut self, view: &View) -> Result<Selection, BackupError> {
        if let Some(app) = self.app.as_mut().filter(|app| !view.apps.contains_key(*app))
            && let Some(removed) = data::removed_app(view, app)
        {
            *app = removed.name.clone();
        }
        let unknown_app = self.app.as_ref().filter(|app| !view.apps.contains_key(*app));
        let unknown_group = self.group.as_ref().filter(|group| !view.groups.contains_key(*group));
        match unknown_app.or(unknown_group) {
            Some(name) if self.repositories(view).is_empty() => Err(BackupError::NotFound(name.clone())),
            Some(_) | None => Ok(self),
        }
    }

    /// The error for a selection without any slot.
    pub(super) fn without_slots(&self, view: &View) -> BackupError {
        if self.repositories(view).is_empty() { BackupError::NoData } else { BackupError::NotDeployed }
    }
}
