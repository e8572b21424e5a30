//! The number of the store's format. Only [`crate::migration`] knows the earlier ones.
//!
//! While agents of two releases run, the store keeps the earlier format. Instances run and are healed, but no app is changed.

use crate::{Name, Standing, View};
use std::collections::BTreeSet;

/// The format that this release reads and writes.
pub const CURRENT: u32 = 16;

/// The oldest release whose agents can share a cluster with those of this one.
pub const PREVIOUS_RELEASE: &str = "0.3.0";

const OWN_RELEASE: &str = env!("CARGO_PKG_VERSION");

/// Why no app can be changed for now.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnfinishedUpgrade {
    /// These nodes have another release, or are down.
    #[error(
        "apps and groups cannot be changed until all nodes run Regrow {OWN_RELEASE}; the upgrade waits for {}\n  \
         run `regrow node upgrade`, or `regrow node remove` for a node that is gone",
        Vec::from_iter(.0.iter().map(Name::as_str)).join(", ")
    )]
    Nodes(BTreeSet<Name>),
    /// The leader migrates the store.
    #[error(
        "apps cannot be changed until the store is migrated\n  try again; if it stays so, `regrow doctor` says why"
    )]
    Migration,
}

/// Whether the store has the format of this release.
pub fn is_current(view: &View) -> bool {
    view.format.as_deref() == Some(&CURRENT)
}

/// Whether an agent of the previous release runs. It would misread the records of this one.
pub fn has_old_agent(view: &View) -> bool {
    view.nodes.values().any(|node| node.version == PREVIOUS_RELEASE)
}

/// Refuses a store that is not migrated yet, or to which an old agent has returned.
pub fn require_current(view: &View) -> Result<(), UnfinishedUpgrade> {
    if is_current(view) && !has_old_agent(view) {
        return Ok(());
    }
    let nodes = awaited_nodes(view);
    Err(if nodes.is_empty() { UnfinishedUpgrade::Migration } else { UnfinishedUpgrade::Nodes(nodes) })
}

/// The nodes that are not known to run this release. One that is down could return with the earlier one.
pub fn awaited_nodes(view: &View) -> BTreeSet<Name> {
    let agents = view.members.iter().filter(|(_, member)| member.agent && member.standing != Standing::Left);
    let all = agents.map(|(name, _)| name).chain(view.nodes.keys());
    let is_upgraded = |name: &Name| view.nodes.get(name).is_some_and(|node| node.version == OWN_RELEASE);
    all.filter(|name| !is_upgraded(name)).cloned().collect()
}

/// Whether a cluster with an agent of this release can be upgraded node by node.
pub fn can_roll_from(release: &str) -> bool {
    let numbers = |text: &str| Vec::from_iter(text.split('.').map_while(|part| part.parse::<u32>().ok()));
    numbers(release) >= numbers(PREVIOUS_RELEASE)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::Record;
    use crate::{Revision, observed};

    #[test]
    fn apps_wait_for_all_nodes_and_then_for_the_migration() {
        let mut view = View::default();
        let run = |view: &mut View, node: &str, version: &str| {
            let record = observed::Node { version: version.to_owned(), ..Default::default() };
            view.put(Record::Node(node.parse().expect("a name"), Box::new(record)), Revision(1));
        };
        run(&mut view, "n1", OWN_RELEASE);
        run(&mut view, "n2", PREVIOUS_RELEASE);
        assert_eq!(require_current(&view), Err(UnfinishedUpgrade::Nodes(["n2".parse().expect("a name")].into())));
        run(&mut view, "n2", OWN_RELEASE);
        assert_eq!(require_current(&view), Err(UnfinishedUpgrade::Migration));
        view.put(Record::Format(CURRENT), Revision(2));
        assert_eq!(require_current(&view), Ok(()));
        run(&mut view, "n2", PREVIOUS_RELEASE);
        assert!(matches!(require_current(&view), Err(UnfinishedUpgrade::Nodes(_))));
    }

    #[test]
    fn releases_are_compared_by_their_numbers() {
        assert_eq!(["0.2.0", "0.3.0", "0.10.0"].map(can_roll_from), [false, true, true]);
    }
}
