//! Every assigned instance with all that is known of it, put together in one pass.
//!
//! The view keeps assignments, instances and endpoints in maps of their own. Looking each up for each instance would
//! cost most of a planner's time at 10,000 instances; all three are in the order of ids, so one merge does it.

use regrow_model::observed::{EndpointState, Phase, Role};
use regrow_model::{Entry, InstanceId, Name, Time, View, desired, observed};
use std::collections::{BTreeMap, BTreeSet};

/// An estimate: looking up the records of an instance costs as much as so many steps of the merge.
const LOOKUP_COST: usize = 8;

/// An assigned instance with what is known of it.
#[derive(Clone, Copy, Debug)]
pub struct Member<'a> {
    /// The slot.
    pub id: &'a InstanceId,
    /// What is wanted of it.
    pub assignment: &'a Entry<desired::Assignment>,
    /// What was last seen of it, of whichever life.
    pub instance: Option<&'a Entry<observed::Instance>>,
    /// Its endpoint and the service that it is in; of the assigned life only.
    pub endpoint: Option<(&'a Name, &'a Entry<observed::Endpoint>)>,
    /// Its version has a service: without an endpoint it is not healthy.
    pub serves: bool,
    /// What was last seen of it was seen on a node that is dead by two sources.
    pub lost: bool,
    /// Gossip's verdict on the node that it is assigned to is that it is gone.
    pub unreachable: bool,
}

impl<'a> Member<'a> {
    /// What is known of the assigned life.
    pub fn life(&self) -> Option<&'a Entry<observed::Instance>> {
        self.instance.filter(|instance| instance.incarnation == self.assignment.incarnation)
    }

    /// There is, or may be, a process of some life.
    pub(crate) fn is_live(&self) -> bool {
        !self.lost && self.instance.is_some_and(|instance| instance.phase != Phase::Exited)
    }

    /// The assigned life has ended.
    pub(crate) fn is_dead(&self) -> bool {
        self.life().is_some_and(|life| self.lost || life.phase == Phase::Exited)
    }

    /// Since when it serves: its endpoint is in the pool, or it runs, has booted, and its version has no service.
    pub fn healthy_since(&self) -> Option<Time> {
        let life = self.life().filter(|life| life.phase == Phase::Running && !self.lost)?;
        match self.endpoint {
            Some((_, endpoint)) => (endpoint.state == EndpointState::Passing).then_some(endpoint.since),
            None => (!self.serves && !life.is_booting()).then_some(life.since),
        }
    }

    /// It serves.
    pub fn is_healthy(&self) -> bool {
        self.healthy_since().is_some()
    }

    /// It serves and is meant to go on: what a floor counts.
    pub fn is_available(&self) -> bool {
        self.assignment.goal == desired::Goal::Run && self.is_healthy()
    }

    /// Whether it is a healthy primary.
    pub fn is_primary(&self) -> bool {
        self.endpoint.is_some_and(|(_, endpoint)| endpoint.role == Some(Role::Primary)) && self.is_healthy()
    }

    /// Whether it waits for a replica to take over.
    pub(crate) fn is_switching_over(&self) -> bool {
        self.assignment.goal == desired::Goal::Drain && self.assignment.successor.is_some() && self.is_live()
    }

    /// When its process was seen to run.
    pub(crate) fn running_since(&self) -> Option<Time> {
        self.life().filter(|life| life.phase == Phase::Running).map(|life| life.since)
    }
}

/// An endpoint with its place: instance, service, record.
pub(crate) type Placed<'a> = (&'a InstanceId, &'a Name, &'a Entry<observed::Endpoint>);

/// All members, and what is left of instances that nobody wants any more.
#[derive(Debug, Default)]
pub struct Roster<'a> {
    groups: BTreeMap<&'a Name, Vec<Member<'a>>>,
    /// Slots of `per_node` groups that wait for their lost node. They are members of no group.
    pub parked: Vec<Member<'a>>,
    /// Instances without an assignment.
    pub(crate) orphans: Vec<(&'a InstanceId, &'a Entry<observed::Instance>)>,
    /// Endpoints of instances without an assignment.
    pub(crate) leftovers: Vec<Placed<'a>>,
    /// Endpoints of all services in the order of ids.
    endpoints: Vec<Placed<'a>>,
}

