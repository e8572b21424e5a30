//! The slots that have data, and the part of it that each one's backups contain.

use crate::features::data;
use crate::features::data::listing::DataUse;
use regrow_model::app::App;
use regrow_model::backup::{BackupCatalog, DataBackup, Repository};
use regrow_model::observed::Data;
use regrow_model::spec::Backups;
use regrow_model::{InstanceId, Kind, Name, Ref, Standing, Time, View};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::path::Path;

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
    /// Never empty. Data that several slots share on a node is the source of one of them.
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
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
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

    pub(super) fn slots(&self, view: &View) -> Vec<DataSlot> {
        let mut slots = all(view);
        slots.retain(|slot| self.contains(&slot.id, slot.app.as_ref()));
        slots
    }
}

impl DataSlot {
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
    slots.sort_by_key(|slot| !slot.is_backed_up);
    let mut claimed = BTreeSet::new();
    for slot in &mut slots {
        slot.sources.retain(|source| claimed.insert((slot.node.clone(), source.location.clone())));
    }
    slots.retain(|slot| !slot.sources.is_empty());
    slots.sort_by(|left, right| left.id.cmp(&right.id));
    slots
}

/// Whether a node has failed or has left, and its lease has ended.
pub(super) fn is_gone(view: &View, node: &Name) -> bool {
    !view.nodes.contains_key(node) && view.members.get(node).is_none_or(|member| member.standing != Standing::Alive)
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
    let app = App::owning(view, &Ref::new(Kind::Group, &id.group));
    let mut datasets = Vec::from_iter(&data.datasets);
    datasets.retain(|dataset| DataUse::of(view, id, data, &dataset.node, &dataset.location) != DataUse::Orphaned);
    let is_inside_another = |location: &str| {
        datasets.iter().any(|outer| outer.location != location && Path::new(location).starts_with(&outer.location))
    };
    let sources = datasets.iter().filter(|dataset| !is_inside_another(&dataset.location)).map(|dataset| DataSource {
        location: dataset.location.clone(),
        path: path_in_snapshot(&dataset.location, app),
        must_exist: dataset.has_files,
        user: dataset.user,
    });
    let is_preview = app.is_some_and(|app| app.wanted.preview_of.is_some());
    Some(DataSlot {
        id: id.clone(),
        app: app.map(|app| app.name.clone()),
        node: data.node.clone(),
        since: data.since,
        is_backed_up: !is_preview && group.spec.backup.unwrap_or_else(|| is_backed_up_by_default(view, app)),
        sources: sources.collect(),
    })
}

fn is_backed_up_by_default(view: &View, app: Option<App<'_>>) -> bool {
    match (section(view), app) {
        (Some(settings), _) => settings.enabled,
        (None, Some(app)) => app.applied().settings.rules.backups,
        (None, None) => view.edition.as_ref().is_some_and(|edition| edition.rules().backups),
    }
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
