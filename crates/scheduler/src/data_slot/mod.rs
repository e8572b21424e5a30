//! The slots that have data, and the part of it that each one's backups contain.

mod backups;
mod hold;

pub use backups::{BackupChoice, FoundBackup, candidates, newest_usable, with_backups};
pub use hold::{hint_for, hold_reason, is_awaited, is_held, is_involved, nodes_of, restore_hint};

use crate::data;
use crate::data::listing::DataUse;
use crate::lifecycle::target::Target;
use crate::workload::data_locations;
use regrow_model::app::App;
use regrow_model::backup::{BackupCatalog, DataBackup, Repository};
use regrow_model::data::{DataLocation, ExpectedData};
use regrow_model::observed::{Data, Phase};
use regrow_model::spec::{Backups, Engine, GroupBackup};
use regrow_model::{InstanceId, Kind, Name, Ref, Standing, Time, View};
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

    /// The record of its backups.
    pub fn catalog<'a>(&self, view: &'a View) -> Option<&'a BackupCatalog> {
        view.data_backups.get(&self.id).map(|catalog| &**catalog)
    }

    /// Its backups, the oldest first.
    pub fn backups<'a>(&self, view: &'a View) -> Vec<(&'a Repository, &'a DataBackup)> {
        self.catalog(view).map(|catalog| catalog.of_app(self.app.as_ref())).unwrap_or_default()
    }
}

/// The cluster's settings, or the defaults.
pub fn settings(view: &View) -> Backups {
    section(view).cloned().unwrap_or_default()
}

/// All slots with data of their own, in the order of their ids.
pub fn all(view: &View) -> Vec<DataSlot> {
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
pub fn users_of(view: &View, node: &Name, locations: &[&String]) -> Vec<InstanceId> {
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
pub fn named_locations(view: &View, id: &InstanceId) -> Vec<DataLocation> {
    let Some(group) = view.groups.get(&id.group) else { return Vec::new() };
    let target = Target::of(group, view.group_status.get(&id.group).map(|status| &*status.value));
    [data_locations(view, group, id), data_locations(view, &target.group, id)].concat()
}

/// Whether two locations have files in common.
pub fn overlap(one: &str, other: &str) -> bool {
    contains(one, other) || contains(other, one)
}

/// Whether a location is another one, or a folder above it.
pub fn contains(outer: &str, inner: &str) -> bool {
    Path::new(inner).starts_with(outer)
}

/// Whether a node has failed or has left, and its lease has ended.
pub fn is_gone(view: &View, node: &Name) -> bool {
    !view.nodes.contains_key(node) && view.members.get(node).is_none_or(|member| member.standing != Standing::Alive)
}

/// Whether a slot has a process or a container on a node that is not gone.
pub fn is_running(view: &View, id: &InstanceId) -> bool {
    view.instances.get(id).is_some_and(|life| life.phase != Phase::Exited && !is_gone(view, &life.node))
}

/// Whether the agent of a node can take an order.
pub fn responds(view: &View, node: &Name) -> bool {
    view.nodes.get(node).is_some_and(|record| !record.away) && !view.is_unreachable(node)
}

fn section(view: &View) -> Option<&Backups> {
    view.cluster.as_ref()?.backups.as_deref()
}

/// A slot by its record. `None`: it has no data to back up.
pub fn of(view: &View, id: &InstanceId, data: &Data) -> Option<DataSlot> {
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
