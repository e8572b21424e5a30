//! The instances that a group with a primary has lost with their nodes: their roles end, and `rebuild_lost_after` replaces them.

use super::cluster::is_paused;
use super::turn::Turn;
use crate::roster::Member;
use crate::service::endpoint;
use crate::{data, data_slot};
use regrow_model::desired::NodeGoal;
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Key, Record};
use regrow_model::observed::{Data, Endpoint, EndpointState, Role};
use regrow_model::plan::{Held, Rule};
use regrow_model::{Entry, Name, Planned, Ref, Standing, Time, View, observed};
use regrow_plan::record;
use std::collections::BTreeSet;

impl<'a> Turn<'_, 'a> {
    /// Takes one step at most, and only while exactly one healthy instance is the primary: that has the data.
    pub(super) fn recover_lost(&mut self, kept: &[Member<'a>]) {
        let mut primaries = self.members.iter().filter(|member| member.is_primary());
        let (Some(primary), None) = (primaries.next(), primaries.next()) else { return };
        let now = self.cluster.now;
        let step = self.members.iter().find_map(|member| end_role(member, primary, now));
        let step = step.or_else(|| kept.iter().find_map(|member| self.rebuild(member, primary)));
        self.cluster.plan.actions.extend(step);
    }

    fn rebuild(&mut self, member: &Member<'a>, primary: &Member<'a>) -> Option<Planned> {
        let view = self.cluster.view;
        let id = member.id;
        let delay = self.wanted.spec.rebuild_lost_after?;
        let lost = data::of(view, id).filter(|_| data_slot::hold_reason(view, id).is_none())?;
        let verdict = verdict_on(view, &lost.node)?;
        if view.node_goals.get(&lost.node).is_some_and(|wanted| wanted.goal == NodeGoal::Drain) {
            let why = format!("a drained node is expected back; `regrow node ready {}` ends that", lost.node);
            self.hold_rebuild(member, Rule::Data, why, None);
            return None;
        }
        let due = verdict.since.after(delay.0);
        if self.cluster.now < due {
            self.cluster.plan.recheck(due);
            self.hold_rebuild(member, Rule::Data, format!("its node {} may return", lost.node), Some(due));
            return None;
        }
        if is_paused(view, self.cluster.now) {
            self.hold_rebuild(member, Rule::Pause, "the cluster is paused".to_owned(), None);
            return None;
        }
        let Some(node) = self.cluster.places.best_except(self.demand(), self.members, &self.nodes_with_data(lost))
        else {
            let why = format!(
                "no node is free of the data of group {}; add one, or delete an orphaned copy and run `regrow data forget`",
                self.name
            );
            self.hold_rebuild(member, Rule::Placement, why, None);
            return None;
        };
        let cause = &verdict.cause;
        let moved = data::moved(view, lost, node, cause, self.cluster.now);
        let message =
            format!("is rebuilt on {node} from the primary {}; its old data stays on {}", primary.id, lost.node);
        let changes = vec![Change::Put(Record::Data(id.clone(), moved))];
        let mut planned = record(Ref::instance(id), changes, format!("{id} {message}"), cause);
        planned.events.push(Draft::new(EventKind::MoveAsked, Ref::instance(id), message, cause));
        // Neither may its node return in this moment, nor the primary fail.
        planned.given.extend([Key::Member(lost.node.clone()), Key::Node(lost.node.clone())]);
        planned.given.extend(primary.endpoint.map(|(service, _)| Key::Endpoint(service.clone(), primary.id.clone())));
        Some(planned)
    }

    /// A second copy on a node adds no safety, and an outdated one at the same path would prevent the start.
    fn nodes_with_data(&self, lost: &Data) -> BTreeSet<&'a Name> {
        let mut nodes = BTreeSet::from_iter(self.members.iter().map(|member| &member.assignment.value.node));
        for data in self.members.iter().filter_map(|member| data::of(self.cluster.view, member.id)) {
            let in_the_way = data.value.datasets.iter().filter(|dataset| lost.current(&dataset.location).is_some());
            nodes.extend(in_the_way.map(|dataset| &dataset.node));
            nodes.insert(&data.value.node);
        }
        nodes
    }

    fn hold_rebuild(&mut self, member: &Member<'a>, rule: Rule, why: String, until: Option<Time>) {
        let what = format!("rebuild {} on another node", member.id);
        self.cluster.plan.held.push(Held { object: Ref::instance(member.id), what, rule, why, until });
    }
}

/// Otherwise a lost primary would get connections again whenever its successor has a problem.
fn end_role(member: &Member<'_>, primary: &Member<'_>, now: Time) -> Option<Planned> {
    let (service, old) = member.endpoint?;
    if old.state != EndpointState::Down || old.role != Some(Role::Primary) {
        return None;
    }
    let mut changes = Vec::new();
    endpoint::put(&mut changes, service, member.id, Endpoint { role: None, ..Endpoint::clone(old) }, now);
    let object = Ref::instance(member.id);
    let message = format!("is no longer the primary of service {service}: {} has taken over", primary.id);
    let mut planned = record(object.clone(), changes, format!("{} {message}", member.id), &old.cause);
    planned.events.push(Draft::new(EventKind::RoleChanged, object, message, &old.cause));
    Some(planned)
}

/// The record of a node that has failed or left.
fn verdict_on<'a>(view: &'a View, node: &Name) -> Option<&'a Entry<observed::Member>> {
    let verdict = view.members.get(node).filter(|_| !view.nodes.contains_key(node))?;
    let is_gone = verdict.standing == Standing::Left || view.is_lost(node);
    is_gone.then_some(verdict)
}
