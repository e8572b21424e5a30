//! The turn of a group with a canary. That is one more instance, which stays until the rollout has ended.

use super::balance::Mobility;
use super::turn::Turn;
use super::{leave, status};
use crate::canary;
use crate::lifecycle::target::Target;
use crate::roster::Member;
use regrow_model::desired::Goal;

impl<'a> Turn<'_, 'a> {
    /// Whether its instances other than the canary must stay of the good version.
    pub(super) fn waits_for_canary(&self) -> bool {
        canary::is_pending(self.cluster.view, self.name)
            || self.cluster.awaited.contains_key(self.name) && self.members.iter().any(|it| self.is_canary(it))
    }

    pub(super) fn take_with_canary(mut self) {
        let (canaries, regular): (Vec<Member<'a>>, Vec<_>) =
            self.members.iter().partition(|member| member.assignment.canary.is_some());
        let good = self.status.and_then(|status| status.good.as_ref()).filter(|_| self.waits_for_canary());
        let has_begun = self.rollout().is_some();
        let current = canaries.iter().find(|it| (has_begun || good.is_some()) && self.is_canary(it));

        let newest = self.target.clone();
        let target = good.map_or(newest.clone(), |good| Target::good(self.wanted, good));
        let changing = match good {
            Some(good) => regular.iter().any(|member| member.assignment.version != good.version),
            None => has_begun,
        };
        let mut others = self.part(&regular, target);
        let slots = others.slots(changing);
        status::update(others.cluster, others.name, others.wanted, &newest, &slots.kept, current);
        let created = others.advance(slots, changing);
        self.cluster.mobility = Mobility::Fixed;

        let serving = u32::try_from(regular.iter().filter(|it| it.is_available()).count()).unwrap_or(u32::MAX);
        for stale in canaries.iter().filter(|it| current.is_none_or(|current| current.id != it.id)) {
            // As the last one that serves, it is better than none.
            let is_needed = serving == 0 && stale.is_available() && self.wanted.spec.size > 0;
            if is_needed {
                continue;
            }
            let planned = self.cluster.plan.actions.len();
            leave::remove(self.cluster, stale, serving, "the canary has ended", Some(self.target.cause));
            // A version that was given up must not go on serving because of a pause, or a spent budget.
            if stale.assignment.version != self.target.version && serving >= self.wanted.spec.floor() {
                self.cluster.plan.actions[planned..].iter_mut().for_each(|it| it.disrupts = None);
            }
        }
        self.share = self.wanted.spec.update.canary.map(|it| it.share).or(current.and_then(|it| it.assignment.canary));
        match current {
            Some(member) => _ = self.settle(member, serving),
            None if good.is_some() && has_begun && canaries.is_empty() && created == 0 && !self.cluster.paused => {
                self.create(1);
            }
            None => {}
        }
    }

    /// Whether it is the canary of the newest version, and can stay where it is.
    fn is_canary(&self, member: &Member<'a>) -> bool {
        let assignment = member.assignment;
        let is_current = assignment.canary.is_some() && assignment.version == self.target.version;
        is_current && assignment.goal == Goal::Run && !self.is_displaced(member)
    }
}
