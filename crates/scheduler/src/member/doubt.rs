//! Whether so many nodes seem to have failed at once that it is more likely the network than the nodes.

use super::withdrawal::FRESH;
use regrow_model::{Name, Standing, Time, View, observed};
use std::time::Duration;

/// After a partition all workers are back within this time. The first ones count as failed for so long, or else the last ones
/// would be replaced.
const RETURN_SPREAD: Duration = Duration::from_secs(10);

/// How many of the cluster's nodes look dead from here.
#[derive(Clone, Debug, PartialEq)]
pub struct FailedShare {
    /// Those that look dead.
    pub(crate) dead: u32,
    /// All that are counted.
    pub(crate) all: u32,
    /// The share above which it is a partition.
    pub(crate) share: f64,
    /// When a death that is counted is counted no more.
    pub(crate) until: Option<Time>,
}

impl FailedShare {
    /// Counts members with an agent of ours. One looks dead that is recorded as failed, or that gossip here suspects or
    /// calls failed, or that gossip here does not know and whose lease has ended. Not counted are those that have left,
    /// and deaths of long ago whose instances have their place elsewhere.
    pub fn of(view: &View, now: Time) -> FailedShare {
        let share = view.cluster.as_ref().map(|cluster| cluster.governor.freeze.share);
        let share = share.unwrap_or_else(|| regrow_model::spec::Freeze::default().share);
        let mut doubt = FailedShare { dead: 0, all: 0, share, until: None };
        for (name, record) in view.members.iter().filter(|(_, record)| record.agent) {
            let Some(dead) = doubt.looks_dead(view, name, record, now) else { continue };
            doubt.all += 1;
            doubt.dead += u32::from(dead);
        }
        doubt
    }

    /// Why nothing may be taken away now, when it may not.
    pub fn why(&self) -> Option<String> {
        let much = f64::from(self.dead) > self.share * f64::from(self.all);
        much.then(|| {
            format!(
                "{} of {} nodes seem to have failed at once: the cause is more likely the network (`regrow serf force-leave NODE` \
                 removes one that has really failed)",
                self.dead, self.all
            )
        })
    }

    fn count_until(&mut self, end: Time) {
        self.until = Some(self.until.map_or(end, |sooner| sooner.min(end)));
    }

    /// `None`: it is not counted.
    fn looks_dead(&mut self, view: &View, name: &Name, record: &observed::Member, now: Time) -> Option<bool> {
        let peer = view.local.peers.by_name.get(name).filter(|_| !record.worker);
        let standing = peer.map(|peer| peer.standing);
        match record.standing {
            Standing::Left => None,
            _ if standing == Some(Standing::Left) => None,
            Standing::Alive if record.worker => {
                let settled_at = record.since.after(RETURN_SPREAD);
                let has_just_returned = record.incarnation > 1 && now < settled_at;
                if has_just_returned {
                    self.count_until(settled_at);
                }
                Some(has_just_returned || !view.nodes.contains_key(name))
            }
            Standing::Alive => Some(match peer {
                Some(peer) => peer.suspect || peer.standing == Standing::Failed,
                // Gossip is off here, or has forgotten it.
                None => !view.local.peers.by_name.is_empty() && !view.nodes.contains_key(name),
            }),
            Standing::Failed => {
                let returned = peer.is_some_and(|peer| {
                    peer.standing == Standing::Alive && peer.incarnation > record.incarnation && !peer.suspect
                });
                let fresh_until = record.since.after(FRESH);
                let placed = record.confirmed.is_some() && view.active_assignments_on(name).next().is_none();
                if placed && !returned {
                    if fresh_until <= now {
                        return None;
                    }
                    self.count_until(fresh_until);
                }
                Some(!returned)
            }
        }
    }
}
