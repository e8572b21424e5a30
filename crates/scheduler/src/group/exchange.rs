//! Which live instances of a group must go: those whose checks fail, those of another version, and those on the wrong node.

use super::balance::{Balance, Mobility};
use super::roles::ElectionState;
use super::turn::Turn;
use super::{home, leave, status};
use crate::roster::Member;
use crate::{condition, image, network};
use regrow_model::desired::{Goal, NodeGoal};
use regrow_model::observed::{EndpointState, Role};
use regrow_model::plan::{Held, Rule};
use regrow_model::spec::TimeLimit;
use regrow_model::{CauseId, InstanceId, Kind, Ref};
use regrow_plan::span;
use std::collections::BTreeSet;

impl<'a> Turn<'_, 'a> {
    /// How many more than the group's size there may be now.
    pub(super) fn surge(&self, changing: bool, moving: bool) -> usize {
        let max_surge = self.wanted.spec.max_surge();
        // An instance that takes requests is replaced before it stops. Of others there is never one too many.
        let spec = &self.wanted.spec;
        let for_moves = moving && spec.service.is_some() && !spec.has_data() && !spec.at_most_one;
        let surge = match (changing, for_moves) {
            (true, _) => max_surge,
            (false, true) => max_surge.max(1),
            (false, false) => 0,
        } as usize;
        let there = self.members.len().saturating_sub(self.wanted.spec.size as usize);
        if self.cluster.paused { surge.min(there) } else { surge }
    }

    /// Whether it runs, and is to run on another node or at another address.
    pub(super) fn is_displaced(&self, member: &Member<'a>) -> bool {
        let node = &member.assignment.node;
        if member.assignment.goal != Goal::Run || !member.is_live() {
            return false;
        }
        let must_move = match home::of(self.cluster.view, &self.wanted.spec, member.id, Some(member)) {
            Some(home) => home != node || self.cluster.view.node_goals.contains_key(home),
            None => !self.cluster.places.allows(&self.wanted.spec, node),
        };
        (must_move || network::has_old_address(self.cluster.view, member.assignment))
            && self.cluster.view.nodes.contains_key(node)
    }

    /// Takes away live instances that must not stay: those whose checks have failed for too long, and those of another
    /// version. No more at a time than the update allows, and none while what came last has not arrived. Gives back
    /// which.
    ///
    /// `replaced_first`: there is one more than the group's size, so that moving one to another node leaves as many.
    pub(super) fn exchange(
        &mut self,
        kept: &[Member<'a>],
        changing: bool,
        replaced_first: bool,
    ) -> BTreeSet<&'a InstanceId> {
        let (max_unavailable, max_surge) = (self.wanted.spec.max_unavailable(), self.wanted.spec.max_surge());
        let most = max_unavailable.saturating_add(if changing { max_surge } else { 0 }).max(1);
        let size = self.wanted.spec.size;
        let floor = if changing || !replaced_first { size.saturating_sub(max_unavailable) } else { size };
        let mut available = 0u32;
        let (mut under_way, mut looping) = (0u32, 0u32);
        let mut overdue = Vec::new();
        let mut old = Vec::new();
        for member in kept {
            let runs = member.assignment.goal == Goal::Run && member.is_live();
            let current = member.assignment.version == self.target.version;
            available += u32::from(member.is_available());
            if self.is_stuck(member) {
                // It could not start again, so it stays as it is, and the others do not wait for it.
                if changing && !current {
                    let (what, node) = (format!("replace {}", member.id), &member.assignment.node);
                    self.hold(member.id, Rule::Placement, what, format!("the disk of its node {node} is full"), None);
                }
            } else if let Some(why) = self.overdue(member).filter(|_| runs) {
                overdue.push((member, why));
            } else if runs && !current {
                old.push((member, changing));
            } else if runs && self.is_displaced(member) {
                old.push((member, true));
            } else if member.assignment.goal == Goal::Drain && member.is_live() {
                // The floor does not count it, and a guard may hold it until somebody else is healthy: what is not
                // healthy must not wait for it.
            } else if !status::has_arrived(self.cluster, member) {
                under_way += 1;
                looping += u32::from(member.assignment.crashes > 1);
            }
        }
        if changing && !old.is_empty() && self.awaits_image(kept) {
            old.retain(|(member, _)| member.assignment.version == self.target.version);
        }
        let mut retired = BTreeSet::new();
        let is_stalled = self.roles() == ElectionState::Stalled;
        overdue.sort_by_key(|(member, _)| member.assignment.at);
        for (member, why) in overdue {
            // A crash loop beside it is no reason to leave this one as it is.
            let waits = under_way - looping >= most && !is_stalled;
            if waits || self.awaits_new_primary(member) {
                break;
            }
            under_way += 1;
            self.retire(member, &why, None);
            retired.insert(member.id);
        }
        let short = self.target.version.short();
        old.sort_by_key(|(member, _)| (member.is_healthy(), member.is_primary()));
        for (member, _) in old.into_iter().filter(|(_, now)| *now) {
            let healthy = member.is_healthy();
            // One that serves nobody need not wait before it leaves its node, or if the others cannot recover without it.
            let skips_queue = !healthy && (member.assignment.version == self.target.version || is_stalled);
            let waits = under_way >= most && !skips_queue;
            if waits || healthy && available <= floor || self.awaits_new_primary(member) {
                break;
            }
            if member.is_primary() && (!retired.is_empty() || self.awaits_replicas(member, kept)) {
                break;
            }
            under_way += 1;
            available -= u32::from(healthy);
            match member.assignment.version == self.target.version {
                true => self.displace(member),
                false => self.retire(member, &format!("change to version {short}"), None),
            }
            retired.insert(member.id);
        }
        self.cluster.mobility = self.mobility(available, !changing && under_way == 0);
        retired
    }

    /// Whether an instance is to run on a node with a full disk, and cannot go to another one.
    fn is_stuck(&self, member: &Member<'a>) -> bool {
        let node = &member.assignment.node;
        member.assignment.goal == Goal::Run
            && condition::has_full_disk(self.cluster.view, node)
            && !self.flees_full_disk(node)
            && !self.is_displaced(member)
    }

    /// Whether a node with instances of the group does not have the new version's image yet. Until all have it, nothing is
    /// stopped for it: half of a group could be left that cannot change.
    fn awaits_image(&mut self, kept: &[Member<'a>]) -> bool {
        let view = self.cluster.view;
        let can_pull = |member: &&Member<'a>| !condition::has_full_disk(view, &member.assignment.node);
        let mut reachable = kept.iter().filter(|member| !member.lost && !member.unreachable).filter(can_pull);
        let Some((image, group)) = self.target.group.image().zip(view.groups.get(self.name)) else { return false };
        let unchecked = |node| {
            (!image::is_checked(view, node, image, group.revision))
                .then(|| format!("node {node} is checking its Docker"))
        };
        let why =
            reachable.find_map(|it| self.missing_image(&it.assignment.node).or_else(|| unchecked(&it.assignment.node)));
        let Some(why) = why else { return false };
        let (object, what) = (Ref::new(Kind::Group, self.name), "replace its instances".to_owned());
        self.cluster.plan.held.push(Held { object, what, rule: Rule::Image, why, until: None });
        true
    }

    fn mobility(&self, available: u32, is_steady: bool) -> Mobility {
        let spec = &self.wanted.spec;
        if spec.has_data() || spec.placement.per_node.is_some() || self.roles() != ElectionState::Unused {
            return Mobility::Fixed;
        }
        if self.members.iter().any(|member| member.assignment.goal != Goal::Run && member.is_live()) {
            return Mobility::Leaving;
        }
        let is_whole = available == spec.size && self.members.len() == spec.size as usize;
        match is_steady && is_whole && !self.cluster.paused && available > spec.floor().max(1) {
            true => Mobility::Movable,
            false => Mobility::Fixed,
        }
    }

    /// Tells an instance to go if another node has fewer. Only for a group that is [`Mobility::Movable`].
    pub(super) fn rebalance(mut self) {
        let balance = Balance::of(self.cluster.view, &self.cluster.places, self.demand(), self.members);
        if let Some(member) = balance.surplus(self.members) {
            let why = format!("other nodes have fewer instances than node {}", member.assignment.node);
            self.retire(member, &why, None);
        }
    }

    /// Tells an instance to go that is to run on another node.
    fn displace(&mut self, member: &Member<'a>) {
        let node = &member.assignment.node;
        let wanted = self.cluster.view.node_goals.get(node);
        let why = match wanted.map(|wanted| wanted.goal) {
            Some(NodeGoal::Drain) => format!("node {node} is drained"),
            Some(NodeGoal::Leave | NodeGoal::Stop) => format!("node {node} leaves the cluster"),
            None if network::has_old_address(self.cluster.view, member.assignment) => {
                format!(
                    "the instances of node {node} listen on {} now",
                    network::instance_address(self.cluster.view, node)
                )
            }
            None => format!("group {} is not to run on node {node}", self.name),
        };
        self.retire(member, &why, wanted.map(|wanted| &wanted.value.cause));
    }

    /// Tells a live instance to go. The chain is that of what is against it: its checks, what was `asked` of its node, or
    /// else the change.
    fn retire(&mut self, member: &Member<'a>, why: &str, asked: Option<&CauseId>) {
        let failing = member.endpoint.filter(|(_, endpoint)| endpoint.state != EndpointState::Passing);
        let current = member.assignment.version == self.target.version;
        let cause = match failing {
            Some((_, endpoint)) if current => endpoint.cause.clone(),
            _ => asked.unwrap_or(self.target.cause).clone(),
        };
        let doubted = asked.is_none() && failing.is_some() && (current || self.target.refused.is_some());
        let planned = leave::retire(self.cluster, member, why, &cause, doubted);
        self.cluster.plan.actions.push(planned);
    }

    /// Why a live instance must go although its version is right: its checks have failed for too long, since it began
    /// to fail or, when it never was healthy, since its grace ended.
    fn overdue(&mut self, member: &Member<'_>) -> Option<String> {
        let (_, endpoint) = member.endpoint?;
        let running = member.running_since().filter(|_| !member.life().is_some_and(|life| life.is_booting()))?;
        let spec = &self.wanted.spec;
        // A database that is stopped during its recovery has to begin it again. A replica also recovers after a failover.
        let follows_primary = endpoint.role == Some(Role::Replica) && self.roles() == ElectionState::Settled;
        let may_recover = endpoint.state == EndpointState::Starting || follows_primary;
        let patience = if may_recover { TimeLimit::ReplaceFailing.of(spec) } else { spec.replace_failing.0 };
        let graced = running.after(spec.grace.0);
        let due = match endpoint.state {
            EndpointState::Failing => endpoint.since.after(patience).max(graced),
            EndpointState::Starting => graced.after(patience),
            _ => return None,
        };
        if self.cluster.now < due {
            self.cluster.plan.recheck(due);
            return None;
        }
        Some(format!("its checks have failed for {}", span(patience)))
    }
}
