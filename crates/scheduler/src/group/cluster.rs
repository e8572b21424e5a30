//! The cluster as the group planner sees it during one plan.

use super::balance::Mobility;
use super::nodes::NodeSummary;
use super::placement::Placements;
use super::pool::Pools;
use super::topic::{self, Topic};
use super::turn::Turn;
use super::{forget, keep, leave};
use crate::lifecycle::once;
use crate::roster::Roster;
use regrow_model::primary::PrimaryState;
use regrow_model::{Name, Plan, Planned, Time, View};
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::rc::Rc;

/// The state that the parts of this planner share during one plan.
pub(super) struct Cluster<'a> {
    pub(super) view: &'a View,
    pub(super) now: Time,
    pub(super) places: Placements<'a>,
    pools: Option<Pools<'a>>,
    /// For a group, another one of its release whose canary has not passed.
    pub(super) awaited: &'a BTreeMap<Name, Name>,
    /// How many more slots this plan may create.
    pub(super) new_slots: usize,
    /// The instances of the group whose turn it is.
    pub(super) roster: Rc<Roster<'a>>,
    /// No new version of that group may begin: the cluster is paused, or a group that runs once or a canary comes first.
    pub(super) paused: bool,
    /// This plan records another size for that group. The governor would weigh its disruptions against the old floor.
    pub(super) is_resized: bool,
    // The rest becomes its `GroupPlan`.
    pub(super) urgent: Vec<Planned>,
    pub(super) plan: Plan,
    pub(super) mobility: Mobility,
    pub(super) is_deferred: bool,
}

/// The result of one group's turn.
pub(super) struct GroupPlan {
    /// Replacements of failed instances: they come first.
    pub(super) urgent: Vec<Planned>,
    pub(super) plan: Plan,
    pub(super) mobility: Mobility,
    /// It needs more slots than the plan may create.
    pub(super) is_deferred: bool,
    pub(super) topics: BTreeSet<Topic>,
}

impl<'a> Cluster<'a> {
    pub(super) fn of(
        view: &'a View,
        nodes: &'a NodeSummary,
        awaited: &'a BTreeMap<Name, Name>,
        new_slots: usize,
        now: Time,
    ) -> Cluster<'a> {
        Cluster {
            view,
            now,
            places: Placements::of(view, nodes, now),
            pools: None,
            awaited,
            new_slots,
            roster: Rc::default(),
            paused: false,
            is_resized: false,
            urgent: Vec::new(),
            plan: Plan::default(),
            mobility: Mobility::default(),
            is_deferred: false,
        }
    }

    /// Plans one group, which need not be in the spec.
    pub(super) fn plan_group(&mut self, name: &Name) -> GroupPlan {
        let (roster, wanted) = (self.begin(name), self.view.groups.get_key_value(name));
        let members = roster.members(name);
        let is_gone = wanted.is_none() && members.is_empty();
        if keep::as_assigned(self, name) {
            self.plan.held.retain(|_| !is_gone);
        } else {
            match wanted {
                Some((name, wanted)) => Turn::of(self, name, wanted, members).take(),
                None if is_gone => forget::group(self, name),
                None => members.iter().for_each(|member| leave::remove(self, member, 0, "its group was removed", None)),
            }
            forget::parked(self);
            forget::instances(self);
        }
        if take(&mut self.is_resized) {
            self.plan.actions.retain(|planned| planned.disrupts.is_none());
        }
        let mut topics = topic::of(wanted.map(|(_, wanted)| &wanted.spec), &self.plan.held, self.is_deferred);
        topics.extend(self.places.has_searched().then_some(Topic::Room));
        // After a rename, the primary can still be an instance of the old group.
        let service = wanted.and_then(|(_, wanted)| wanted.spec.service.as_ref());
        topics.extend(
            service.filter(|service| PrimaryState::of(self.view, service).is_some()).cloned().map(Topic::Service),
        );
        GroupPlan {
            urgent: take(&mut self.urgent),
            plan: take(&mut self.plan),
            mobility: take(&mut self.mobility),
            is_deferred: take(&mut self.is_deferred),
            topics,
        }
    }

    /// The first step of a move to an emptier node, for a group that is [`Mobility::Movable`].
    pub(super) fn plan_move(&mut self, name: &Name) -> Option<Planned> {
        let (name, wanted) = self.view.groups.get_key_value(name).filter(|_| !self.places.lightest().is_empty())?;
        let roster = self.begin(name);
        Turn::of(self, name, wanted, roster.members(name)).rebalance();
        self.plan.actions.pop()
    }

    /// Whether a search for a place can now end differently than the view alone would have it.
    pub(super) fn has_less_room(&self) -> bool {
        self.new_slots == 0 || self.places.has_changed()
    }

    pub(super) fn pools(&mut self) -> &Pools<'a> {
        self.pools.get_or_insert_with(|| Pools::of(self.view))
    }

    fn begin(&mut self, name: &Name) -> Rc<Roster<'a>> {
        let view = self.view;
        let mut after = view.groups.get(name).into_iter().flat_map(|wanted| &wanted.spec.after);
        self.paused = is_paused(view, self.now) || after.any(|object| once::unfinished(view, object).is_some());
        self.places.begin();
        self.roster = Rc::new(Roster::of_group(view, name));
        self.roster.clone()
    }
}

/// Whether `regrow pause` holds planned changes back now.
pub fn is_paused(view: &View, now: Time) -> bool {
    view.pause.as_ref().is_some_and(|pause| pause.until.is_none_or(|until| until > now))
}
