//! Mounts with which a container can lose data although its volume is the right one.

use crate::workload::{data_locations, paths_in_container};
use regrow_model::data::{DataKind, names_database};
use regrow_model::spec::Provider;
use regrow_model::{InstanceId, Name, View, desired};
use regrow_plan::DataRisk;

/// The data that a slot's container would find at another path than before.
pub(super) fn remounted(
    view: &View,
    id: &InstanceId,
    before: &desired::Group,
    after: &desired::Group,
) -> Vec<DataRisk> {
    let risks = data_locations(view, before, id).into_iter().filter_map(|location| {
        let old_paths = paths_in_container(view, before, id, &location.name);
        let new_paths = paths_in_container(view, after, id, &location.name);
        let from = old_paths.first()?.display().to_string();
        let to = new_paths.first()?.display().to_string();
        let risk = DataRisk::Remounted { instance: id.clone(), location: location.name, from, to };
        old_paths.is_disjoint(&new_paths).then_some(risk)
    });
    risks.collect()
}

/// The files of databases that a group mounts without their folders.
pub(super) fn lone_databases(view: &View, name: &Name, group: &desired::Group) -> Vec<DataRisk> {
    if group.spec.provider != Provider::Docker {
        return Vec::new();
    }
    let locations = data_locations(view, group, &InstanceId { group: name.clone(), slot: 0 }).into_iter();
    let databases = locations.filter(|location| location.kind == DataKind::File && names_database(&location.name));
    databases.map(|location| DataRisk::LoneDatabase { location: location.name }).collect()
}
