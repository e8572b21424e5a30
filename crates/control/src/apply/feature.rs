//! Nothing is written that an agent of the cluster could not read.

use super::OrderError;
use regrow_model::feature::Feature;
use regrow_model::key::Change;
use regrow_model::{Recorded, View};

/// Refuses records that use a feature which a node lacks.
pub(crate) fn supported(view: &View, recorded: &Recorded) -> Result<(), OrderError> {
    for change in &recorded.changes {
        let Change::Put(record) = change else { continue };
        for feature in Feature::used_by(record) {
            let lacking = view.nodes.iter().filter(|(_, node)| !node.features.contains(feature.as_str()));
            let nodes: Vec<String> = lacking.map(|(name, node)| format!("{name} ({})", node.version)).collect();
            if !nodes.is_empty() {
                return Err(OrderError::Unsupported { feature: feature.as_str(), nodes });
            }
        }
    }
    Ok(())
}
