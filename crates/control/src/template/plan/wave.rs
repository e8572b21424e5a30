//! At most `wave` nodes load a template at a time, and the first failure stops the others.
//!
//! There is no lock. A node records that it is queued, and starts when few enough nodes are active or were queued at an
//! earlier revision. Its view has its own record by then, and so all earlier ones: of the nodes that are active
//! together, the last one to queue has counted all others.
//!
//! A node that has failed tries the following changes alone, until one of them works.

use super::Step;
use regrow_model::key::{Change, Record};
use regrow_model::observed::{self, Phase, Turn};
use regrow_model::plan::Rule;
use regrow_model::{Key, Plan, Planned};

impl Step<'_> {
    /// The next step, unless this node has a place in the wave that it does not need any more.
    pub(super) fn next_in_wave(&self, plan: &mut Plan) {
        let mut own = Plan::default();
        self.next(&mut own);
        let leaves = match self.status.turn {
            None => false,
            Some(Turn::Queued) => own.actions.is_empty() && own.held.iter().all(|held| held.rule != Rule::Wave),
            Some(Turn::Active) => !self.is_loading() || own.actions.is_empty() && !self.has_reader(),
        };
        if leaves {
            let why = "its turn in the wave is over".to_owned();
            own.actions = vec![self.record(self.with_turn(None), why, self.template.cause.clone())];
        }
        plan.merge(own);
    }

    pub(super) fn install_in_turn(&self, install: Planned, plan: &mut Plan) {
        match (self.template.spec.wave, self.status.turn) {
            (None, _) | (_, Some(Turn::Active)) => plan.actions.push(install),
            (Some(_), None) => {
                plan.actions.push(self.record(self.with_turn(Some(Turn::Queued)), install.why, install.cause))
            }
            (Some(size), Some(Turn::Queued)) => match self.reason_to_wait(size) {
                Some(why) => self.hold(Rule::Wave, &why, None, plan),
                None => {
                    let active = Box::new(self.with_turn(Some(Turn::Active)));
                    let intent = vec![Change::Put(Record::Template(self.name.clone(), self.node.clone(), active))];
                    plan.actions.push(Planned { intent, ..install });
                }
            },
        }
    }

    fn reason_to_wait(&self, size: u32) -> Option<String> {
        let view = self.view;
        let queued_at = view.revision_of(&Key::Template(self.name.clone(), self.node.clone()));
        let is_canary = failure(&self.status).is_some() && !view.node_goals.contains_key(self.node);
        let mut ahead = Vec::new();
        for ((_, node), other) in
            view.template_status.iter().filter(|((name, node), _)| name == self.name && node != self.node)
        {
            let (is_active, is_drained) = (other.turn == Some(Turn::Active), view.node_goals.contains_key(node));
            let is_running = view.nodes.get(node).is_some_and(|it| !it.away) && !view.is_unreachable(node);
            let counts = !is_drained && (view.nodes.contains_key(node) || view.is_unreachable(node));
            let failed = failure(other).filter(|_| counts);
            // The change may be what has cut it off.
            if counts && !is_running && (is_active || failed.is_some()) {
                return Some(format!(
                    "stopped: node {node} went down in its turn; start its agent, or run `regrow node remove {node}`"
                ));
            }
            if let Some(why) = failed.filter(|_| !is_canary) {
                return Some(format!("stopped: it has failed on node {node}: {why}"));
            }
            let is_earlier = other.turn.is_some() && other.revision < queued_at && (!is_canary || failed.is_some());
            if is_running && (is_active || is_earlier) {
                ahead.push((!is_active, other.revision, node));
            }
        }
        let (.., first) = ahead.iter().min().filter(|_| ahead.len() >= size as usize)?;
        Some(format!("it is the turn of node {first}; this node is number {} in the queue", ahead.len() + 1))
    }

    fn is_loading(&self) -> bool {
        self.status.written.as_ref().is_some_and(|written| self.is_astray(written) || self.is_to_be_loaded(written))
    }

    /// A group that has not started here may wait for the files on another node.
    fn has_reader(&self) -> bool {
        let Some(group) = self.template.spec.reload.as_ref().and_then(|reload| reload.group.as_ref()) else {
            return true;
        };
        let mut here = self.view.instances.iter().filter(|(id, it)| id.group == *group && it.node == *self.node);
        here.any(|(_, it)| it.phase != Phase::Exited)
    }

    fn with_turn(&self, turn: Option<Turn>) -> observed::Template {
        observed::Template { turn, ..self.status.clone() }
    }
}

/// Why rendered files have failed on a node. What does not render, every node finds out without harm.
fn failure(status: &observed::Template) -> Option<&str> {
    let problem = status.problem.as_ref().filter(|it| it.digest.is_some() && it.stage != observed::Stage::Guard)?;
    Some(problem.reason.lines().next().unwrap_or_default())
}
