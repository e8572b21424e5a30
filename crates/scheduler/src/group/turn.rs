//! One group's turn: each of its slots one step on.

use super::assign::{Life, assignment, end, wait, wait_for_data};
use super::balance::Balance;
use super::cluster::Cluster;
use super::placement::Demand;
use super::{home, leave, ready, status, trial};
use crate::exit::ending;
use crate::lifecycle::target::Target;
use crate::lifecycle::{at_most_one, once, slow_loop};
use crate::roster::Member;
use crate::service::endpoint;
use crate::workload::Placement;
use crate::{condition, data_slot, image, instance};
use regrow_model::desired::{self, Assignment, Goal};
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Key, Record};
use regrow_model::plan::{Held, Rule};
use regrow_model::spec::Share;
use regrow_model::{CauseId, Digest, InstanceId, Kind, Name, Ref, Time, observed};
use regrow_plan::{record, span};
use std::borrow::Cow;
use std::collections::BTreeMap;

/// One group during one plan.
pub(super) struct Turn<'t, 'a> {
    pub(super) cluster: &'t mut Cluster<'a>,
    pub(super) name: &'a Name,
    pub(super) wanted: &'a desired::Group,
    pub(super) status: Option<&'a observed::Group>,
    pub(super) target: Target<'a>,
    pub(super) members: &'t [Member<'a>],
    /// The instances that it assigns are canaries with this share.
    pub(super) share: Option<Share>,
    /// Why the first instance may not start yet, by node; `None` where it may.
    gate: BTreeMap<Option<Name>, Option<String>>,
    begun: bool,
}

/// A group's members, by whether its size has room for them.
pub(super) struct Slots<'t, 'a> {
    pub(super) kept: Cow<'t, [Member<'a>]>,
    extra: Cow<'t, [Member<'a>]>,
    missing: usize,
}

