//! When the reconciler plans, and which of the planned actions it begins.

use super::Reconciler;
use crate::reconcile::cache::PlanCache;
use crate::reconcile::limits;
use crate::reconcile::plans::Plans;
use regrow_model::desired::Assignment;
use regrow_model::key::{Change, Record};
use regrow_model::plan::Rule;
use regrow_model::{Action, Held, InstanceId, Kind, Plan, Planned, Time};
use std::cell::LazyCell;

impl Reconciler {
    /// The plan of the next poll, and the plan without a cache; `None` if that poll does not plan. The simulator checks that
    /// they are the same.
    pub fn plan_both_ways(&self, now: Time) -> Option<[Plan; 2]> {
        let is_due = |object| self.busy[object].stage.is_due(self.view.revision, now);
        let plan = |mut cache: PlanCache| {
            let new_slots = if self.creating.iter().all(is_due) { self.batch_size() } else { 0 };
            cache.plans(&self.view, &self.node, self.leads(), new_slots, now).merged()
        };
        (self.must_plan(now) || self.busy.keys().any(is_due))
            .then(|| [self.cache.clone(), PlanCache::default()].map(plan))
    }

    pub(super) fn must_plan(&self, now: Time) -> bool {
        self.adopted && (self.dirty || self.recheck_at.is_some_and(|at| at <= now))
    }

    pub(super) fn plan_everything(&mut self) {
        self.cache = PlanCache::default();
        self.dirty = true;
    }

    /// How many slots the next plan may create. None while a batch is in flight: the view shows its ports as free.
    pub(super) fn new_slots(&self) -> usize {
        if self.creating.is_empty() { self.batch_size() } else { 0 }
    }

    /// Slots that the store refuses are planned again and again, and must not fill the batch.
    fn batch_size(&self) -> usize {
        limits::NEW_SLOTS_AT_ONCE + self.cooling.count()
    }

    /// The node's own plan, and the cluster's where this node leads.
    pub(super) fn carry_out(&mut self, Plans { node, cluster }: Plans, now: Time) {
        self.recheck_at = node.recheck_at.into_iter().chain(cluster.recheck_at).min();
        self.set_held(node.held.into_iter().chain(cluster.held).collect());
        let own = self.arrival.clone().into_iter().chain(node.actions).map(|planned| (planned, None));
        let actions = own.chain(cluster.actions.into_iter().map(|planned| (planned, self.lead)));
        let ready: Vec<_> = {
            let waits = self.waits_for_view();
            actions.filter(|(planned, _)| !self.busy.contains_key(&planned.object) && !waits(planned)).collect()
        };
        for (planned, fence) in ready {
            if fence.is_some() && self.deciding.len() >= limits::DECISIONS_IN_FLIGHT_MAX {
                break;
            }
            // A plan can have two actions for one object.
            if self.busy.contains_key(&planned.object) {
                continue;
            }
            if let Some(until) = self.cooling.until(&planned.object, now) {
                self.recheck_at = Some(self.recheck_at.map_or(until, |sooner| sooner.min(until)));
                continue;
            }
            if fence.is_some() {
                self.deciding.insert(planned.object.clone());
            }
            if assignment(&planned).is_some_and(|(id, _)| !self.view.assignments.contains_key(id)) {
                self.creating.insert(planned.object.clone());
            }
            self.dispatch(planned, fence, now);
        }
    }

    /// A plan that may create no slots does not say why a group finds no place, so the last reasons stay.
    fn set_held(&mut self, mut held: Vec<Held>) {
        if !self.creating.is_empty() {
            let is_about_start = |it: &Held| {
                it.object.kind == Kind::Group && matches!(it.rule, Rule::Placement | Rule::Data | Rule::After)
            };
            held.retain(|it| !is_about_start(it));
            held.extend(self.held.drain(..).filter(is_about_start));
        }
        self.held = held;
    }

