//! The turn of a group that runs once: start it, wait for its end, and save the result.

use super::leave;
use super::turn::Turn;
use crate::exit::ending;
use crate::lifecycle::once;
use crate::roster::Member;
use regrow_model::desired::{self, Goal};
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::observed::{self, Bad, GoodGroup, Phase, Stage};
use regrow_model::{Kind, Ref};
use regrow_plan::record;

impl Turn<'_, '_> {
    pub(super) fn run_once(mut self) {
        let has_ended = once::result(self.cluster.view, self.name).is_some();
        if self.members.is_empty() && !has_ended && !self.cluster.paused {
            self.create(1);
        }
        for member in self.members {
            if has_ended || member.assignment.version != self.target.version {
                leave::remove(self.cluster, member, 0, "its version is not wanted any more", Some(&self.wanted.cause));
            } else if let Some(life) = member.life().filter(|_| member.is_dead()) {
                self.conclude(failure(member, life));
            } else if member.life().is_none() {
                self.settle(member, 0);
            }
        }
    }

    fn conclude(&mut self, failure: Option<String>) {
        let (object, mut status) = (Ref::new(Kind::Group, self.name), observed::Group::default());
        let (version, now, desired::Group { cause, .. }) = (self.target.version, self.cluster.now, self.wanted);
        let (kind, message) = match failure {
            None => {
                status.good =
                    Some(GoodGroup { version, group: self.wanted.clone(), jobs: Default::default(), at: now });
                (EventKind::RolloutDone, format!("version {} has run", version.short()))
            }
            Some(reason) => {
                let message = format!("version {} failed, and is not started again: {reason}", version.short());
                status.bad.push(Bad { version, stage: Stage::Health, reason, since: now, cause: cause.clone() });
                (EventKind::Held, message)
            }
        };
        let changes = vec![Change::Put(Record::Group(self.name.clone(), Box::new(status)))];
        let mut planned = record(object.clone(), changes, format!("save the result of group {}", self.name), cause);
        planned.events.push(Draft::new(kind, object, message, cause));
        self.cluster.plan.actions.push(planned);
    }
}

fn failure(member: &Member<'_>, life: &observed::Instance) -> Option<String> {
    let id = member.id;
    match (&life.error, life.exit.as_ref().filter(|_| life.phase == Phase::Exited)) {
        (Some(error), _) => Some(error.text.clone()),
        (None, None) => {
            Some(format!("node {} failed while {id} ran, and it is not known how far that came", life.node))
        }
        (None, Some(_)) if member.assignment.goal != Goal::Run => Some(format!("{id} was stopped before its end")),
        (None, Some(exit)) => (exit.code != Some(0)).then(|| format!("{id} {}", ending(exit))),
    }
}
