//! The update of a database with an absent replica. Stopping another replica could cost the quorum, so the update waits,
//! perhaps for days. A release does not wait with it.

use super::home;
use crate::roster::{Member, Roster};
use regrow_model::{InstanceId, Name, View};

/// The absent replica that a group's update waits for, if all others serve and the update can go no further.
pub fn awaited_replica(view: &View, name: &Name) -> Option<InstanceId> {
    let wanted = view.groups.get(name).filter(|wanted| wanted.spec.has_data())?;
    let version = wanted.version();
    let status = view.group_status.get(name).filter(|status| status.good.is_some())?;
    status.rollout.as_ref().filter(|rollout| rollout.version == version)?;

    let is_absent = |member: &&Member<'_>| {
        let has_no_node = member.lost || home::why_not(view, member.id, &member.assignment.node).is_some();
        has_no_node && !member.is_available()
    };
    let roster = Roster::of_group(view, name);
    let (absent, present): (Vec<_>, Vec<&Member<'_>>) = roster.members(name).iter().partition(is_absent);
    let serves =
        present.len() >= wanted.spec.floor().max(1) as usize && present.iter().all(|member| member.is_available());
    let may_stop_one =
        absent.len() < wanted.spec.max_unavailable() as usize && present.len() > wanted.spec.floor() as usize;
    let goes_on = may_stop_one && present.iter().any(|member| member.assignment.version != version);
    absent.first().filter(|_| serves && !goes_on).map(|member| member.id.clone())
}
