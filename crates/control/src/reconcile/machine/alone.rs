//! A node without the store: it restarts what crashes, and corrects its own view for DNS and Consul's API.

use super::Reconciler;
use crate::reconcile::busy::{Origin, Stage};
use regrow_model::key::Record;
use regrow_model::observed::{Endpoint, EndpointState, Phase};
use regrow_model::registry::{Id, Unsaved};
use regrow_model::{Action, InstanceId, Key, Observation, Outcome, Ref, Time, View};
use regrow_scheduler::exit::unasked;
use regrow_scheduler::instance;
use regrow_scheduler::service::role;
use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

/// Time from an exit to a restart without the store. A store that only elects a leader is back sooner, and then the endpoint
/// leaves the rotation first. It also slows a crash loop.
const PATIENCE: Duration = Duration::from_secs(3);

/// The facts about a node that the store does not have yet.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Overlay {
    failing: Vec<InstanceId>,
    registry: Arc<Unsaved>,
}

impl Overlay {
    /// Whether the store has everything.
    pub fn is_empty(&self) -> bool {
        self.failing.is_empty() && self.registry.is_empty()
    }
}

impl Reconciler {
    /// The facts that the store lacks.
    pub fn overlay(&self) -> Overlay {
        let failing = self.unrecorded.iter().filter(|id| self.is_failing(&Ref::instance(id))).cloned().collect();
        Overlay { failing, registry: self.view.local.unsaved.clone() }
    }

    /// The view with the [`Overlay`], for the answers of this node. Planners never see it.
    pub fn local_view(&self) -> Cow<'_, View> {
        let overlay = self.overlay();
        if overlay.is_empty() {
            return Cow::Borrowed(&self.view);
        }
        let (mut view, revision, node) = (self.view.clone(), self.view.revision, Id::from(&self.node));
        for (service, endpoints) in self.view.endpoints.iter() {
            let failing = overlay.failing.iter().filter_map(|id| endpoints.get(id));
            for endpoint in failing.filter(|endpoint| endpoint.state == EndpointState::Passing) {
                let next = Endpoint { state: EndpointState::Failing, ..Endpoint::clone(endpoint) };
                view.put(Record::Endpoint(service.clone(), next.instance.clone(), Box::new(next)), revision);
            }
        }
        if let Some(record) = &overlay.registry.node {
            view.put(Record::RegisteredNode(node.clone(), Box::new(record.clone())), revision);
        }
        for (id, endpoint) in overlay.registry.endpoints.clone() {
            match endpoint {
                Some(endpoint) => view.put(Record::Registration(node.clone(), id, Box::new(endpoint)), revision),
                None => view.delete(&Key::Registration(node.clone(), id)),
            }
        }
        Cow::Owned(view)
    }

    /// Whether the newest news about an instance is bad. The results of checks that wait replace the one that was refused.
    fn is_failing(&self, object: &Ref) -> bool {
        let waiting = self.waiting.get(object).map_or(&[][..], Vec::as_slice);
        let is_bad = |seen: &Observation| match seen {
            Observation::Checked { passing: false, service, instance, check, .. } => {
                !role::is_failed_by_replica(&self.view, service, instance, check)
            }
            other => matches!(other, Observation::Exited { .. } | Observation::Ending { .. }),
        };
        let refused = self.busy.get(object).is_some_and(|busy| match &busy.stage {
            Stage::Recording { origin, .. } | Stage::Waiting { origin, .. } => match origin {
                Origin::Seen(seen, _) => is_bad(seen) && !waiting.iter().any(|newer| super::same_question(seen, newer)),
                Origin::Outcome(outcome) => !matches!(outcome, Outcome::Started { .. }),
            },
            Stage::Acting { .. } => true,
            Stage::Intending | Stage::Settling { .. } => false,
        });
        refused || waiting.iter().any(is_bad)
    }

    /// Called when the store has refused an object's record. Restarts an instance that has ended.
    pub(super) fn go_on_alone(&mut self, object: &Ref, now: Time) {
        let Some(id) = object.instance_id() else { return };
        self.unrecorded.insert(id.clone());
        let Some(busy) = self.busy.get(object) else { return };
        let Stage::Waiting { origin, failures, .. } = &busy.stage else { return };
        let life = self.view.instances.get(&id).map(|life| life.incarnation);
        let exit_of = |seen: &Observation| match seen {
            Observation::Exited { incarnation, exit, .. } if Some(*incarnation) == life => Some(exit.clone()),
            _ => None,
        };
        let exit = match origin {
            Origin::Seen(seen, _) => exit_of(seen),
            Origin::Outcome(_) => None,
        };
        let exit = self.waiting.get(object).into_iter().flatten().find_map(exit_of).or(exit);
        let why = match (exit, origin, &busy.planned) {
            (Some(exit), ..) if now >= exit.at.after(PATIENCE) => {
                format!("{} while the store did not answer", unasked(&exit))
            }
            (None, Origin::Outcome(Outcome::Failed { .. }), Some(planned))
                if matches!(planned.action, Action::Start { .. }) && super::backoff(*failures) >= PATIENCE =>
            {
                planned.why.clone()
            }
            _ => return,
        };
        if let Some(planned) = instance::restart_alone(&self.view, &self.node, &id, why, now) {
            // They are about the process that has ended.
            self.waiting.remove(object);
            self.dispatch(planned, None, now);
        }
    }

    /// Stops a process that was started although its record has ended: a commit that seemed to fail had gone through.
    pub(super) fn supersede_if_unrecorded(&mut self, object: &Ref, origin: &Origin) {
        let Origin::Outcome(Outcome::Started { .. }) = origin else { return };
        let Some(planned) = self.busy.get(object).and_then(|busy| busy.planned.as_ref()) else { return };
        let Action::Start { instance, incarnation, .. } = &planned.action else { return };
        let recorded = self.view.instances.get(instance);
        if !recorded
            .is_some_and(|it| it.node == self.node && it.incarnation == *incarnation && it.phase != Phase::Exited)
        {
            self.superseded.insert((instance.clone(), *incarnation), planned.cause.clone());
        }
    }
}
