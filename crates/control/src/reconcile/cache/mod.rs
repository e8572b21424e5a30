//! Runs the planners whose records have changed, and keeps the plans of the others.

use super::plans::Plans;
use super::scope::Scope;
use crate::features::PLANNERS;
use crate::template;
use regrow_model::{Name, Plan, Standing, Time, View};
use regrow_scheduler::group::{self, Topic};
use regrow_scheduler::{governor, image, instance, member, unknown};

/// The plans that are still valid. An empty cache gives the same plans, more slowly.
#[derive(Clone, Debug, Default)]
pub(super) struct PlanCache {
    verdicts: LastPlan,
    confirmations: LastPlan,
    images: LastPlan,
    features: [LastPlan; PLANNERS.len()],
    groups: Option<group::Cache>,
    instances: instance::Cache,
    planned_at: Time,
}

/// The last plan of a planner. One with actions is not kept, because actions contain the time.
#[derive(Clone, Debug, Default)]
struct LastPlan(Option<Plan>);

impl PlanCache {
    /// The plans that a node carries out. They create at most `new_slots` slots.
    pub(super) fn plans(&mut self, view: &View, node: &Name, leads: bool, new_slots: usize, now: Time) -> Plans {
        if now < self.planned_at {
            *self = PlanCache::default();
        }
        self.planned_at = now;
        let cluster = if leads { self.of_cluster(view, leads, new_slots, now) } else { Plan::default() };
        Plans { node: self.of_node(view, node, leads, now), cluster }
    }

    pub(super) fn of_node(&mut self, view: &View, node: &Name, leads: bool, now: Time) -> Plan {
        // Verdicts on nodes come first: what they change is what the others wait for.
        let mut own = self.verdicts.or_plan(now, || member::plan(view, node, leads, now));
        own.merge(unknown::spare(view, template::plan(view, node, now)));
        own.merge(self.images.or_plan(now, || image::plan(view, node, now)));
        own.merge(self.instances.plan(view, node, now));
        own
    }

    pub(super) fn of_cluster(&mut self, view: &View, leads: bool, new_slots: usize, now: Time) -> Plan {
        let mut cluster = self.confirmations.or_plan(now, || member::confirm(view, now));
        cluster.merge(self.groups.get_or_insert_with(|| group::Cache::of(view)).plan(view, new_slots, now));
        if leads {
            for (planner, last) in PLANNERS.iter().zip(&mut self.features) {
                if (planner.watches_instances)(view) {
                    last.clear();
                }
                cluster.merge(unknown::spare(view, last.or_plan(now, || (planner.plan)(view, now))));
            }
        }
        governor::admit(view, now, cluster)
    }

    /// Drops the plans that depend on a record which has changed. `own`: this node.
    pub(super) fn changed(&mut self, view: &View, own: &Name, before: &Scope, after: &Scope) {
        self.drop_plans(view, own, after);
        self.drop_turns(view, after, before);
        if before != after {
            self.drop_plans(view, own, before);
            self.drop_turns(view, before, after);
        }
    }

    /// Drops the plans that depend on which members are alive.
    pub(super) fn peers_changed(&mut self) {
        self.verdicts.clear();
        self.confirmations.clear();
    }

    fn drop_plans(&mut self, view: &View, own: &Name, scope: &Scope) {
        match scope {
            Scope::Nothing | Scope::Topic(Topic::Pools | Topic::Registry) => {}
            Scope::Slot { id, node, place, .. } => {
                self.instances.changed(view, own, id);
                // The member planners read only the instances of nodes that are gone.
                let is_gone = |node| view.members.get(node).is_some_and(|member| member.standing != Standing::Alive);
                if node.iter().chain(place.as_ref().map(|place| &place.node)).any(is_gone) {
                    self.peers_changed();
                }
                if node.as_ref() == Some(own) {
                    self.images.clear();
                }
            }
            Scope::Group(..) | Scope::Node(_) | Scope::Topic(_) | Scope::NoGroup | Scope::Everything => {
                let PlanCache { groups, instances, planned_at, .. } = std::mem::take(self);
                *self = PlanCache { groups, instances, planned_at, ..PlanCache::default() };
            }
        }
    }

    /// `other`: the scope of the same record on the other side of the change.
    fn drop_turns(&mut self, view: &View, scope: &Scope, other: &Scope) {
        let Some(groups) = &mut self.groups else { return };
        match scope {
            Scope::Nothing | Scope::NoGroup => {}
            Scope::Slot { id, service, place, .. } => {
                groups.instance_changed(&id.group);
                if let Some(service) = service {
                    groups.topic_changed(&Topic::Service(service.clone()));
                }
                if let Some(place) = place.as_ref().filter(|place| other.place() != Some(place)) {
                    groups.place_changed(view, &place.node, &place.address);
                }
            }
            Scope::Group(name, _) if scope == other => groups.group_changed(view, name),
            Scope::Node(node) => groups.node_changed(view, node),
            Scope::Topic(topic) => groups.topic_changed(topic),
            Scope::Group(..) | Scope::Everything => self.groups = None,
        }
    }
}

impl LastPlan {
    fn or_plan(&mut self, now: Time, planner: impl FnOnce() -> Plan) -> Plan {
        let plan = self.0.take().filter(|plan| plan.recheck_at.is_none_or(|at| at > now)).unwrap_or_else(planner);
        self.0 = plan.actions.is_empty().then(|| plan.clone());
        plan
    }

    fn clear(&mut self) {
        self.0 = None;
    }
}

#[cfg(test)]
mod tests;