impl<'t, 'a> Turn<'t, 'a> {
    pub(super) fn of(
        cluster: &'t mut Cluster<'a>,
        name: &'a Name,
        wanted: &'a desired::Group,
        members: &'t [Member<'a>],
    ) -> Turn<'t, 'a> {
        let status = cluster.view.group_status.get(name).map(|status| &*status.value);
        let begun = ready::has_begun(cluster.view, cluster.roster.members(name));
        let target = Target::of(wanted, status);
        Turn { cluster, name, wanted, status, target, members, share: None, gate: BTreeMap::new(), begun }
    }

    /// The turn of some of its members.
    pub(super) fn part<'p>(&'p mut self, members: &'p [Member<'a>], target: Target<'a>) -> Turn<'p, 'a> {
        Turn { target, ..Turn::of(self.cluster, self.name, self.wanted, members) }
    }

    /// Everything that this group needs now.
    pub(super) fn take(mut self) {
        if self.wanted.spec.once {
            return self.run_once();
        }
        let waits = self.waits_for_canary();
        self.cluster.paused |= !waits && self.cluster.awaited.contains_key(self.name);
        if waits || self.members.iter().any(|member| member.assignment.canary.is_some()) {
            return self.take_with_canary();
        }
        let changing = self.rollout().is_some();
        let slots = self.slots(changing);
        status::update(self.cluster, self.name, self.wanted, &self.target, &slots.kept, None);
        self.advance(slots, changing);
    }

    pub(super) fn slots(&mut self, changing: bool) -> Slots<'t, 'a> {
        let moving = self.members.iter().any(|member| self.is_displaced(member));
        let (kept, extra, missing) = match self.wanted.spec.placement.per_node {
            Some(per_node) => self.by_node(per_node),
            None => {
                let size = self.wanted.spec.size as usize;
                let limit = size + self.surge(changing, moving);
                let (kept, extra) = self.members.split_at(self.members.len().min(limit));
                (Cow::Borrowed(kept), Cow::Borrowed(extra), limit - kept.len())
            }
        };
        Slots { kept, extra, missing }
    }

    /// Takes each slot one step on, and returns how many are created.
    pub(super) fn advance(&mut self, Slots { kept, extra, missing }: Slots<'_, 'a>, changing: bool) -> usize {
        let others =
            u32::try_from(self.members.iter().filter(|member| member.is_available()).count()).unwrap_or(u32::MAX);
        let mut steady = Vec::new();
        for member in kept.iter() {
            if !self.settle(member, others) {
                steady.push(member);
            }
        }
        self.recover_lost(&kept);
        self.remove(&kept, &extra, others);
        let created = self.create(missing);
        let replaced_first = kept.len() + created > self.wanted.spec.size as usize;
        let retired = self.exchange(&kept, changing, replaced_first);
        steady.retain(|member| !retired.contains(member.id));
        self.update_names(&steady);
        for member in steady {
            self.forgive(member);
            let data = home::remember(self.cluster.view, &self.wanted.spec, member, self.cluster.now);
            self.cluster.plan.actions.extend(data);
        }
        created
    }

    /// Members to keep and to remove, and how many are missing, of a group with `per_node` instances on each node.
    fn by_node(&mut self, per_node: u32) -> (Cow<'t, [Member<'a>]>, Cow<'t, [Member<'a>]>, usize) {
        let view = self.cluster.view;
        let mut counts: BTreeMap<&Name, u32> = BTreeMap::new();
        let (mut kept, mut extra) = (Vec::new(), Vec::new());
        for member in self.members {
            let node = &member.assignment.value.node;
            // Nothing is known yet of a node that is neither there nor lost.
            let stays = match view.nodes.contains_key(node) {
                true => self.cluster.places.allows(&self.wanted.spec, node),
                false => !member.lost && member.instance.is_some(),
            };
            let count = counts.entry(node).or_default();
            match stays && *count < per_node {
                true => {
                    *count += 1;
                    kept.push(*member);
                }
                false => extra.push(*member),
            }
        }
        let nodes = view.nodes.keys().filter(|node| self.cluster.places.allows(&self.wanted.spec, node));
        let (mut missing, mut size) = (0, kept.len());
        for node in nodes {
            let absent = per_node.saturating_sub(counts.get(node).copied().unwrap_or(0)) as usize;
            size += absent;
            missing += if self.cluster.places.is_reachable(node) { absent } else { 0 };
        }
        self.resize(size);
        (Cow::Owned(kept), Cow::Owned(extra), missing)
    }

    /// Records the size of a group that follows the number of nodes.
    fn resize(&mut self, size: usize) {
        let size = u32::try_from(size).unwrap_or(u32::MAX);
        if self.wanted.spec.size == size {
            return;
        }
        self.cluster.is_resized = true;
        let mut next = self.wanted.clone();
        next.spec.size = size;
        let object = Ref::new(Kind::Group, self.name);
        let changes = vec![Change::Put(Record::DesiredGroup(self.name.clone(), Box::new(next)))];
        let why = format!("group {} has {size} instances, by the number of nodes", self.name);
        self.cluster.urgent.push(record(object, changes, why, &self.wanted.cause));
    }

    /// Removes members that are too many. One that serves stays until those that are kept serve, and the primary before any other.
    fn remove(&mut self, kept: &[Member<'a>], extra: &[Member<'a>], others: u32) {
        let size = self.wanted.spec.size;
        let serving = kept.iter().filter(|member| member.is_available()).count();
        let mut lacking = match self.wanted.spec.placement.per_node {
            Some(_) => 0,
            None => (size as usize).saturating_sub(serving),
        };
        let (primaries, rest): (Vec<&Member<'a>>, Vec<_>) = extra.iter().partition(|member| member.is_primary());
        for member in primaries.into_iter().chain(rest) {
            if lacking > 0 && member.is_available() {
                lacking -= 1;
                let why = format!("it serves until the other instances of group {} are healthy", self.name);
                self.hold(member.id, Rule::MinHealthy, format!("stop {}", member.id), why, None);
                continue;
            }
            let why = match (self.wanted.spec.placement.per_node, size) {
                (Some(_), _) => format!("group {} does not run on node {} any more", self.name, member.assignment.node),
                (None, 0) => "its group has size 0".to_owned(),
                (None, size) => format!("its group has size {size}"),
            };
            leave::remove(self.cluster, member, others, &why, Some(&self.wanted.cause));
        }
    }

    /// An instance of the target version.
    pub(super) fn demand(&self) -> Demand<'_> {
        Demand::of(self.name, &self.wanted.spec, &self.target)
    }

    /// Whether a node's disk is full, and the group's instances start on another node instead.
    pub(super) fn flees_full_disk(&self, node: &Name) -> bool {
        condition::has_full_disk(self.cluster.view, node)
            && !self.wanted.spec.has_data()
            && self.cluster.places.avoids(self.demand(), node)
    }

    /// Whether a failed start was the node's fault, and the slot moves. That is no crash of its version.
    fn flees_failed_start(&self, member: &Member<'a>, seen: &observed::Instance) -> bool {
        let version = member.assignment.version;
        let is_good = self.is_good(version);
        let runs = |other: &Member<'_>| other.assignment.version == version && other.running_since().is_some();
        seen.error.as_ref().is_some_and(|error| {
            (error.kind == observed::WorldErrorKind::DiskFull || is_good || self.members.iter().any(runs))
                && !self.wanted.spec.has_data()
                && self.cluster.places.avoids(self.demand(), &member.assignment.node)
        })
    }

    fn is_good(&self, version: Digest) -> bool {
        self.status.and_then(|status| status.good.as_ref()).is_some_and(|good| good.version == version)
    }

    /// The recorded change to the target version.
    pub(super) fn rollout(&self) -> Option<&'a observed::Rollout> {
        let rollout = self.status.and_then(|status| status.rollout.as_ref());
        rollout.filter(|rollout| rollout.version == self.target.version)
    }

    /// Takes a slot one step on when there is but one: it is dead, waits, or is on its way out. Gives back whether
    /// there was; else a live instance that is to run.
    pub(super) fn settle(&mut self, member: &Member<'a>, others: u32) -> bool {
        let current = member.assignment.version == self.target.version;
        match member.assignment.goal {
            Goal::Drain if member.is_live() => leave::drain(self.cluster, member, others),
            Goal::Stop if member.is_live() => {}
            Goal::Drain | Goal::Stop if self.missing_image(&member.assignment.node).is_some() => {
                self.in_good_version(member, |turn| turn.follow(member));
            }
            Goal::Drain | Goal::Stop => self.follow(member),
            Goal::Run if member.is_dead() => self.replace(member),
            Goal::Run if member.is_live() => return false,
            Goal::Run if !current && self.may_begin(&member.assignment.node) => self.reassign(member),
            Goal::Run if self.is_misplaced(member) => match self.missing_image(&member.assignment.node) {
                Some(_) => self.in_good_version(member, |turn| turn.reassign(member)),
                None => self.reassign(member),
            },
            Goal::Run => {
                let until = member.assignment.not_before;
                if until > self.cluster.now {
                    let why = match member.instance.is_some_and(|seen| seen.awaits_data) {
                        true => "it waits for its data".to_owned(),
                        false => format!("it exited {} times in a row", member.assignment.crashes),
                    };
                    self.hold(member.id, Rule::Backoff, format!("start {}", member.id), why, Some(until));
                    self.cluster.plan.recheck(until);
                }
            }
        }
        true
    }

    fn reassign(&mut self, member: &Member<'a>) {
        let why = format!("{} has not started, and its node or version is not wanted any more", member.id);
        let life = self.next(member, 0, Time::default(), &self.target.cause.clone());
        self.assign(member.id, Some((member, false)), life, why, Vec::new(), false);
    }

    /// Its node is gone or cannot start it, or the group may not use the node any more.
    fn is_misplaced(&self, member: &Member<'a>) -> bool {
        let (view, node) = (self.cluster.view, &member.assignment.node);
        let is_gone = !view.nodes.is_empty() && !view.nodes.contains_key(node);
        if let Some(home) = home::of(view, &self.wanted.spec, member.id, Some(member)) {
            return home != node;
        }
        let (places, group) = (&self.cluster.places, &self.wanted.spec);
        let good = self.status.and_then(|status| status.good.as_ref());
        let good = good.filter(|good| good.version == member.assignment.version);
        let version = good.map_or(&*self.target.group, |good| &good.group);
        let (image, ports) = (version.image(), version.spec.node_ports());
        let demand = Demand { version: member.assignment.version, image, ports, ..self.demand() };
        is_gone || view.nodes.contains_key(node) && !places.allows(group, node) || places.avoids(demand, node)
    }

    /// Fills a slot again whose instance was stopped on purpose.
    fn follow(&mut self, member: &Member<'a>) {
        let current = member.assignment.version == self.target.version;
        let crashes = if current { member.assignment.crashes } else { 0 };
        let cause = if current { member.assignment.cause.clone() } else { self.target.cause.clone() };
        let life = self.next(member, crashes, Time::default(), &cause);
        let why = match current {
            true => format!("{} was stopped and starts again", member.id),
            false => format!("{} changes to version {}", member.id, self.target.version.short()),
        };
        self.assign(member.id, Some((member, false)), life, why, Vec::new(), true);
    }

    /// Gives a slot its next life elsewhere: its node is dead. That is no crash of its own.
    fn relocate(&mut self, member: &Member<'a>) {
        let node = &member.assignment.node;
        let dead = self.cluster.view.members.get(node);
        let cause = dead.map_or(&member.assignment.cause, |dead| &dead.cause).clone();
        let life = self.next(member, member.assignment.crashes, Time::default(), &cause);
        let why = format!("{}: its node {node} has failed", member.id);
        self.assign(member.id, Some((member, false)), life, why, Vec::new(), false);
    }

    /// Fills a slot again whose instance has died, by itself or with its node.
    fn replace(&mut self, member: &Member<'a>) {
        let Some(seen) = member.life() else { return };
        let replace = |turn: &mut Self| match member.lost {
            true => turn.relocate(member),
            false => turn.restart(member, seen),
        };
        match self.may_begin(&member.assignment.node) {
            true => replace(self),
            false => self.in_good_version(member, replace),
        }
    }

    /// Takes a step for which a new version may not begin: an instance of the last good version stays of that version.
    fn in_good_version(&mut self, member: &Member<'a>, step: impl FnOnce(&mut Self)) {
        let good = self.status.and_then(|status| status.good.as_ref());
        let good = good.filter(|good| good.version == member.assignment.version);
        let Some(good) = good else { return step(self) };
        let good = Target { cause: self.target.cause, refused: self.target.refused, ..Target::good(self.wanted, good) };
        let before = std::mem::replace(&mut self.target, good);
        step(self);
        self.target = before;
    }

    /// Whether an instance of a new version may start on a node: there is no pause, and its image is there.
    fn may_begin(&self, node: &Name) -> bool {
        !self.cluster.paused && self.missing_image(node).is_none()
    }

    /// Why a node does not have the image of the target version, if that has one.
    pub(super) fn missing_image(&self, node: &Name) -> Option<String> {
        image::missing(self.cluster.view, node, self.target.group.image()).filter(|_| !self.flees_full_disk(node))
    }

    /// Gives a slot its next life after the end of the one before.
    fn restart(&mut self, member: &Member<'a>, seen: &observed::Instance) {
        let why = match (&seen.error, &seen.exit) {
            (Some(error), _) => error.text.clone(),
            (None, Some(exit)) => format!("{} {}", member.id, ending(exit)),
            (None, None) => format!("{} is gone", member.id),
        };
        let backoff = &self.target.group.spec.backoff;
        let same = member.assignment.version == self.target.version;
        // A new version may name the wrong data, and must be able to fail.
        if seen.awaits_data && same && self.is_good(member.assignment.version) {
            let not_before = self.cluster.now.after(wait_for_data(backoff, member.assignment));
            let life = self.next(member, member.assignment.crashes, not_before, &seen.cause);
            self.assign(member.id, Some((member, false)), life, why, Vec::new(), false);
            return;
        }
        let end = end(seen, member.assignment, self.target.group.spec.node_ports());
        let flees = self.flees_failed_start(member, seen);
        let late_exit = slow_loop::late_exit(self.cluster.view, &self.wanted.spec, member.assignment, seen);
        // Some workers exit on purpose after a number of jobs.
        let has_finished = late_exit.is_some_and(|exit| exit.code == Some(0));
        let crashes = match (same, flees) {
            (false, _) => 0,
            (true, true) => member.assignment.crashes,
            (true, false) if has_finished && self.status.and_then(trial::ends_at).is_none() => 0,
            (true, false) => end.crashes,
        };
        let waits = if flees || late_exit.is_some() || end.port_refused && crashes == member.assignment.crashes {
            std::time::Duration::ZERO
        } else {
            wait(backoff, crashes, member.id, member.assignment.incarnation)
        };
        let not_before = if waits.is_zero() { Time::default() } else { seen.since.after(waits) };
        let mut events = Vec::new();
        if crashes == 2 && member.assignment.crashes < 2 && late_exit.is_none() {
            let message = format!("exited {crashes} times in a row, next start in {}", span(waits));
            events.push(Draft::new(EventKind::BackingOff, Ref::instance(member.id), message, &seen.cause));
        }
        let life = self.next(member, crashes, not_before, &seen.cause);
        self.assign(member.id, Some((member, end.port_refused)), life, why, events, false);
    }

    fn next(&self, member: &Member<'_>, crashes: u32, not_before: Time, cause: &CauseId) -> Life {
        let incarnation = member.assignment.incarnation.saturating_add(1);
        Life { incarnation, crashes, not_before, cause: cause.clone() }
    }

    /// Makes `count` new slots, at the lowest free numbers. Returns how many there will be.
    pub(super) fn create(&mut self, count: usize) -> usize {
        let (view, group) = (self.cluster.view, self.name);
        let slots = (0..=u32::MAX).map(|slot| InstanceId { group: group.clone(), slot });
        let mut free = slots.filter(|id| !view.assignments.contains_key(id));
        for created in 0..count {
            let Some(id) = free.next() else { return created };
            let cause = self.target.cause.clone();
            let life = Life {
                incarnation: once::first_incarnation(view, group),
                crashes: 0,
                not_before: Time::default(),
                cause,
            };
            let why = match self.wanted.spec.once {
                true => format!("group {group} has not run in this version"),
                false if self.share.is_some() => format!("version {} needs a canary", self.target.version.short()),
                false => format!("the size of group {group} is {}", self.wanted.spec.size),
            };
            if !self.assign(&id, None, life, why, Vec::new(), true) {
                return created;
            }
            if self.cluster.is_deferred {
                break;
            }
        }
        count
    }

    /// Gives a slot its next life. `gated`: it is the start of the group, if that has not begun. Gives back whether
    /// anything could be done.
    fn assign(
        &mut self,
        id: &InstanceId,
        before: Option<(&Member<'a>, bool)>,
        life: Life,
        why: String,
        events: Vec<Draft>,
        gated: bool,
    ) -> bool {
        let (view, earlier) = (self.cluster.view, before.map(|(member, _)| member));
        if let Some((node, until)) = at_most_one::awaited(view, &self.wanted.spec, earlier, self.cluster.now) {
            let why =
                format!("`at_most_one`: the lease of {node} has ended, and it may still be stopping the instance");
            self.hold(id, Rule::SecondSource, format!("start {id}"), why, Some(until));
            self.cluster.plan.recheck(until);
            return false;
        }
        if gated && self.waits(id, None) {
            return true;
        }
        let first = before.is_none();
        if first && self.cluster.new_slots == 0 {
            self.cluster.is_deferred = true;
            return true;
        }
        let place = match self.place(id, before) {
            Ok(place) => place,
            Err((rule, why)) => {
                match before.filter(|(member, _)| self.is_replaced(member)) {
                    Some((member, _)) => leave::remove(self.cluster, member, 0, "", None),
                    None => self.hold(id, rule, format!("start {id}"), why, None),
                }
                return false;
            }
        };
        if gated && self.waits(id, Some(&place.node)) {
            return true;
        }
        self.cluster.new_slots -= usize::from(first);
        let now = self.cluster.now;
        let cause = life.cause.clone();
        let next = Assignment { canary: self.share, ..assignment(view, &self.target, id, place, life, now) };
        let message = match first {
            true => format!("assigned to node {} port {}", next.node, next.port),
            false => format!("assigned to node {} port {}, incarnation {}", next.node, next.port, next.incarnation),
        };
        let service = self.target.group.spec.service.as_ref();
        let intent = earlier.map(|ended| instance::restart_intent(view, ended, &next, now)).unwrap_or_default();
        let mut changes = vec![Change::Put(Record::Assignment(id.clone(), Box::new(next)))];
        changes.extend(intent);
        for (_, other, _) in self.cluster.roster.endpoints_of(id) {
            // The version before was in another service.
            if Some(*other) != service {
                endpoint::delete(&mut changes, other, id, &cause, now);
            }
        }
        let object = Ref::instance(id);
        let mut planned = record(object.clone(), changes, why, &cause);
        // What was decided because a node is dead does not hold when it is back in this moment.
        let dead = before.filter(|(member, _)| member.lost).map(|(member, _)| member.assignment.node.clone());
        if self.wanted.spec.at_most_one || self.wanted.spec.once {
            planned.given.extend(dead.clone().map(Key::Node).into_iter().chain([Key::Instance(id.clone())]));
        }
        planned.given.extend(dead.map(Key::Member));
        planned.events = events;
        planned.events.push(Draft::new(EventKind::Assigned, object, message, &cause));
        match gated {
            true => self.cluster.plan.actions.push(planned),
            false => self.cluster.urgent.push(planned),
        }
        true
    }

    /// Holds a slot if its group has not begun, and something in `after` is not ready.
    fn waits(&mut self, id: &InstanceId, node: Option<&Name>) -> bool {
        let (view, after) = (self.cluster.view, &self.wanted.spec.after);
        if self.begun || after.is_empty() {
            return false;
        }
        let gate = self.gate.entry(node.cloned()).or_insert_with(|| ready::waits_for(view, after, node));
        let Some(why) = gate.clone() else { return false };
        self.hold(id, Rule::After, format!("start {id}"), why, None);
        true
    }

    /// The place for a slot's next life: the one that it had, while the node is there and the group may use it.
    fn place(&mut self, id: &InstanceId, before: Option<(&Member<'a>, bool)>) -> Result<Placement, (Rule, String)> {
        let (view, wanted) = (self.cluster.view, self.wanted);
        let demand = Demand::of(self.name, &wanted.spec, &self.target);
        let ports = demand.ports;
        let places = &mut self.cluster.places;
        // A slot without a home can name the same paths.
        if let Some(why) = data_slot::hold_reason(view, id) {
            return Err((Rule::Data, why));
        }
        let home = home::of(view, &wanted.spec, id, before.map(|(member, _)| member));
        if let Some(home) = home
            && let Some(why) = home::why_not(view, id, home)
        {
            return Err((Rule::Data, why));
        }
        let again = match (before, home) {
            (Some((member, refused)), Some(home)) => {
                let refused = refused && member.assignment.node == *home;
                places.again(home, member.assignment.port, ports, refused)
            }
            (None, Some(home)) => places.again(home, 0, ports, false),
            (Some((member, refused)), None) if places.allows(&wanted.spec, &member.assignment.node) => {
                let node = &member.assignment.node;
                let balance = || Balance::of(view, places, demand, self.members);
                let is_crowded = member.assignment.goal != Goal::Run && balance().is_crowded(node);
                match is_crowded || places.should_leave(demand, node) {
                    true => None,
                    false => places.again(node, member.assignment.port, ports, refused),
                }
            }
            (_, None) => None,
        };
        let place = again.unwrap_or_else(|| {
            // One more than the group's size goes again: the others are spread without it.
            let stays = if before.is_some() { wanted.spec.size as usize } else { usize::MAX };
            let members = &self.members[..self.members.len().min(stays)];
            match before.filter(|(member, _)| !member.is_live()) {
                Some((ended, _)) => places.draw_instead(&ended.assignment.value, demand, members),
                None => places.draw(demand, members),
            }
        });
        place.map_err(|why| (Rule::Placement, why.to_string()))
    }

    /// Whether the instance that was started in the place of this one serves. If there is no free port for this one, the
    /// other stays instead.
    fn is_replaced(&self, member: &Member<'a>) -> bool {
        let size = self.wanted.spec.size as usize;
        let spare = self.members.iter().skip(size).any(|other| other.id != member.id && other.is_available());
        spare && !member.is_live() && !self.wanted.spec.has_data()
    }

    /// Forgets the crashes of an instance that has been healthy for long enough.
    fn forgive(&mut self, member: &Member<'_>) {
        let Some(since) = member.healthy_since().filter(|_| member.assignment.crashes > 0) else { return };
        let stable_after = slow_loop::stable_after(self.cluster.view, &self.wanted.spec, member.assignment);
        // All crashes of a trial count, however long the instance runs between them.
        let due = since.after(stable_after).max(self.status.and_then(trial::ends_at).unwrap_or_default());
        if self.cluster.now < due {
            return self.cluster.plan.recheck(due);
        }
        let next = Assignment { crashes: 0, at: self.cluster.now, ..Assignment::clone(member.assignment) };
        let why = format!("{} has been healthy for {}", member.id, span(stable_after));
        self.cluster.plan.actions.push(leave::put(member, next, why));
    }

    pub(super) fn hold(&mut self, id: &InstanceId, rule: Rule, what: String, why: String, until: Option<Time>) {
        // One line for the group where every slot would say the same.
        let object = match rule {
            Rule::Backoff => Ref::instance(id),
            _ => Ref::new(Kind::Group, self.name),
        };
        let held = Held { object, what, rule, why, until };
        if self.cluster.plan.held.last().is_none_or(|last| (&last.object, last.rule) != (&held.object, held.rule)) {
            self.cluster.plan.held.push(held);
        }
    }
}
