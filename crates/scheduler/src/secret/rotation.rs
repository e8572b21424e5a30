//! When a change of the master key may begin, and when it is over. Reasons are for people.

use super::error::SecretError;
use regrow_model::secret::NodeKeys;
use regrow_model::{Name, View};

/// A node that has not read its master keys again yet.
pub fn not_answered(view: &View) -> Option<String> {
    let asked = view.keyring.as_ref()?.rereads;
    let (node, _) = running(view).find(|(_, keys)| keys.is_none_or(|keys| keys.rereads < asked))?;
    Some(format!("node {node} has not reported its master keys; nothing was changed\n  is its agent up to date?"))
}

/// Refuses a key that would lock out a running node. Returns the nodes that are down.
pub fn check(view: &View, master: &str) -> Result<Vec<Name>, SecretError> {
    let lacking = running(view).filter(|(_, keys)| keys.and_then(|keys| keys.first.as_deref()) != Some(master));
    let nodes = Vec::from_iter(lacking.map(|(node, _)| node.to_string()));
    if !nodes.is_empty() {
        return Err(SecretError::KeyNotFirst { master: master.to_owned(), nodes });
    }
    Ok(view.node_keys.keys().filter(|node| !is_running(view, node)).cloned().collect())
}

/// A node that still needs the old key.
pub fn not_finished(view: &View) -> Option<String> {
    let master = &view.keyring.as_ref()?.master;
    let (node, keys) = running(view).find(|(_, keys)| keys.and_then(|keys| keys.ready_for.as_ref()) != Some(master))?;
    let why = keys.and_then(|keys| keys.error.as_ref()).map(|error| format!(": {error}")).unwrap_or_default();
    Some(format!(
        "node {node} has not finished the rotation{why}\n  keep the old key, and run `regrow secret rotate` again"
    ))
}

fn running(view: &View) -> impl Iterator<Item = (&Name, Option<&NodeKeys>)> {
    view.control_nodes()
        .map(|(node, _)| node)
        .filter(|node| is_running(view, node))
        .map(|node| (node, view.node_keys.get(node).map(|keys| &**keys)))
}

fn is_running(view: &View, node: &Name) -> bool {
    view.nodes.get(node).is_some_and(|it| it.hosts_store || !it.away && !view.is_unreachable(node))
}
