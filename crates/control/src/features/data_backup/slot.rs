//! The slots that have data, and the part of it that each one's backups contain.

use super::error::BackupError;
use crate::features::data;
use crate::features::data::listing::DataUse;
use crate::features::group::{Target, data_locations};
use regrow_model::app::App;
use regrow_model::backup::{BackupCatalog, DataBackup, Repository};
use regrow_model::data::{DataLocation, ExpectedData};
use regrow_model::observed::{Data, Phase};
use regrow_model::spec::{Backups, Engine, GroupBackup};
use regrow_model::{InstanceId, Kind, Name, Ref, Standing, Time, View};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::path::{Component, Path};

/// A slot with data.
#[derive(Clone, Debug, PartialEq)]
pub struct DataSlot {
    /// Its id.
    pub id: InstanceId,
    /// The app that it belongs to.
    pub app: Option<Name>,
    /// The node with its data.
    pub node: Name,
    /// Since when its data is there.
    pub since: Time,
    /// Whether it gets regular backups.
    pub is_backed_up: bool,
    /// Never empty. Data that several slots of an app share on a node is the source of one of them.
    pub sources: Vec<DataSource>,
}

/// A folder, file or volume to back up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataSource {
    /// An absolute path, or the name of a volume.
    pub location: String,
    /// See [`regrow_model::backup::BackupContent::path`].
    pub path: String,
    /// It has had files. Otherwise it may be missing, because a program creates its file itself.
    pub must_exist: bool,
    /// See [`regrow_model::data::Dataset::user`].
    pub user: Option<u32>,
}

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
        if let Some(app) = self.app.as_mut().filter(|app| !view.deploys.contains_key(*app))
            && let Some(removed) = data::removed_app(view, app)
        {
            *app = removed.name.clone();
        }
        let unknown_app = self.app.as_ref().filter(|app| !view.deploys.contains_key(*app));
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

impl DataSlot {
    /// The slots that use its sources, with itself.
    pub fn users(&self, view: &View) -> Vec<InstanceId> {
        users_of(view, &self.node, &Vec::from_iter(self.sources.iter().map(|source| &source.location)))
    }

    /// The data that a snapshot must find in its sources. An empty mount point or an old copy would otherwise come out of a
    /// restore as the current data.
    pub fn expected_data(&self, view: &View) -> Vec<(DataLocation, ExpectedData)> {
        let named = named_locations(view, &self.id);
        let of_source = |source: &DataSource| {
            let location = named.iter().find(|location| location.name == source.location)?;
            Some((location.clone(), data::expected(view, &self.id, &self.node, &location.name)))
        };
        self.sources.iter().filter_map(of_source).collect()
    }

    pub(super) fn catalog<'a>(&self, view: &'a View) -> Option<&'a BackupCatalog> {
        view.data_backups.get(&self.id).map(|catalog| &**catalog)
    }

    /// Its backups, the oldest first.
    pub(super) fn backups<'a>(&self, view: &'a View) -> Vec<(&'a Repository, &'a DataBackup)> {
        self.catalog(view).map(|catalog| catalog.of_app(self.app.as_ref())).unwrap_or_default()
    }
}

/// The cluster's settings, or the defaults.
pub fn settings(view: &View) -> Backups {
    section(view).cloned().unwrap_or_default()
}

/// All slots with data of their own, in the order of their ids.
pub(super) fn all(view: &View) -> Vec<DataSlot> {
    let mut slots: Vec<DataSlot> = data::all(view).filter_map(|(id, data)| of(view, id, data)).collect();
    // Outer folders come first, unless only the inner one is backed up.
    let mut claims = Vec::new();
    for (index, slot) in slots.iter_mut().enumerate() {
        claims.extend(std::mem::take(&mut slot.sources).into_iter().map(|source| (index, source)));
    }
    claims.sort_by_key(|(index, source)| (!slots[*index].is_backed_up, source.location.len()));
    let mut claimed = BTreeSet::new();
    for (index, source) in claims {
        let slot = &mut slots[index];
        let key = |location: &Path| (slot.app.clone(), slot.node.clone(), location.to_owned());
        let location = Path::new(&source.location);
        if !location.ancestors().any(|outer| claimed.contains(&key(outer))) {
            claimed.insert(key(location));
            slot.sources.push(source);
        }
    }
    slots.retain(|slot| !slot.sources.is_empty());
    slots.sort_by(|left, right| left.id.cmp(&right.id));
    slots
}

