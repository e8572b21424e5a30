//! Gives the machines of `cluster restore` the names of the lost nodes.

use regrow_backup_planner::recovery::OldNode;
use regrow_model::Name;
use std::collections::BTreeMap;

/// A new machine.
pub(crate) struct Successor<'a> {
    /// The name that the user has given it, or that it has as a node already.
    pub(crate) fixed_name: Option<&'a Name>,
    pub(crate) host_name: &'a str,
}

/// The name of each machine. `None`: there are more machines than there were nodes.
///
/// A machine keeps its host's name if a node had that. The others get the remaining names: first those of the control nodes,
/// and among each kind first those with data.
pub(crate) fn names(machines: &[Successor<'_>], old: &BTreeMap<Name, OldNode>) -> Vec<Option<Name>> {
    let mut free = Vec::from_iter(old.keys());
    free.retain(|name| machines.iter().all(|machine| machine.fixed_name != Some(name)));
    free.sort_by_key(|name| (old[*name].is_worker, !old[*name].has_data));

    let mut names = Vec::from_iter(machines.iter().map(|machine| machine.fixed_name.cloned()));
    for (name, machine) in names.iter_mut().zip(machines).filter(|(name, _)| name.is_none()) {
        let label = machine.host_name.split('.').next().unwrap_or_default();
        let same = free.iter().position(|free| free.as_str().eq_ignore_ascii_case(label));
        *name = same.map(|index| free.remove(index).clone());
    }
    let mut remaining = free.into_iter().cloned();
    names.into_iter().map(|name| name.or_else(|| remaining.next())).collect()
}

/// Whether the machine that replaces this node is a worker again. `replaced`: the lost nodes that get a machine.
///
/// A worker cannot load a dump, because it gets a group's secrets and files only together with an instance.
pub(crate) fn stays_worker(node: &OldNode, replaced: &[&OldNode]) -> bool {
    let has_control_node = replaced.iter().any(|other| !other.is_worker);
    node.is_worker && !node.has_dumps && has_control_node
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each machine is `HOST` or `NAME=HOST`.
    fn check(machines: &str, expected: &str) {
        let node = |is_worker, has_data| OldNode { is_worker, has_data, ..OldNode::default() };
        let old = [("a-worker", node(true, true)), ("app", node(false, false)), ("db", node(false, true))];
        let old = BTreeMap::from(old.map(|(name, node)| (name.parse().expect("a name"), node)));
        let given = Vec::from_iter(machines.split(' ').map(|machine| match machine.split_once('=') {
            Some((name, host)) => (Name::new(name).ok(), host),
            None => (None, machine),
        }));
        let machines = given.iter().map(|(name, host_name)| Successor { fixed_name: name.as_ref(), host_name });
        let names = names(&Vec::from_iter(machines), &old);
        let shown = Vec::from_iter(names.iter().map(|name| name.as_ref().map_or("-", Name::as_str)));
        assert_eq!(shown.join(" "), expected);
    }

    #[test]
    fn machines_take_the_names_of_the_lost_nodes() {
        check("new", "db");
        check("one two three four", "db app a-worker -");
        check("one DB.example.com", "app db");
        check("db db", "db app");
        check("db db=one", "app db");
        check("other=one two", "other db");
    }

    #[test]
    fn a_worker_stays_one_unless_it_must_load_a_dump_or_found_the_cluster() {
        let control = OldNode::default();
        let worker = OldNode { is_worker: true, ..OldNode::default() };
        let with_dumps = OldNode { has_dumps: true, ..worker.clone() };
        assert!(stays_worker(&worker, &[&control, &worker]));
        assert!(!stays_worker(&control, &[&control, &worker]));
        assert!(!stays_worker(&with_dumps, &[&control, &with_dumps]));
        assert!(!stays_worker(&worker, &[&worker]));
    }
}