impl<'a> Roster<'a> {
    /// Puts it together: one pass over each map.
    pub fn of(view: &'a View) -> Roster<'a> {
        let mut endpoints: Vec<Placed<'a>> = view
            .endpoints
            .iter()
            .flat_map(|(service, all)| all.iter().map(move |(id, endpoint)| (id, service, endpoint)))
            .collect();
        endpoints.sort_by(|left, right| left.0.cmp(right.0));
        Roster::merged(view, view.assignments.iter(), view.instances.iter(), endpoints)
    }

    /// One that has at least the instances of a node. Its cost follows their number, not the size of the cluster.
    pub(crate) fn around(view: &'a View, node: &Name) -> Roster<'a> {
        match view.assignments.ids_on(node).len() * LOOKUP_COST >= view.assignments.len() {
            true => Roster::of(view),
            false => Roster::of_node(view, node),
        }
    }

    /// Only the instances that are assigned to a node, or were last seen there.
    pub(crate) fn of_node(view: &'a View, node: &Name) -> Roster<'a> {
        let ids: BTreeSet<&InstanceId> = view.assignments.ids_on(node).chain(view.instances.ids_on(node)).collect();
        Roster::of_instances(view, ids.iter().copied())
    }

    /// Only these instances, which must be in order.
    pub(crate) fn of_instances(view: &'a View, ids: impl Iterator<Item = &'a InstanceId> + Clone) -> Roster<'a> {
        let endpoints = ids.clone().flat_map(|id| view.endpoints.of(id).map(move |(service, it)| (id, service, it)));
        let assignments = ids.clone().filter_map(|id| view.assignments.get_key_value(id));
        let instances = ids.filter_map(|id| view.instances.get_key_value(id));
        Roster::merged(view, assignments, instances, endpoints.collect())
    }

    /// Only the instances of a group.
    pub fn of_group(view: &'a View, group: &Name) -> Roster<'a> {
        let mut endpoints: Vec<Placed<'a>> = view.endpoints.of_group(group).collect();
        endpoints.sort_by_key(|(id, ..)| id.slot);
        Roster::merged(view, view.assignments.of_group(group), view.instances.of_group(group), endpoints)
    }

    /// All three are in the order of ids.
    fn merged(
        view: &'a View,
        assignments: impl Iterator<Item = (&'a InstanceId, &'a Entry<desired::Assignment>)>,
        instances: impl Iterator<Item = (&'a InstanceId, &'a Entry<observed::Instance>)>,
        endpoints: Vec<Placed<'a>>,
    ) -> Roster<'a> {
        let mut roster = Roster { endpoints, ..Roster::default() };
        let mut instances = instances.peekable();
        let mut next = 0;
        let mut group: Option<(&Name, Served, Vec<Member<'a>>)> = None;
        for (id, assignment) in assignments {
            while let Some(orphan) = instances.next_if(|(other, _)| *other < id) {
                roster.orphans.push(orphan);
            }
            let instance = instances.next_if(|(other, _)| *other == id).map(|(_, instance)| instance);
            while let Some(left) = roster.endpoints.get(next).filter(|(other, ..)| *other < id) {
                roster.leftovers.push(*left);
                next += 1;
            }
            let mut endpoint = None;
            while let Some((_, service, found)) = roster.endpoints.get(next).filter(|(other, ..)| *other == id) {
                if found.incarnation == assignment.incarnation {
                    endpoint = Some((*service, *found));
                }
                next += 1;
            }
            if group.as_ref().is_none_or(|(name, ..)| **name != id.group) {
                roster.groups.extend(group.map(|(name, _, members)| (name, members)));
                group = Some((&id.group, Served::of(view, &id.group), Vec::new()));
            }
            if let Some((_, served, members)) = &mut group {
                let serves = served.by(assignment);
                let lost = instance.is_some_and(|seen| view.is_lost(&seen.node));
                let unreachable = view.is_unreachable(&assignment.node);
                let member = Member { id, assignment, instance, endpoint, serves, lost, unreachable };
                match lost && view.is_parked(id, assignment) {
                    true => roster.parked.push(member),
                    false => members.push(member),
                }
            }
        }
        roster.groups.extend(group.map(|(name, _, members)| (name, members)));
        roster.orphans.extend(instances);
        roster.leftovers.extend_from_slice(&roster.endpoints[next..]);
        roster
    }

    /// The members of a group in the order of their slots.
    pub fn members(&self, group: &Name) -> &[Member<'a>] {
        self.groups.get(group).map_or(&[], Vec::as_slice)
    }

    /// Every group that has members, wanted or not.
    pub(crate) fn groups(&self) -> impl Iterator<Item = (&'a Name, &[Member<'a>])> {
        self.groups.iter().map(|(name, members)| (*name, members.as_slice()))
    }

    /// Every endpoint of an instance, of whichever service and life.
    pub fn endpoints_of(&self, id: &InstanceId) -> impl Iterator<Item = &Placed<'a>> {
        let first = self.endpoints.partition_point(|(other, ..)| *other < id);
        self.endpoints[first..].iter().take_while(move |(other, ..)| *other == id)
    }
}

/// Which versions of a group have a service: a change may add or take away the service, and instances of the version
/// before are judged by theirs.
struct Served {
    newest: bool,
    good: Option<(regrow_model::Digest, bool)>,
}

impl Served {
    fn of(view: &View, group: &Name) -> Served {
        let good = view.group_status.get(group).and_then(|status| status.good.as_ref());
        let good = good.map(|good| (good.version, good.group.spec.service.is_some()));
        let newest = view.groups.get(group).map(|group| group.spec.service.is_some());
        Served { newest: newest.or(good.map(|(_, serves)| serves)).unwrap_or(false), good }
    }

