//! Which registered checks a node runs, and when their results change a status.

use super::node::has_agent;
use regrow_model::registry::{Definition, Health, Id};
use regrow_model::view::TableVersion;
use regrow_model::{Digest, Name, View};
use std::collections::BTreeMap;

/// Names one check.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CheckRef {
    /// The node that it is registered on.
    pub node: Id,
    /// Its endpoint; `None` for a check of the whole node.
    pub endpoint: Option<Id>,
    /// Its id.
    pub id: Id,
}

/// While these stay the same, so do the [`targets`].
pub fn target_inputs(View { versions, .. }: &View) -> [TableVersion; 4] {
    [versions.nodes, versions.members, versions.registered_nodes, versions.registrations]
}

/// The checks that `own` runs: those on itself, and those on its share of the external nodes.
pub fn targets(view: &View, own: &Name) -> BTreeMap<CheckRef, Definition> {
    let is_working = |name: &&Name| !view.nodes[*name].away && !view.is_unreachable(name);
    let agents: Vec<&Name> = view.control_nodes().map(|(name, _)| name).filter(is_working).collect();
    // Rendezvous hashing: when an agent fails, only its own share moves.
    let is_ours = |node: &Id| {
        let score = |agent: &Name| Digest::of([node.as_str().as_bytes(), agent.as_str().as_bytes()]).number();
        let own_score = score(own);
        !view.is_worker(own) && agents.iter().all(|agent| score(agent) <= own_score)
    };
    let external = view.registered_nodes.iter().filter(|(_, node)| node.external.is_some()).map(|(name, _)| name);
    let mut targets = BTreeMap::new();
    for node in external.filter(|node| is_ours(node) && !has_agent(view, node)).chain([&Id::from(own)]) {
        let of_node = view.registered_nodes.get(node).map(|record| (None, &record.checks));
        for (endpoint, checks) in view.registrations.on(node).map(|(id, it)| (Some(id), &it.checks)).chain(of_node) {
            targets.extend(checks.iter().filter_map(|(id, check)| {
                let name = CheckRef { node: node.clone(), endpoint: endpoint.cloned(), id: id.clone() };
                Some((name, *check.definition.clone()?))
            }));
        }
    }
    targets
}

/// Successes or failures of one check in a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Streak {
    /// The last result.
    pub result: Health,
    /// How many there are, with it.
    pub length: u32,
}

impl Streak {
    /// The streak with one more result. A warning is a success.
    pub fn after(before: Option<Streak>, result: Health) -> Streak {
        let same = before.filter(|before| (before.result == Health::Critical) == (result == Health::Critical));
        Streak { result, length: same.map_or(1, |before| before.length.saturating_add(1)) }
    }

    /// The status that it gives a check. A failure never improves a status.
    pub fn status(self, definition: &Definition, before: Health) -> Health {
        match self.result {
            Health::Passing | Health::Warning if self.length >= definition.rise => self.result,
            Health::Critical if self.length >= definition.fall => Health::Critical,
            Health::Critical if self.length >= definition.warn => before.max(Health::Warning),
            Health::Passing | Health::Warning | Health::Critical => before,
        }
    }
}
