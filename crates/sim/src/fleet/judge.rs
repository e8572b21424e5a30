//! What must hold in a fleet, on the truth of the store and the machines.

use super::Fleet;
use super::host::Host;
use crate::spec_generator::{NEEDS_MIB, PER_NODE, SINGLETON};
use regrow_model::desired::Goal;
use regrow_model::key::{Change, Key, Record};
use regrow_model::observed::{EndpointState, Phase};
use regrow_model::{InstanceId, Standing};
use regrow_plan::Transaction;
use std::collections::BTreeMap;

const BACKENDS: &str = "web";

/// The rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// A key that lists a member is removed once for each time that it was put there by a join or a return.
    OneRemoval,
    /// A node is dead only when its lease has ended and gossip's verdict is recorded.
    TwoSources,
    /// No node is dead while more than the freeze's share of the nodes are recorded as failed and are not back in the
    /// leader's gossip.
    Freeze,
    /// A slot is filled elsewhere only when what was there is out of the catalog, and its node is dead.
    NoTwins,
    /// An instance with data starts only on the node where it started first.
    Data,
    /// No instance starts on empty or outdated data, unless the operator has confirmed that for this start.
    CurrentData,
    /// No process uses data while a move copies its last changes, or while it is replaced.
    StoppedForRestore,
    /// A healthy primary with a healthy replica is stopped only after the result of a switchover, or after its time.
    Switchover,
    /// An instance is rebuilt only while its node is gone and another is the primary, and on a node without the group's data.
    Rebuild,
    /// No spec drops data that is in use, unless the operator confirms it.
    NoSilentOrphans,
    /// The process of a `per_node` group is never stopped, however long its node was cut off, unless the network changes.
    Stays,
    /// The `needs` of the instances that are assigned to a node fit into its memory.
    Room,
    /// The instance of a group with `at_most_one` never runs on two machines, unless one of them is paused as a whole.
    AtMostOne,
    /// Before its route's time-out, a draining instance is not stopped while a proxy has a request on it, unless the proxy's node
    /// counts as failed.
    Drained,
    /// While a node is sick, no group stays below its size if a healthy node has room. Slots whose data is on the sick
    /// node wait for it.
    Size,
    /// In the end every slot that fits has one healthy process, where it is assigned, and nothing else runs; every member is alive
    /// and listed.
    Whole,
    /// No two nodes have the same private address, and an instance gets one only on the active node that has it.
    Private,
    /// In the end, all processes of an app have the code and the variables of one release that its users have asked for.
    WholeRelease,
    /// The release command of an upload starts at most once, and has succeeded before any other process has that code.
    CommandOnce,
    /// Planning only what has changed gives the same plan as planning everything.
    Plans,
}

