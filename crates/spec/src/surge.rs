//! The groups that run an additional instance during an update although their spec does not ask for one.

use super::tree::At;
use regrow_model::Name;
use regrow_model::spec::{Group, Ports, Route};
use std::collections::{BTreeMap, BTreeSet};

/// From this size on, an additional instance takes at most a third more memory.
const LARGE_GROUP_SIZE_MIN: u32 = 3;

/// Lets each single instance with a domain start its new version first.
///
/// Returns the larger groups that have room for an additional instance. Only those of apps get it.
///
/// `routes`: by service. `written`: the section `groups`.
pub(super) fn complete(
    groups: &mut BTreeMap<Name, Group>,
    routes: &BTreeMap<&Name, &Route>,
    written: &At<'_>,
) -> BTreeSet<Name> {
    let written = written.entries();
    let mut large_groups = BTreeSet::new();
    for (name, group) in groups {
        let route = group.service.as_ref().and_then(|service| routes.get(service));
        let has_domain = route.is_some_and(|route| route.port.is_none());
        let is_set = |key| written.get(name.as_str()).is_some_and(|at| at.get("update").get(key).is_written());
        if !has_domain || !can_run_twice(group) || is_set("max_surge") || is_set("max_unavailable") {
            continue;
        }
        if group.size == 1 && group.placement.per_node.is_none() {
            group.update.max_surge = 1;
            group.update.max_unavailable = 0;
        } else if group.size >= LARGE_GROUP_SIZE_MIN && fits_on_any_node(group) {
            large_groups.insert(name.clone());
        }
    }
    large_groups
}

fn can_run_twice(group: &Group) -> bool {
    !group.has_data() && !group.at_most_one && group.node_ports().fixed().is_none()
}

fn fits_on_any_node(group: &Group) -> bool {
    group.placement.is_default() && group.needs.is_empty() && group.node_ports() == Ports::default()
}
