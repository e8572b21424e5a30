//! The indexes that removed services leave in the store.

use regrow_model::{Name, Revision, View};

/// The services of which only the index is left, with its revision. An index stays while a template names the service,
/// so that the template renders it as empty.
pub fn unused_indexes(view: &View) -> Vec<(Name, Revision)> {
    let is_used = |name: &Name| {
        view.services.contains_key(name)
            || view.endpoints.get(name).is_some_and(|endpoints| !endpoints.is_empty())
            || view.template_status.values().any(|status| status.follows.names.contains(name))
    };
    let unused = view.service_index.iter().filter(|(name, _)| view.unknown.is_empty() && !is_used(name));
    unused.map(|(name, index)| (name.clone(), index.revision)).collect()
}
