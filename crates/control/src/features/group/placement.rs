//! Where instances go: nodes and ports.
//!
//! The instances of a group are spread evenly over the values of the tag in `placement.spread`, then over the nodes. Among
//! equals the node with the fewest instances of all groups comes first. Nodes without room for a group's `needs` are left
//! out. Those without room for its `limits`, and sick ones, come last.

use super::room::Bookings;
use super::target::Target;
use crate::features::condition::{self, Fitness};
use crate::features::{Member, image};
use regrow_model::desired::{Assignment, Goal, NodeGoal};
use regrow_model::observed::Phase;
use regrow_model::spec::{self, Ports};
use regrow_model::{Digest, Name, Time, View};
use std::collections::{BTreeMap, BTreeSet};

/// Nodes that are looked at when instances move to where there are fewer.
const LIGHTEST: usize = 32;

/// Load and taken ports of each node.
pub(super) struct Placements<'a> {
    view: &'a View,
    now: Time,
    room: Bookings<'a>,
    /// How many instances each node has that can take more.
    load: BTreeMap<&'a Name, u32>,
    /// Those with the fewest instances.
    lightest: Vec<&'a Name>,
    /// Nodes that are to leave and still have instances of groups without `per_node`.
    occupied: BTreeSet<&'a Name>,
    /// Taken ports of each address: agents that share a machine share its ports.
    taken: BTreeMap<&'a str, BTreeSet<u16>>,
    /// Where the search for a free port of a range goes on: below it everything is taken. Without it, a group of
    /// ten thousand would look at fifty million ports.
    searched: BTreeMap<(&'a str, u16), u16>,
    /// Of the group whose turn it is; made when its first instance needs a node.
    spread: Option<Spread<'a>>,
}

/// The instance that needs a place.
#[derive(Clone, Copy)]
pub(super) struct Demand<'d> {
    pub(super) name: &'d Name,
    /// The newest spec of its group, which has the rules of placement.
    pub(super) group: &'d spec::Group,
    pub(super) version: Digest,
    pub(super) image: Option<&'d str>,
    pub(super) ports: Ports,
}

impl<'d> Demand<'d> {
    pub(super) fn of(name: &'d Name, group: &'d spec::Group, target: &'d Target<'_>) -> Demand<'d> {
        let (image, ports) = (target.group.image(), target.group.spec.node_ports());
        Demand { name, group, version: target.version, image, ports }
    }
}

/// A place for one instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Placement {
    pub(super) node: Name,
    pub(super) address: String,
    pub(super) port: u16,
}

/// The instances of one group by part of the cluster and by node.
struct Spread<'a> {
    parts: Vec<Part<'a>>,
    /// The part of each node that the group may use, and its instances there.
    nodes: BTreeMap<&'a Name, (usize, u32)>,
}

/// A part of the cluster: the nodes with one value of the tag `placement.spread`, or all nodes.
#[derive(Default)]
struct Part<'a> {
    count: u32,
    /// Its nodes, by the instances of this group and then of all groups.
    nodes: BTreeSet<(u32, u32, &'a Name)>,
}

