//! A group with a record that this agent does not understand: its instances run on as they were assigned.

use super::assign::wait;
use super::cluster::Cluster;
use super::leave;
use crate::unknown;
use regrow_model::desired::{Assignment, Goal};
use regrow_model::event::{Draft, EventKind};
use regrow_model::spec::Backoff;
use regrow_model::{Key, Kind, Name, Ref};

/// Restarts what has ended, and changes nothing else. False: the group is understood, and is planned as usual.
pub(super) fn as_assigned(cluster: &mut Cluster<'_>, name: &Name) -> bool {
    let Some(held) = unknown::held(cluster.view, &Ref::new(Kind::Group, name)) else { return false };
    cluster.plan.held.push(held);
    for member in cluster.roster.members(name) {
        let (id, before) = (member.id, member.assignment);
        let is_known =
            [Key::Assignment, Key::Instance].iter().all(|key| !cluster.view.unknown.contains_key(&key(id.clone())));
        let has_ended = is_known && before.goal == Goal::Run && member.is_dead() && !member.lost;
        let Some(ended) = member.life().filter(|_| has_ended) else { continue };
        let backoff = Backoff::default();
        let ran_long = ended.since.since(before.at.max(before.not_before)) >= backoff.reset.0;
        let crashes = if ran_long { 1 } else { before.crashes.saturating_add(1) };
        let next = Assignment {
            incarnation: before.incarnation.saturating_add(1),
            crashes,
            not_before: ended.since.after(wait(&backoff, crashes, id, before.incarnation)),
            cause: ended.cause.clone(),
            at: cluster.now,
            ..Assignment::clone(before)
        };
        let message = format!("assigned as before, incarnation {}", next.incarnation);
        let mut planned = leave::put(member, next, format!("{id} has ended"));
        planned.events.push(Draft::new(EventKind::Assigned, Ref::instance(id), message, &ended.cause));
        cluster.urgent.push(planned);
    }
    true
}
