//! Plans only those instances of a node that may need a step.

use super::plan_from;
use crate::roster::{Member, Roster};
use regrow_model::desired::Goal;
use regrow_model::observed::{EndpointState, Phase};
use regrow_model::{InstanceId, Name, Plan, Time, View};
use std::collections::BTreeSet;

/// Its owner reports each change of an instance's records, or replaces it with a new one.
#[derive(Clone, Debug, Default)]
pub struct Cache {
    /// The instances that have changed, or were not at rest in the last plan. `None`: there was no plan yet.
    active: Option<BTreeSet<InstanceId>>,
}

impl Cache {
    /// The same as [`super::plan`].
    pub fn plan(&mut self, view: &View, node: &Name, now: Time) -> Plan {
        let roster = match &self.active {
            Some(ids) => Roster::of_instances(view, ids.iter()),
            None => Roster::around(view, node),
        };
        let members = roster.groups().flat_map(|(_, members)| members).chain(&roster.parked);
        let active = members.filter(|member| !is_at_rest(member)).map(|member| member.id);
        let active = active.chain(roster.orphans.iter().map(|(id, _)| *id));
        let active = active.filter(|id| is_on(view, node, id)).cloned().collect();
        let plan = plan_from(view, &roster, node, now);
        self.active = Some(active);
        plan
    }

    /// A record of an instance has changed.
    pub fn changed(&mut self, view: &View, node: &Name, id: &InstanceId) {
        if let Some(active) = self.active.as_mut().filter(|_| is_on(view, node, id)) {
            active.insert(id.clone());
        }
    }
}

fn is_on(view: &View, node: &Name, id: &InstanceId) -> bool {
    view.assignments.is_on(node, id) || view.instances.is_on(node, id)
}

/// Whether it needs no step until one of its own records changes.
fn is_at_rest(member: &Member<'_>) -> bool {
    member.assignment.goal == Goal::Run
        && member
            .life()
            .is_some_and(|it| it.phase == Phase::Running && !it.is_booting() && it.node == member.assignment.node)
        && member.endpoint.is_none_or(|(_, endpoint)| endpoint.state == EndpointState::Passing)
}