impl<'a> Placements<'a> {
    pub(super) fn of(view: &'a View, now: Time) -> Placements<'a> {
        // No instance goes to a node that gossip reports as failed, or whose agent has stopped.
        let fit = view.nodes.iter().filter(|(name, node)| !view.is_unreachable(name) && !node.away);
        let mut load: BTreeMap<&Name, u32> = fit.map(|(node, _)| (node, 0)).collect();
        let mut ports: BTreeMap<&str, Vec<u16>> = BTreeMap::new();
        let mut occupied = BTreeSet::new();
        for (id, assignment) in view.active_assignments() {
            let node = &assignment.value.node;
            if let Some(load) = load.get_mut(node) {
                *load += 1;
            }
            ports.entry(&assignment.value.address).or_default().push(assignment.port);
            let stays = || view.groups.get(&id.group).is_some_and(|group| group.spec.placement.per_node.is_some());
            let is_there = || {
                let runs = view.instances.get(id).is_some_and(|seen| seen.phase != Phase::Exited);
                runs || assignment.goal == Goal::Run
            };
            let is_leaving = view.node_goals.get(node).is_some_and(|wanted| wanted.goal != NodeGoal::Drain);
            if is_leaving && !stays() && is_there() {
                occupied.insert(node);
            }
        }
        let taken = ports.into_iter().map(|(address, ports)| (address, ports.into_iter().collect())).collect();
        let mut lightest: Vec<&Name> = load.keys().copied().collect();
        lightest.sort_by_key(|node| load.get(node));
        lightest.truncate(LIGHTEST);
        Placements {
            view,
            now,
            room: Bookings::of(view),
            load,
            lightest,
            occupied,
            taken,
            searched: BTreeMap::new(),
            spread: None,
        }
    }

    /// Begins the turn of another group.
    pub(super) fn begin(&mut self) {
        self.spread = None;
    }

    /// Whether the spec and the state of a node allow a group there.
    pub(super) fn allows(&self, group: &spec::Group, node: &Name) -> bool {
        if self.no_docker(group, node).is_some() {
            return false;
        }
        if self.view.node_goals.is_empty() && group.placement.nodes.is_empty() {
            return true;
        }
        let per_node = group.placement.per_node.is_some();
        let is_open = match self.view.node_goals.get(node).map(|wanted| wanted.goal) {
            None => true,
            Some(NodeGoal::Drain) => per_node,
            // What others on the node need, such as a proxy, goes last.
            Some(NodeGoal::Leave | NodeGoal::Stop) => per_node && self.occupied.contains(node),
        };
        let tags = self.view.tags(node);
        is_open && group.placement.allows(node, tags.unwrap_or(&BTreeMap::new()))
    }

    fn no_docker(&self, group: &spec::Group, node: &Name) -> Option<&'a str> {
        group.image.as_ref().and_then(|_| image::no_docker(self.view, node))
    }

    /// How likely a node is to start an instance now; smaller is better.
    fn rank(&self, demand: Demand<'_>, node: &Name) -> (bool, Fitness) {
        let lacks_image = image::cannot_start(self.view, node, demand.image).is_some();
        (lacks_image, condition::fitness(self.view, node, demand.name, demand.version, self.now))
    }

    fn can_start(&self, demand: Demand<'_>, node: &Name) -> bool {
        self.rank(demand, node) == (false, Fitness::Fit)
    }

    fn can_take(&self, demand: Demand<'_>, node: &Name) -> bool {
        self.allows(demand.group, node) && self.has_port(node, demand.ports) && self.room.has_room(node, demand.group)
    }

    /// Whether it is worth moving a healthy instance to a node.
    pub(super) fn is_inviting(&self, demand: Demand<'_>, node: &Name) -> bool {
        self.can_take(demand, node) && self.can_start(demand, node) && self.room.has_ample_room(node, demand.group)
    }

    /// Whether a node cannot start an instance now, and another one can.
    pub(super) fn avoids(&self, demand: Demand<'_>, node: &Name) -> bool {
        !self.can_start(demand, node) && self.any_other(demand, |other| self.can_start(demand, other))
    }

    /// Whether the next incarnation of a slot should leave its node. It stays unless another one has room. If all nodes have failed, they are tried in turn.
    pub(super) fn should_leave(&self, demand: Demand<'_>, node: &Name) -> bool {
        let own = self.rank(demand, node);
        self.room.is_overbooked(node, demand.group) && self.any_other(demand, |_| true)
            || !self.can_start(demand, node) && self.any_other(demand, |other| self.rank(demand, other) < own)
    }

    fn any_other(&self, demand: Demand<'_>, is_better: impl Fn(&Name) -> bool) -> bool {
        demand.group.placement.per_node.is_none()
            && self.load.keys().any(|other| is_better(other) && self.can_take(demand, other))
    }

    /// Whether a node can take instances now.
    pub(super) fn is_reachable(&self, node: &Name) -> bool {
        self.load.contains_key(node)
    }

