//! Warnings about data for the commands that have no plan.

use super::split::split_by_change;
use crate::proxies::has_domain;
use regrow_model::{InstanceId, Name, View, desired};
use regrow_plan::DataRisk;

/// The warnings about giving a group this size. Errors: it would newly split the group's data.
pub fn of_scale(view: &View, name: &Name, size: u32) -> Result<Vec<String>, DataRisk> {
    let Some(group) = view.groups.get(name) else { return Ok(Vec::new()) };
    let mut scaled = desired::Group::clone(group);
    scaled.spec.size = size;
    let has_domain = has_domain(view.routes.values().map(|route| &route.spec), &scaled.spec);
    let risks = split_by_change(view, name, &scaled, has_domain).into_iter();
    risks.map(|risk| if matches!(risk, DataRisk::New { .. }) { Err(risk) } else { Ok(risk.to_string()) }).collect()
}

/// The warnings about moving an instance to a node.
pub fn of_move(view: &View, id: &InstanceId, node: &Name) -> Vec<String> {
    let Some(data) = super::of(view, id).filter(|data| data.node != *node) else { return Vec::new() };
    let there = data.datasets.iter().filter(|dataset| dataset.node == *node);
    let outdated = there.filter(|dataset| data.current(&dataset.location) != Some(dataset));
    let warnings = outdated.map(|dataset| {
        format!(
            "{id} has left an outdated copy in {} on {node}. It starts there once that is overwritten or removed, or after \
             `regrow data accept {id}`.",
            dataset.location
        )
    });
    warnings.collect()
}