impl Fleet<'_> {
    /// Looks at a transaction with the eyes of the agent that has made it.
    pub(super) fn judge_decision(&mut self, host: usize, transaction: &Transaction) {
        let Some(agent) = &self.hosts[host].agent else { return };
        let view = agent.view();
        let mut wrong = Vec::new();
        for change in &transaction.changes {
            let Change::Put(Record::Assignment(id, next)) = change else { continue };
            let Some(before) = view.assignments.get(id).filter(|before| before.node != next.node) else { continue };
            let seen = view.instances.get(id);
            let lives = seen.is_some_and(|seen| seen.incarnation == before.incarnation && seen.phase != Phase::Exited);
            self.tally.relocations += u32::from(lives);
            if lives && !view.is_lost(&before.node) {
                wrong.push(format!("{id} goes from {} to {}, and {} is not dead", before.node, next.node, before.node));
            }
            let endpoint = view.endpoints.values().find_map(|all| all.get(id));
            let serves = endpoint.is_some_and(|one| one.node == before.node && one.state == EndpointState::Passing);
            if lives && serves {
                wrong.push(format!("{id} goes to {}, and is in the catalog on {}", next.node, before.node));
            }
        }
        for what in wrong {
            self.breaks(Rule::NoTwins, what);
        }
    }

    /// Looks at the start of an instance.
    pub(super) fn judge_start(&mut self, host: usize, id: &InstanceId) {
        let first = *self.data.entry(id.clone()).or_insert(host);
        if self.generator.has_data() && is_backend(id) && first != host {
            let (first, host) = (&self.hosts[first].name, &self.hosts[host].name);
            let what = format!("{id} starts on {host}, and its data is on {first}");
            self.breaks(Rule::Data, what);
        }
    }

    /// Looks at the stop of an instance.
    pub(super) fn judge_stop(&mut self, host: usize, id: &InstanceId, incarnation: u64) {
        let host = &self.hosts[host];
        let runs = host.slots.get(id).is_some_and(|slot| slot.alive && slot.incarnation == incarnation);
        if runs && id.group.as_str() == PER_NODE && !self.switches_network {
            let what = format!("{} stops {id}", host.name);
            self.breaks(Rule::Stays, what);
        }
    }

    /// Looks at a transaction just before it is committed.
    pub(super) fn judge_commit(&mut self, host: usize, transaction: &Transaction) {
        for change in &transaction.changes {
            if let Change::Put(Record::Assignment(id, next)) = change {
                self.judge_listener(id, next);
            }
            match change {
                Change::Put(Record::DesiredTunnel(node, next)) => self.judge_tunnel(node, next),
                Change::Put(Record::Data(id, next)) if self.replication.is_some() => self.judge_rebuild(id, &next.node),
                Change::Delete(Key::Listing(key)) => {
                    let was_there = self.listed.remove(key);
                    if !was_there {
                        self.breaks(Rule::OneRemoval, format!("{key} is removed, and is not there"));
                    }
                }
                Change::Put(Record::Assignment(id, next)) if is_backend(id) => {
                    self.judge_room(id, &next.node);
                    if next.goal == Goal::Stop {
                        self.judge_drain(id, next.incarnation);
                    }
                }
                Change::Put(Record::Listing(key, _)) => drop(self.listed.insert(key.clone())),
                Change::Put(Record::Member(name, next)) => {
                    let before = self.store.truth().members.get(name).map(|before| (**before).clone());
                    let was = before.as_ref().map(|before| before.standing);
                    self.tally.verdicts += u32::from(next.standing == Standing::Failed && was == Some(Standing::Alive));
                    self.tally.returns +=
                        u32::from(next.standing == Standing::Alive && was.is_some_and(|was| was != Standing::Alive));
                    let newly = next.confirmed.is_some() && before.is_none_or(|before| before.confirmed.is_none());
                    if newly {
                        self.tally.deaths += 1;
                        self.judge_death(host, name, next.standing);
                    }
                }
                Change::Put(Record::Event(_, event)) if event.message.contains("was replaced by incarnation") => {
                    self.tally.superseded += 1;
                }
                _ => {}
            }
        }
    }

    fn judge_room(&mut self, id: &InstanceId, node: &regrow_model::Name) {
        let there = self.store.truth().assignments.iter().filter(|(_, assignment)| assignment.node == *node);
        let others = there.filter(|(other, _)| is_backend(other) && *other != id).count();
        if self.hosts.iter().any(|host| host.name == *node && others >= self.room_of(host)) {
            self.breaks(Rule::Room, format!("{id} goes to {node}, which {others} instances fill"));
        }
    }

    pub(super) fn judge_singleton(&mut self) {
        // A watchdog needs a moment after a pause.
        let can_stop = |host: &&Host| self.timeline.now().since(host.watchdog.paused_at) > 2 * super::TICK;
        let runs_it = |host: &&Host| host.slots.iter().any(|(id, slot)| id.group.as_str() == SINGLETON && slot.alive);
        let nodes: Vec<&str> = self.hosts.iter().filter(can_stop).filter(runs_it).map(|it| it.name.as_str()).collect();
        if nodes.len() > 1 {
            self.breaks(Rule::AtMostOne, format!("{SINGLETON} runs on {}", nodes.join(" and ")));
        }
    }

    /// How many backends fit on a node.
    fn room_of(&self, host: &Host) -> usize {
        if self.generator.has_needs() { (host.memory_mib / NEEDS_MIB) as usize } else { usize::from(u16::MAX) }
    }

    /// How many of the wanted backends fit on all nodes.
    pub(super) fn backends_with_room(&self) -> usize {
        self.hosts.iter().map(|host| self.room_of(host)).sum::<usize>().min(self.size as usize)
    }

    /// See [`Rule::Size`].
    pub(super) fn is_full(&self) -> Result<(), String> {
        let truth = self.store.truth();
        let running = |host: &Host, group: &str| {
            let alive = host.slots.iter().filter(|(id, slot)| id.group.as_str() == group && slot.alive);
            alive.filter(|(id, _)| truth.is_healthy(id)).count()
        };
        let total = |group: &str| self.hosts.iter().map(|host| running(host, group)).sum::<usize>();
        let is_bound = |(id, host): (&InstanceId, &usize)| {
            let host = &self.hosts[*host];
            is_backend(id) && host.sickness.is_some() && !host.slots.get(id).is_some_and(|slot| slot.alive)
        };
        let waiting = if self.generator.has_data() { self.data.iter().filter(|it| is_bound(*it)).count() } else { 0 };
        let mut healthy = self.hosts.iter().filter(|host| host.sickness.is_none());
        if let Some(host) = healthy.find(|host| running(host, BACKENDS) < self.room_of(host))
            && total(BACKENDS) + waiting < self.size as usize
        {
            return Err(format!("{} of {} backends run, and {} has room", total(BACKENDS), self.size, host.name));
        }
        match self.generator.has_singleton() && total(SINGLETON) == 0 {
            true => Err(format!("{SINGLETON} does not run")),
            false => Ok(()),
        }
    }

    fn judge_death(&mut self, host: usize, name: &regrow_model::Name, standing: Standing) {
        let truth = self.store.truth();
        let leased = truth.nodes.contains_key(name);
        if leased || standing == Standing::Alive {
            return self.breaks(Rule::TwoSources, format!("{name} is called dead, and its lease lives: {leased}"));
        }
        let (mut all, mut failed) = (0u32, 0u32);
        let returned = |name: &regrow_model::Name| {
            let seen = |other: &usize| self.hosts[*other].name == *name;
            let opinion = self.hosts[host].opinions.iter().find(|(other, _)| seen(other));
            // The node that decides is there, whatever is recorded of it.
            *name == self.hosts[host].name || opinion.is_some_and(|(_, opinion)| opinion.standing == Standing::Alive)
        };
        for (name, member) in &truth.members {
            let gone = member.standing == Standing::Failed && !returned(name);
            let unconfirmed = gone && member.confirmed.is_none();
            all += u32::from(!gone || unconfirmed);
            failed += u32::from(unconfirmed);
        }
        // Those that were confirmed before only make the share larger; here they are left out on both sides.
        let everybody = u32::try_from(truth.members.len()).unwrap_or(u32::MAX);
        if failed * 2 > everybody && all == everybody {
            self.breaks(Rule::Freeze, format!("{name} is called dead while {failed} of {everybody} look so"));
        }
    }

    /// Whether everything is as it is to be in the end.
    pub(super) fn is_whole(&self) -> Result<(), String> {
        let truth = self.store.truth();
        for host in &self.hosts {
            let member = truth.members.get(&host.name).map(|member| member.standing);
            if member != Some(Standing::Alive) {
                return Err(format!("{} is recorded as {member:?}", host.name));
            }
            if !self.listed.contains(&format!("/members/{}", host.name)) || !truth.nodes.contains_key(&host.name) {
                return Err(format!("{} has no key", host.name));
            }
        }
        let mut running: BTreeMap<&InstanceId, Vec<(&regrow_model::Name, u64)>> = BTreeMap::new();
        for host in &self.hosts {
            for (id, slot) in host.slots.iter().filter(|(_, slot)| slot.alive) {
                running.entry(id).or_default().push((&host.name, slot.incarnation));
            }
        }
        let wanted: Vec<_> = truth.assignments.iter().filter(|(_, wanted)| wanted.goal == Goal::Run).collect();
        let slots = self.backends_with_room() + self.hosts.len() + usize::from(self.generator.has_singleton());
        if wanted.len() != slots || truth.assignments.len() != wanted.len() {
            return Err(format!("{} of {slots} slots are assigned", wanted.len()));
        }
        for (id, wanted) in wanted {
            let there = running.remove(id).unwrap_or_default();
            if there != [(&wanted.node, wanted.incarnation)] {
                return Err(format!(
                    "{id} is to be on {} in life {}, and runs {there:?}",
                    wanted.node, wanted.incarnation
                ));
            }
            if !truth.is_healthy(id) {
                return Err(format!("{id} is not healthy"));
            }
        }
        match running.keys().next() {
            Some(id) => Err(format!("{id} runs, and nobody wants it")),
            None => self.is_network_whole(),
        }
    }
}

fn is_backend(id: &InstanceId) -> bool {
    id.group.as_str() == BACKENDS
}