/// The slots that use one of these locations on a node, or a folder above or below it.
pub(super) fn users_of(view: &View, node: &Name, locations: &[&String]) -> Vec<InstanceId> {
    let overlaps = |used: &str| locations.iter().any(|own| overlap(own, used));
    let on_node = data::all(view).filter(|(_, data)| data.node == *node);
    let users = on_node.filter(|(id, data)| {
        let mut shared = data.datasets.iter().filter(|dataset| dataset.node == *node && overlaps(&dataset.location));
        let is_removed = !view.groups.contains_key(&id.group);
        shared.any(|dataset| is_removed || DataUse::of(view, id, data, node, &dataset.location) != DataUse::Orphaned)
    });
    let mut users = BTreeSet::from_iter(users.map(|(id, _)| id));
    // After a rename, an instance with the old name can still run on data that its record no longer has.
    for (id, assignment) in view.assignments.on(node).filter(|(id, _)| is_running(view, id)) {
        if assignment.workload.data_locations().iter().any(|location| overlaps(&location.name)) {
            users.insert(id);
        }
    }
    users.into_iter().cloned().collect()
}

/// The locations of a slot in the spec, and in the version that runs after a rollback.
pub(super) fn named_locations(view: &View, id: &InstanceId) -> Vec<DataLocation> {
    let Some(group) = view.groups.get(&id.group) else { return Vec::new() };
    let target = Target::of(group, view.group_status.get(&id.group).map(|status| &*status.value));
    [data_locations(view, group, id), data_locations(view, &target.group, id)].concat()
}

/// Whether two locations have files in common.
pub(super) fn overlap(one: &str, other: &str) -> bool {
    contains(one, other) || contains(other, one)
}

/// Whether a location is another one, or a folder above it.
pub(super) fn contains(outer: &str, inner: &str) -> bool {
    Path::new(inner).starts_with(outer)
}

/// Whether a node has failed or has left, and its lease has ended.
pub(super) fn is_gone(view: &View, node: &Name) -> bool {
    !view.nodes.contains_key(node) && view.members.get(node).is_none_or(|member| member.standing != Standing::Alive)
}

/// Whether a slot has a process or a container on a node that is not gone.
pub(super) fn is_running(view: &View, id: &InstanceId) -> bool {
    view.instances.get(id).is_some_and(|life| life.phase != Phase::Exited && !is_gone(view, &life.node))
}

/// Whether the agent of a node can take an order.
pub(super) fn responds(view: &View, node: &Name) -> bool {
    view.nodes.get(node).is_some_and(|record| !record.away) && !view.is_unreachable(node)
}

fn section(view: &View) -> Option<&Backups> {
    view.cluster.as_ref()?.backups.as_deref()
}

fn of(view: &View, id: &InstanceId, data: &Data) -> Option<DataSlot> {
    // A release command works on the data of another group. A claim is only a worker's word.
    let group = view.groups.get(&id.group).filter(|group| !group.spec.once && !data.claimed)?;
    // Its archive has its backups, and a single instance must never get other data than the rest.
    if view.databases.get(&id.group).is_some_and(|database| database.engine == Engine::Postgres) {
        return None;
    }
    let app = App::owning(view, &Ref::new(Kind::Group, &id.group));
    let mut datasets = Vec::from_iter(&data.datasets);
    datasets.retain(|dataset| DataUse::of(view, id, data, &dataset.node, &dataset.location) != DataUse::Orphaned);
    // A worker writes its own datasets, and a restore on another node writes to their locations.
    datasets.retain(|dataset| !Path::new(&dataset.location).components().any(|part| part == Component::ParentDir));
    let sources = datasets.iter().map(|dataset| DataSource {
        location: dataset.location.clone(),
        path: path_in_snapshot(&dataset.location, app),
        must_exist: dataset.has_files,
        user: dataset.user,
    });
    let is_preview = app.is_some_and(|app| app.wanted.preview_of.is_some());
    let is_wanted = group.spec.backup.as_ref().map(GroupBackup::is_enabled);
    Some(DataSlot {
        id: id.clone(),
        app: app.map(|app| app.name.clone()),
        node: data.node.clone(),
        since: data.since,
        is_backed_up: !is_preview && is_wanted.unwrap_or_else(|| section(view).is_none_or(|settings| settings.enabled)),
        sources: sources.collect(),
    })
}

fn path_in_snapshot(location: &str, app: Option<App<'_>>) -> String {
    if !location.starts_with('/') {
        return format!("volumes/{location}");
    }
    let shared = app.map(|app| format!("{}/shared/", app.wanted.folder));
    match shared.and_then(|shared| location.strip_prefix(&shared)) {
        Some(relative) => format!("files/{relative}"),
        None => format!("node{location}"),
    }
}