    /// How many instances a node has.
    pub(super) fn load(&self, node: &Name) -> u32 {
        self.load.get(node).copied().unwrap_or(u32::MAX)
    }

    /// Whether a node has a port of the range free.
    pub(super) fn has_port(&self, node: &Name, ports: Ports) -> bool {
        let taken = self.taken.get(address(self.view, node));
        let taken = taken.map_or(0, |taken| taken.range(ports.first..=ports.last).count());
        taken <= usize::from(ports.last - ports.first)
    }

    /// Nodes with few instances that can take more, the emptiest first.
    pub(super) fn lightest(&self) -> &[&'a Name] {
        &self.lightest
    }

    /// A place for an instance on the best node, with the lowest free port.
    pub(super) fn draw(&mut self, demand: Demand<'_>, members: &[Member<'a>]) -> Result<Placement, String> {
        let mut spread = match self.spread.take() {
            Some(spread) => spread,
            None => self.spread(demand.group, members),
        };
        let found = self.search(demand, &spread);
        if let Ok((node, _)) = &found {
            let load = self.load.entry(node).or_default();
            spread.add(node, *load);
            *load += 1;
            self.room.add(node, demand.group);
        }
        self.spread = Some(spread);
        found.map(|(node, port)| self.take(node, port))
    }

    fn search(&mut self, demand: Demand<'_>, spread: &Spread<'a>) -> Result<(&'a Name, u16), String> {
        let Demand { group, ports, .. } = demand;
        let mut parts: Vec<&Part<'_>> = spread.parts.iter().collect();
        parts.sort_by_key(|part| (part.count, part.nodes.first().map(|(count, load, _)| (*count, *load))));
        let most = group.placement.per_node.unwrap_or(u32::MAX);
        let open =
            parts.iter().flat_map(|part| &part.nodes).filter(|(count, ..)| *count < most).map(|(.., node)| *node);
        let mut second_choices = Vec::new();
        for node in open.clone() {
            if !self.room.has_room(node, group) {
                continue;
            }
            if !self.can_start(demand, node) || !self.room.has_ample_room(node, group) {
                second_choices.push(node);
            } else if let Some(port) = self.free_port(node, ports) {
                return Ok((node, port));
            }
        }
        second_choices.sort_by_key(|node| self.rank(demand, node));
        if let Some(found) = second_choices.into_iter().find_map(|node| Some((node, self.free_port(node, ports)?))) {
            return Ok(found);
        }
        let roomiest = open.clone().max_by_key(|node| self.room.free(node).memory_mib);
        Err(match (roomiest, ports.fixed()) {
            (None, _) => self.why_no_node(group),
            (Some(node), _) if !open.clone().any(|node| self.room.has_room(node, group)) => {
                let (needs, free) = (group.reserved(), self.room.free(node));
                format!("no node has room for its `needs` of {needs}: {node} has {free} left")
            }
            (Some(_), Some(port)) => format!("port {port} is taken on every node"),
            (Some(_), None) => format!("no port of {ports} is free on any node"),
        })
    }

    fn free_port(&mut self, node: &Name, ports: Ports) -> Option<u16> {
        let address = address(self.view, node);
        let taken = self.taken.entry(address).or_default();
        let from = *self.searched.get(&(address, ports.first)).unwrap_or(&ports.first);
        let port = (from..=ports.last).find(|port| !taken.contains(port))?;
        self.searched.insert((address, ports.first), port);
        Some(port)
    }

    fn why_no_node(&self, group: &spec::Group) -> String {
        let placement = &group.placement;
        let allows = |node: &&&Name| placement.allows(node, self.view.tags(node).unwrap_or(&BTreeMap::new()));
        let no_docker = self.load.keys().filter(allows).map(|node| self.no_docker(group, node));
        let no_docker: Option<Vec<&str>> = no_docker.collect();
        if self.load.is_empty() {
            "there is no node".to_owned()
        } else if let Some(why) = no_docker.as_ref().and_then(|why| why.first()) {
            format!("no node can run containers: {why}")
        } else if self.load.keys().any(|node| allows(&node)) {
            "every node that it may use is drained".to_owned()
        } else {
            let selectors: Vec<String> = placement.nodes.iter().map(ToString::to_string).collect();
            format!("no node matches its `placement.nodes`: {}", selectors.join(", "))
        }
    }

    fn spread(&self, group: &spec::Group, members: &[Member<'a>]) -> Spread<'a> {
        let mut counts: BTreeMap<&Name, u32> = BTreeMap::new();
        for member in members.iter().filter(|member| !member.lost) {
            *counts.entry(&member.assignment.value.node).or_default() += 1;
        }
        let mut parts: Vec<Part<'_>> = Vec::new();
        let mut known: BTreeMap<Option<&str>, usize> = BTreeMap::new();
        let mut nodes = BTreeMap::new();
        let none = BTreeMap::new();
        for (node, load) in self.load.iter().filter(|(node, _)| self.allows(group, node)) {
            let value = group.placement.part(self.view.tags(node).unwrap_or(&none));
            let index = *known.entry(value).or_insert_with(|| {
                parts.push(Part::default());
                parts.len() - 1
            });
            let count = counts.get(node).copied().unwrap_or(0);
            parts[index].count += count;
            parts[index].nodes.insert((count, *load, node));
            nodes.insert(*node, (index, count));
        }
        Spread { parts, nodes }
    }

    /// The place that a slot has, for its next life. `refused`: its port turned out to be taken by somebody else, so
    /// that the next free one above it is drawn, from the first again at the end of the range.
    ///
    /// `None`: its node is not there. The slot keeps its port while the range has it.
    pub(super) fn again(
        &mut self,
        node: &Name,
        port: u16,
        ports: Ports,
        refused: bool,
    ) -> Option<Result<Placement, String>> {
        let (node, _) = self.view.nodes.get_key_value(node)?;
        let in_range = (ports.first..=ports.last).contains(&port);
        if in_range && !refused {
            return Some(Ok(self.take(node, port)));
        }
        let taken = self.taken.entry(address(self.view, node)).or_default();
        let free = |port: &u16| !taken.contains(port);
        let above = if in_range { port.saturating_add(1).max(ports.first) } else { ports.first };
        let found = (above..=ports.last).find(free).or_else(|| (ports.first..=ports.last).find(free));
        let found = found.ok_or_else(|| format!("no other port of {ports} is free on {node}"));
        Some(found.map(|port| self.take(node, port)))
    }

    /// A place for the slot of an instance that has ended. It may get that one's room, or its port on another node of the machine.
    pub(super) fn draw_instead(
        &mut self,
        ended: &'a Assignment,
        demand: Demand<'_>,
        members: &[Member<'a>],
    ) -> Result<Placement, String> {
        self.room.remove(&ended.node, demand.group);
        if let Some(taken) = self.taken.get_mut(ended.address.as_str()) {
            taken.remove(&ended.port);
        }
        let place = self.draw(demand, members);
        // Other slots get the room only when the move is recorded: it may fail, or be held back.
        if !place.as_ref().is_ok_and(|place| place.node == ended.node) {
            self.room.add(&ended.node, demand.group);
        }
        place
    }

    fn take(&mut self, node: &'a Name, port: u16) -> Placement {
        let address = address(self.view, node);
        self.taken.entry(address).or_default().insert(port);
        Placement { node: node.clone(), address: address.to_owned(), port }
    }
}

/// The address that the instances of a node serve on.
fn address<'a>(view: &'a View, node: &Name) -> &'a str {
    view.nodes.get(node).map_or("", |node| &node.value.address)
}

impl<'a> Spread<'a> {
    /// Counts one more instance on a node. `load`: the instances of all groups there before.
    fn add(&mut self, node: &'a Name, load: u32) {
        let Some((index, count)) = self.nodes.get_mut(node) else { return };
        let part = &mut self.parts[*index];
        part.nodes.remove(&(*count, load, node));
        *count += 1;
        part.count += 1;
        part.nodes.insert((*count, load + 1, node));
    }
}
