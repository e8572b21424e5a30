//! The ports of the groups in the cluster's spec: closed to strangers, unless the spec says `public: true`.

use super::error::OrderError;
use regrow_model::desired::Assignment;
use regrow_model::spec::Group;
use regrow_model::{Name, View, format};
use regrow_plan::Resolved;
use regrow_scheduler::network;

/// Refuses to close a fixed port that is open, unless the spec says so. Visitors may depend on it.
pub(super) fn check(view: &View, resolved: &Resolved) -> Result<(), OrderError> {
    for (name, group) in &resolved.spec.groups {
        if let Some(port) = group.node_ports().fixed()
            && gets_closed(view, resolved, name, group)
            && is_open_by_default(view, name)
            && view.assignments_of(name).any(|(_, assignment)| may_have_visitors(assignment))
        {
            return Err(OrderError::OpenPort { group: name.clone(), port });
        }
    }
    Ok(())
}

/// Fills in the `public` of a group.
pub(super) fn of_group(view: &View, resolved: &Resolved, name: &Name, group: &mut Group) {
    if gets_closed(view, resolved, name, group) {
        group.public = Some(false);
    }
}

/// An agent of the previous release cannot read the key.
fn gets_closed(view: &View, resolved: &Resolved, name: &Name, group: &Group) -> bool {
    let stays_open = resolved.shows_no_plan && is_open_by_default(view, name);
    group.public.is_none() && group.host_address.is_none() && !stays_open && !format::has_old_agent(view)
}

/// A stored group without the key is open.
fn is_open_by_default(view: &View, group: &Name) -> bool {
    view.groups.get(group).is_some_and(|old| old.spec.public.is_none())
}

/// The private network has closed the ports of containers already.
fn may_have_visitors(assignment: &Assignment) -> bool {
    let workload = &assignment.workload;
    let is_private = workload.is_bridged() && workload.connectivity().private_address.is_some();
    !is_private && !network::is_on_loopback(assignment)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::apply::tests::resolved;
    use regrow_model::key::Record;
    use regrow_model::observed::Node;
    use regrow_scheduler::world::{World, name};
    use serde_json::{Value, json};

    /// The group `door` runs on a node at `address`.
    fn running(address: &str, keys: Value) -> World {
        let mut world = World::new();
        let node = Node { address: address.to_owned(), since: world.now, ..Node::default() };
        world.put(Record::Node(name("n1"), Box::new(node)));
        world.group("door", keys);
        world.settle();
        world
    }

    fn spec(keys: &str) -> Resolved {
        resolved(&format!("{{cluster: shop, groups: {{door: {{{keys} command: [a]}}}}}}"))
    }

    #[test]
    fn a_fixed_port_that_is_open_is_closed_only_by_name() {
        let open = json!({"service": null, "size": 1, "port": 80});
        let world = running("192.0.2.1", open.clone());
        assert_eq!(check(&world.view, &spec("port: 80,")), Err(OrderError::OpenPort { group: name("door"), port: 80 }));
        for keys in ["port: 80, public: true,", "port: 80, public: false,", ""] {
            assert_eq!(check(&world.view, &spec(keys)), Ok(()), "{keys}");
        }
        assert_eq!(check(&running("127.0.0.1", open).view, &spec("port: 80,")), Ok(()));
        let public = running("192.0.2.1", json!({"service": null, "size": 1, "port": 80, "public": true}));
        assert_eq!(check(&public.view, &spec("port: 80,")), Ok(()));
    }

    #[test]
    fn only_a_plan_closes_the_port_of_a_running_group() {
        let open = running("192.0.2.1", json!({"service": null, "size": 1})).view;
        for (view, keys, shows_no_plan, expected) in [
            (&View::default(), "", true, Some(false)),
            (&open, "", false, Some(false)),
            (&open, "", true, None),
            (&open, "public: true,", false, Some(true)),
        ] {
            let resolved = Resolved { shows_no_plan, ..spec(keys) };
            let mut group = resolved.spec.groups[&name("door")].clone();
            of_group(view, &resolved, &name("door"), &mut group);
            assert_eq!(group.public, expected, "{keys} {shows_no_plan}");
        }
    }
}
