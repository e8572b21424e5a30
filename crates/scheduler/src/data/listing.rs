//! All data of the cluster, for `regrow data ls`.

use crate::lifecycle::target::Target;
use crate::workload::{data_locations, reaches};
use regrow_model::app::owner;
use regrow_model::data::{DataState, Dataset};
use regrow_model::observed::Data;
use regrow_model::{Digest, InstanceId, Kind, Name, Ref, Revision, View};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// One folder, file or volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DataStatus {
    /// Its node.
    pub node: Name,
    /// Its path, or the name of its volume. `None`: its group was removed before 0.3.0.
    pub location: Option<String>,
    /// `None`: it is not adopted yet.
    pub id: Option<Digest>,
    /// See [`regrow_model::data::Marker::generation`].
    pub generation: Option<Revision>,
    /// Whether a group uses it.
    pub state: DataUse,
    /// The instances that use it, or used it last.
    pub owners: Vec<InstanceId>,
    /// The deploy that these belong to.
    pub app: Option<Name>,
    /// Its size on the disk. `None`: it is missing, or its node could not measure it.
    pub bytes: Option<u64>,
}

/// Whether a group uses data. If slots share the data, the first of their states counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum DataUse {
    /// An instance runs on it, or is to start on it.
    Used,
    /// Its group names it, and is too small to have its slot.
    Idle,
    /// No group names it, or its instance has moved to another node.
    Orphaned,
}

impl DataUse {
    /// As in JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            DataUse::Used => "used",
            DataUse::Idle => "idle",
            DataUse::Orphaned => "orphaned",
        }
    }

    /// How a slot's data at a location on a node is used.
    pub fn of(view: &View, id: &InstanceId, data: &Data, node: &Name, location: &str) -> DataUse {
        let Some(group) = view.groups.get(&id.group).filter(|_| *node == data.node) else { return DataUse::Orphaned };
        // After a rollback, another version runs than the spec's.
        let target = Target::of(group, view.group_status.get(&id.group).map(|status| &*status.value));
        if !reaches(view, group, id, location) && !reaches(view, &target.group, id, location) {
            return DataUse::Orphaned;
        }
        if id.slot < group.spec.size || view.assignments.contains_key(id) { DataUse::Used } else { DataUse::Idle }
    }
}

/// All data by node and location, without sizes.
pub fn list(view: &View) -> Vec<DataStatus> {
    let mut of_slots: Vec<DataStatus> = super::all(view).flat_map(|(id, data)| of_slot(view, id, data)).collect();
    of_slots.sort_by_key(|status| status.state);
    let mut merged: BTreeMap<(Name, Option<String>), DataStatus> = BTreeMap::new();
    for status in of_slots {
        let key = (status.node.clone(), status.location.clone());
        match merged.get_mut(&key) {
            None => drop(merged.insert(key, status)),
            Some(known) if known.state == status.state => {
                known.owners.extend(status.owners);
                known.generation = known.generation.max(status.generation);
            }
            Some(_) => {}
        }
    }
    merged.into_values().collect()
}

fn of_slot(view: &View, id: &InstanceId, data: &Data) -> Vec<DataStatus> {
    let app = owner(view, &Ref::new(Kind::Group, &id.group));
    let status = |node: &Name, location: Option<&str>, dataset: Option<&Dataset>| DataStatus {
        node: node.clone(),
        location: location.map(str::to_owned),
        id: dataset.map(|dataset| dataset.marker.id),
        generation: dataset.map(|dataset| dataset.marker.generation),
        state: location.map_or(DataUse::Orphaned, |location| DataUse::of(view, id, data, node, location)),
        owners: vec![id.clone()],
        app: app.cloned(),
        bytes: None,
    };
    let mut all: Vec<DataStatus> =
        data.datasets.iter().map(|dataset| status(&dataset.node, Some(&dataset.location), Some(dataset))).collect();
    if data.state == DataState::Unidentified {
        let named = view.groups.get(&id.group).into_iter().flat_map(|group| data_locations(view, group, id));
        let unadopted = named.filter(|location| data.current(&location.name).is_none());
        all.extend(unadopted.map(|location| status(&data.node, Some(&location.name), None)));
        if all.is_empty() && !view.groups.contains_key(&id.group) {
            all.push(status(&data.node, None, None));
        }
    }
    all
}
