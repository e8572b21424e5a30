//! State that is meant to exist once, and would exist once for each node or instance.

use crate::workload::data_locations;
use regrow_model::data::{DataKind, DataLocation};
use regrow_model::spec::NodeSelector;
use regrow_model::{InstanceId, Name, View, desired};
use regrow_plan::DataRisk;
use std::collections::BTreeMap;

/// The data that the instances of a group would not share. Databases replicate their folders themselves, so only single
/// files count, and all data of a group that serves a domain.
fn split_by_size(view: &View, name: &Name, group: &desired::Group, has_domain: bool) -> Vec<DataRisk> {
    if group.spec.size < 2 {
        return Vec::new();
    }
    let of_second = of_slot(view, name, group, 1);
    let is_shared = |location: &DataLocation| only_node(group).is_some() && of_second.contains(location);
    let mut locations = of_slot(view, name, group, 0);
    locations.retain(|location| (has_domain || location.kind == DataKind::File) && !is_shared(location));
    locations.into_iter().map(|location| DataRisk::Split { location: location.name }).collect()
}

/// The same for a change of the group, in which a split that is neither known nor intended is marked as new.
pub(super) fn split_by_change(view: &View, name: &Name, group: &desired::Group, has_domain: bool) -> Vec<DataRisk> {
    let risks = split_by_size(view, name, group, has_domain);
    let has_own_paths = of_slot(view, name, group, 0) != of_slot(view, name, group, 1);
    if has_own_paths || !group.spec.placement.is_default() || view.nodes.len() < 2 {
        return risks;
    }
    let known = view.groups.get(name).map(|before| split_by_size(view, name, before, has_domain)).unwrap_or_default();
    risks.into_iter().map(|risk| risk.unless_known(&known)).collect()
}

/// The groups that name the same location as another group, and may run on another node.
pub(super) fn split_between_groups(view: &View, groups: &BTreeMap<&Name, &desired::Group>) -> Vec<(Name, DataRisk)> {
    let mut first_users: BTreeMap<String, &Name> = BTreeMap::new();
    let mut risks = Vec::new();
    for (name, group) in groups.iter().filter(|(_, group)| !group.spec.once) {
        for location in of_slot(view, name, group, 0) {
            let first = *first_users.entry(location.name.clone()).or_insert(name);
            let are_both_placed = only_node(group).is_some() && only_node(groups[first]).is_some();
            if first == *name || are_both_placed || view.nodes.len() < 2 {
                continue;
            }
            for (user, other) in [(first, *name), (*name, first)] {
                let risk = DataRisk::SplitBetweenGroups { location: location.name.clone(), other: other.clone() };
                risks.push((user.clone(), risk));
            }
        }
    }
    risks
}

fn of_slot(view: &View, name: &Name, group: &desired::Group, slot: u32) -> Vec<DataLocation> {
    data_locations(view, group, &InstanceId { group: name.clone(), slot })
}

fn only_node(group: &desired::Group) -> Option<&Name> {
    match group.spec.placement.nodes.as_slice() {
        [NodeSelector::Name(node)] => Some(node),
        _ => None,
    }
}
