//! Nothing is written that an agent of the cluster could not read.

use super::error::OrderError;
use regrow_model::feature::Feature;
use regrow_model::key::Change;
use regrow_model::{Recorded, View};

/// Refuses records that use a feature which a node lacks.
pub(crate) fn supported(view: &View, recorded: &Recorded) -> Result<(), OrderError> {
    for change in &recorded.changes {
        let Change::Put(record) = change else { continue };
        Feature::used_by(record).into_iter().try_for_each(|feature| require(view, feature))?;
    }
    Ok(())
}

/// Refuses a feature that a node lacks.
pub fn require(view: &View, feature: Feature) -> Result<(), OrderError> {
    let lacking = view.nodes.iter().filter(|(_, node)| !feature.is_known_to(node));
    let nodes: Vec<String> = lacking.map(|(name, node)| format!("{name} ({})", node.version)).collect();
    if nodes.is_empty() { Ok(()) } else { Err(OrderError::Unsupported { feature: feature.as_str(), nodes }) }
}
