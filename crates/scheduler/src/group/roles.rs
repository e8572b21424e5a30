//! The rules that a primary adds to the stops of a group's instances.

use super::home;
use super::turn::Turn;
use crate::roster::Member;
use regrow_model::Time;
use regrow_model::desired::Goal;
use regrow_model::plan::Rule;
use regrow_model::primary::{ELECTION_TIME, PrimaryState};

/// The state of a group's roles.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ElectionState {
    /// Its service has no `primary` check.
    Unused,
    /// One instance is the primary.
    Settled,
    /// The program is choosing a primary. Its replicas can fail their checks meanwhile, and a stop could hit the best candidate.
    Electing { until: Time },
    /// It has found none. No restarted instance may become healthy before the others have restarted too.
    Stalled,
}

impl<'a> Turn<'_, 'a> {
    pub(super) fn roles(&self) -> ElectionState {
        let spec = &self.wanted.spec;
        let Some(primary) = spec.service.as_ref().and_then(|service| PrimaryState::of(self.cluster.view, service))
        else {
            return ElectionState::Unused;
        };
        if primary.is_confirmed() {
            return ElectionState::Settled;
        }
        let since = self.status.and_then(|status| status.without_primary_since).unwrap_or(self.cluster.now);
        let until = since.after(ELECTION_TIME);
        if spec.size > 1 && self.cluster.now < until {
            ElectionState::Electing { until }
        } else {
            ElectionState::Stalled
        }
    }

    /// Holds the stop of any instance during a switchover or an election.
    pub(super) fn awaits_new_primary(&mut self, member: &Member<'a>) -> bool {
        match self.roles() {
            ElectionState::Unused => false,
            ElectionState::Electing { until } => {
                self.hold_stop(member, "the group may be electing a primary".to_owned(), until);
                true
            }
            ElectionState::Settled | ElectionState::Stalled => self.members.iter().any(Member::is_switching_over),
        }
    }

    /// Holds the stop of the primary while a replica restarts, because that one may be the only successor.
    pub(super) fn awaits_replicas(&mut self, primary: &Member<'a>, kept: &[Member<'a>]) -> bool {
        let patience = self.wanted.spec.update.health_within.0;
        for other in kept.iter().filter(|other| !other.is_available()) {
            let is_stopping = other.assignment.goal != Goal::Run && other.is_live();
            if is_stopping {
                return true;
            }
            let can_run = home::why_not(self.cluster.view, other.id, &other.assignment.node).is_none();
            let until = other.assignment.at.after(patience);
            if can_run && other.assignment.crashes == 0 && self.cluster.now < until {
                self.hold_stop(primary, format!("it is the primary, and the replica {} is starting", other.id), until);
                return true;
            }
        }
        false
    }

    fn hold_stop(&mut self, member: &Member<'a>, why: String, until: Time) {
        self.hold(member.id, Rule::After, format!("stop {}", member.id), why, Some(until));
        self.cluster.plan.recheck(until);
    }
}
