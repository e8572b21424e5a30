//! Where instances go: nodes and ports.
//!
//! The instances of a group are spread evenly over the values of the tag in `placement.spread`, then over the nodes. Among
//! equals the node with the fewest instances of all groups comes first. Nodes without room for a group's `needs` are left
//! out. Those without room for its `limits`, and sick ones, come last.

use super::no_place::NoPlace;
use super::nodes::{self, NodeSummary};
use super::ports::TakenPorts;
use super::room::Bookings;
use crate::condition::Fitness;
use crate::lifecycle::target::Target;
use crate::roster::Member;
use crate::workload::Placement;
use crate::{image, network};
use regrow_model::desired::{Assignment, NodeGoal};
use regrow_model::spec::{self, Ports};
use regrow_model::{Digest, Name, Time, View};
use std::cell::{Cell, OnceCell};
use std::collections::{BTreeMap, BTreeSet};

/// Load, room and ports of each node: those of the view, and what this plan has added.
pub(super) struct Placements<'a> {
    view: &'a View,
    now: Time,
    room: Bookings<'a>,
    ports: TakenPorts<'a>,
    summary: &'a NodeSummary,
    /// How many instances each node has that can take more; counted for the first search.
    loads: OnceCell<BTreeMap<&'a Name, u32>>,
    has_drawn: bool,
    has_searched: Cell<bool>,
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

/// The instances of one group by part of the cluster and by node.
struct Spread<'a> {
    parts: Vec<Part<'a>>,
    /// The part of each node that the group may use, and its instances there.
    nodes: BTreeMap<&'a Name, (usize, u32)>,
}

/// A part of the cluster: the nodes with one value of the tag `placement.spread`, or all nodes.
struct Part<'a> {
    count: u32,
    /// Its nodes, by the instances of this group and then of all groups.
    nodes: BTreeSet<(u32, u32, &'a Name)>,
}