    fn by(&self, assignment: &desired::Assignment) -> bool {
        match self.good {
            Some((version, serves)) if version == assignment.version => serves,
            _ => self.newest,
        }
    }
}

#[cfg(test)]
mod tests {
    //! Shows whose records count for an instance.

    use super::Roster;
    use crate::world::{Fate, World, id, name};
    use regrow_model::desired::Assignment;
    use regrow_model::key::{Key, Record};
    use regrow_model::observed::Instance;
    use serde_json::json;

    fn healthy(world: &World) -> Vec<bool> {
        Roster::of(&world.view).members(&name("web")).iter().map(|member| member.is_healthy()).collect()
    }

    #[test]
    fn the_endpoint_of_another_life_is_none_of_this() {
        let mut world = World::web(json!({"size": 1}));
        world.settle();
        assert_eq!(healthy(&world), [true]);
        let mut instance = Instance::clone(&world.view.instances[&id("web-0")]);
        let mut assignment = Assignment::clone(&world.view.assignments[&id("web-0")]);
        (instance.incarnation, assignment.incarnation) = (2, 2);
        world.put(Record::Instance(id("web-0"), Box::new(instance)));
        world.put(Record::Assignment(id("web-0"), Box::new(assignment)));
        assert_eq!(healthy(&world), [false]);
    }

    #[test]
    fn a_version_is_judged_by_the_service_that_it_had() {
        let mut world = World::web(json!({"service": null, "size": 2}));
        world.pass(std::time::Duration::from_secs(1));
        world.group("web", json!({"size": 2}));
        assert_eq!(healthy(&world), [true, true]);
        while healthy(&world) == [true, true] {
            world.round(|_| Fate::Done);
        }
        world.settle();
        assert_eq!((healthy(&world), world.view.endpoints[&name("web")].len()), (vec![true, true], 2));
    }

    #[test]
    fn what_nobody_wants_is_an_orphan_or_left_over() {
        let mut world = World::web(json!({"size": 3}));
        world.settle();
        world.view.delete(&Key::Assignment(id("web-0")));
        world.view.delete(&Key::Assignment(id("web-2")));
        let roster = Roster::of(&world.view);
        let ids = |found: Vec<String>| found.join(" ");
        assert_eq!(ids(roster.orphans.iter().map(|(id, _)| id.to_string()).collect()), "web-0 web-2");
        assert_eq!(ids(roster.leftovers.iter().map(|(id, ..)| id.to_string()).collect()), "web-0 web-2");
        assert_eq!(roster.members(&name("web")).len(), 1);
    }
}