    /// Tells whether an action must wait until the view shows what is in flight.
    fn waits_for_view(&self) -> impl Fn(&Planned) -> bool {
        let in_flight = || self.busy.values().filter_map(|busy| busy.planned.as_ref());
        // The governor weighed this plan against the view; a disruption that the view does not show yet would be
        // weighed twice. An exit that the store has refused would not be weighed at all.
        let unsettled = !self.unrecorded.is_empty() || in_flight().any(|planned| planned.disrupts.is_some());
        // In the same way, the room and the port that an assignment in flight takes would be given away twice.
        let is_assigning = |planned: &Planned| planned.action.assigned_node().is_some();
        let is_booking = LazyCell::new(move || {
            in_flight().any(is_assigning) && self.view.groups.values().any(|group| !group.spec.needs.is_empty())
        });
        move |planned| {
            unsettled && planned.disrupts.is_some()
                || is_assigning(planned) && *is_booking
                || !self.creating.is_empty() && self.takes_port(planned)
        }
    }

    fn takes_port(&self, planned: &Planned) -> bool {
        assignment(planned)
            .is_some_and(|(id, next)| !self.view.assignments.ids_at(&next.address, next.port).contains(id))
    }
}

/// The assignment that an action writes.
fn assignment(planned: &Planned) -> Option<(&InstanceId, &Assignment)> {
    let Action::Record { changes } = &planned.action else { return None };
    changes.iter().find_map(|change| {
        let Change::Put(Record::Assignment(id, next)) = change else { return None };
        Some((id, &**next))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reconcile::{Input, Output};
    use regrow_model::{Key, Revision};
    use regrow_plan::StoreChange;
    use regrow_scheduler::world::{Fate, World, id, name};
    use serde_json::json;

    /// A leader on a node without instances.
    fn leader(world: &World) -> Reconciler {
        let new = Reconciler::new(name("n0"), Default::default(), Default::default());
        let mut leader = Reconciler { view: world.view.clone(), adopted: true, ..new };
        leader.input(Input::Led(Some(Revision(1))), world.now);
        leader
    }

    fn commits(leader: &mut Reconciler, now: Time) -> usize {
        leader.dirty = true;
        leader.poll(now).iter().filter(|output| matches!(output, Output::Commit { .. })).count()
    }

    #[test]
    fn both_ways_differ_when_the_cache_misses_a_change() {
        let mut world = World::web(json!({}));
        world.settle();
        let mut leader = leader(&world);
        assert_eq!(commits(&mut leader, world.now), 0);
        world.kill(&id("web-0"));
        (leader.view, leader.dirty) = (world.view.clone(), true);
        let [cached, full] = leader.plan_both_ways(world.now).unwrap();
        assert_eq!((cached.actions.len(), full.actions.len()), (0, 1));
    }

    /// Also when nothing else happens.
    #[test]
    fn a_backlog_of_events_is_pruned() {
        use regrow_model::limits::{EVENTS_KEPT, OLDER_EVENTS_KEPT};
        let mut world = World::web(json!({}));
        world.settle();
        let (event, kept) = (Box::new(world.events[0].1.clone()), EVENTS_KEPT + OLDER_EVENTS_KEPT);
        for at in 0..kept + 1_000 {
            world.put(Record::Event(regrow_model::EventId::new(Time(at as u64), 0, &event.node), event.clone()));
        }
        let mut leader = leader(&world);
        for expected in [limits::PRUNES_IN_FLIGHT_MAX, 1, 1, 0] {
            let outputs = leader.poll(world.now);
            assert_eq!(outputs.len(), expected);
            for output in outputs {
                let Output::Commit { ticket, transaction } = output else { panic!("{output:?}") };
                let revision = Revision(leader.view.revision.0 + 1);
                let removal = |it: &Change| StoreChange { key: it.key().to_string(), value: None, revision };
                leader.input(Input::Committed { ticket, result: Ok(revision) }, world.now);
                leader.input(
                    Input::Changed { changes: transaction.changes.iter().map(removal).collect(), revision },
                    world.now,
                );
            }
        }
    }

    #[test]
    fn commits_in_flight_are_bounded() {
        let mut world = World::web(json!({"size": 600}));
        let mut first = leader(&world);
        assert_eq!([(); 2].map(|()| commits(&mut first, world.now)), [limits::NEW_SLOTS_AT_ONCE, 0]);

        world.round(|_| Fate::Done);
        world.view.delete(&Key::DesiredGroup(name("web")));
        let mut second = leader(&world);
        assert_eq!([(); 2].map(|()| commits(&mut second, world.now)), [limits::DECISIONS_IN_FLIGHT_MAX, 0]);
    }
}