impl<'a> Placements<'a> {
    pub(super) fn of(view: &'a View, summary: &'a NodeSummary, now: Time) -> Placements<'a> {
        Placements {
            view,
            now,
            room: Bookings::of(view),
            ports: TakenPorts::of(view),
            summary,
            loads: OnceCell::new(),
            has_drawn: false,
            has_searched: Cell::new(false),
            spread: None,
        }
    }

    /// Begins the turn of another group.
    pub(super) fn begin(&mut self) {
        self.spread = None;
        self.has_searched.set(false);
    }

    /// Whether this plan has given away room or a port that is free in the view.
    pub(super) fn has_changed(&self) -> bool {
        self.has_drawn || self.ports.has_changed()
    }

    /// Whether this turn has looked for a node or a port.
    pub(super) fn has_searched(&self) -> bool {
        self.has_searched.get()
    }

    fn loads(&self) -> &BTreeMap<&'a Name, u32> {
        self.has_searched.set(true);
        let view = self.view;
        self.loads.get_or_init(|| view.nodes.keys().filter_map(|node| Some((node, nodes::load(view, node)?))).collect())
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
            Some(NodeGoal::Leave | NodeGoal::Stop) => {
                per_node && self.view.assignments.ids_on(node).any(|id| nodes::delays_leave(self.view, id))
            }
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
        (lacks_image, nodes::fitness(self.view, node, demand.name, demand.version, self.now))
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
            && self.loads().keys().any(|other| is_better(other) && self.can_take(demand, other))
    }

    /// Whether a node can take instances now.
    pub(super) fn is_reachable(&self, node: &Name) -> bool {
        nodes::load(self.view, node).is_some()
    }

    /// How many instances a node has.
    pub(super) fn load(&self, node: &Name) -> u32 {
        let load = self.loads.get().map_or_else(|| nodes::load(self.view, node), |loads| loads.get(node).copied());
        load.unwrap_or(u32::MAX)
    }

    /// Whether a node has a port of the range free.
    pub(super) fn has_port(&self, node: &Name, ports: Ports) -> bool {
        self.ports.has_free(address(self.view, node), ports)
    }

    /// See [`NodeSummary::lightest`].
    pub(super) fn lightest(&self) -> &'a [(u32, Name)] {
        &self.summary.lightest
    }

    /// A place for an instance on the best node, with the lowest free port.
    pub(super) fn draw(&mut self, demand: Demand<'_>, members: &[Member<'a>]) -> Result<Placement, NoPlace> {
        let mut spread = match self.spread.take() {
            Some(spread) => spread,
            None => self.spread(demand.group, members),
        };
        let found = self.search(demand, &spread);
        if let Ok((node, _)) = &found
            && let Some(load) = self.loads.get_mut().and_then(|loads| loads.get_mut(node))
        {
            self.has_drawn = true;
            spread.add(node, *load);
            *load += 1;
            self.room.add(node, demand.group);
        }
        self.spread = Some(spread);
        found.map(|(node, port)| self.take(node, port))
    }

    /// The best node for an instance among all but these. It reserves nothing.
    pub(super) fn best_except(
        &self,
        demand: Demand<'_>,
        members: &[Member<'a>],
        excluded: &BTreeSet<&Name>,
    ) -> Option<&'a Name> {
        let mut spread = self.spread(demand.group, members);
        for part in &mut spread.parts {
            part.nodes.retain(|(.., node)| !excluded.contains(node) && self.can_start(demand, node));
        }
        self.search(demand, &spread).ok().map(|(node, _)| node)
    }

    fn search(&self, demand: Demand<'_>, spread: &Spread<'a>) -> Result<(&'a Name, u16), NoPlace> {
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
                NoPlace::NoRoom { needs: group.reserved(), roomiest: node.clone(), free: self.room.free(node) }
            }
            (Some(_), Some(port)) => NoPlace::PortTaken(port),
            (Some(_), None) => NoPlace::NoFreePort(ports),
        })
    }

    fn free_port(&self, node: &Name, ports: Ports) -> Option<u16> {
        self.ports.lowest_free(address(self.view, node), ports)
    }

    fn why_no_node(&self, group: &spec::Group) -> NoPlace {
        let placement = &group.placement;
        let allows = |node: &&&Name| placement.allows(node, self.view.tags(node).unwrap_or(&BTreeMap::new()));
        let no_docker = self.loads().keys().filter(allows).map(|node| self.no_docker(group, node));
        let no_docker: Option<Vec<&str>> = no_docker.collect();
        let mut nodes = self.view.nodes.keys();
        if let Some(node) = nodes.find(|node| allows(&node) && network::holds_back(self.view, node)) {
            NoPlace::OutsideNetwork(node.clone())
        } else if self.loads().is_empty() {
            NoPlace::NoNode
        } else if let Some(why) = no_docker.as_ref().and_then(|why| why.first()) {
            NoPlace::NoDocker((*why).to_owned())
        } else if self.loads().keys().any(|node| allows(&node)) {
            NoPlace::AllDrained
        } else {
            NoPlace::NoMatch(placement.nodes.iter().map(ToString::to_string).collect())
        }
    }

    fn spread(&self, group: &spec::Group, members: &[Member<'a>]) -> Spread<'a> {
        let mut counts: BTreeMap<&Name, u32> = BTreeMap::new();
        for member in members.iter().filter(|member| !member.lost) {
            *counts.entry(&member.assignment.value.node).or_default() += 1;
        }
        // Trees are built much faster from whole lists.
        let mut parts: Vec<Vec<(u32, u32, &Name)>> = Vec::new();
        let mut known: BTreeMap<Option<&str>, usize> = BTreeMap::new();
        let mut nodes = Vec::new();
        for (node, load) in self.loads().iter().filter(|(node, _)| self.allows(group, node)) {
            let value = nodes::part(self.view, group, node);
            let index = *known.entry(value).or_insert_with(|| {
                parts.push(Vec::new());
                parts.len() - 1
            });
            let count = counts.get(node).copied().unwrap_or(0);
            parts[index].push((count, *load, node));
            nodes.push((*node, (index, count)));
        }
        let parts = parts
            .into_iter()
            .map(|nodes| Part { count: nodes.iter().map(|it| it.0).sum(), nodes: BTreeSet::from_iter(nodes) });
        Spread { parts: parts.collect(), nodes: BTreeMap::from_iter(nodes) }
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
    ) -> Option<Result<Placement, NoPlace>> {
        self.has_searched.set(true);
        let (node, _) = self.view.nodes.get_key_value(node)?;
        let in_range = (ports.first..=ports.last).contains(&port);
        if in_range && !refused {
            return Some(Ok(self.take(node, port)));
        }
        let address = address(self.view, node);
        let free = |port: &u16| self.ports.is_free(address, *port);
        let above = if in_range { port.saturating_add(1).max(ports.first) } else { ports.first };
        let found = (above..=ports.last).find(free).or_else(|| (ports.first..=ports.last).find(free));
        let found = found.ok_or_else(|| NoPlace::NoOtherPort { ports, node: node.clone() });
        Some(found.map(|port| self.take(node, port)))
    }

    /// A place for the slot of an instance that has ended. It may get that one's room, or its port on another node of the machine.
    pub(super) fn draw_instead(
        &mut self,
        ended: &'a Assignment,
        demand: Demand<'_>,
        members: &[Member<'a>],
    ) -> Result<Placement, NoPlace> {
        self.room.remove(&ended.node, demand.group);
        let is_private = ended.workload.connectivity().private_address.is_some();
        let machine = if is_private { address(self.view, &ended.node) } else { &ended.address };
        self.ports.release(machine, ended.port);
        let place = self.draw(demand, members);
        if place.is_err() {
            self.ports.take(machine, ended.port);
        }
        // Other slots get the room only when the move is recorded: it may fail, or be held back.
        if !place.as_ref().is_ok_and(|place| place.node == ended.node) {
            self.room.add(&ended.node, demand.group);
        }
        place
    }

    fn take(&mut self, node: &'a Name, port: u16) -> Placement {
        let address = address(self.view, node);
        self.ports.take(address, port);
        Placement { node: node.clone(), address: network::instance_address(self.view, node), port }
    }
}

/// The address of a node's machine, by which its ports are counted.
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
