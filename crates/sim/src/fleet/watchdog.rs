//! The process that stops the instances of groups with `at_most_one` when a node's lease ends, with or without its agent.

use super::Fleet;
use regrow_model::{InstanceId, Time, spec};
use std::collections::BTreeMap;

/// The files that the agent keeps for the watchdog.
#[derive(Debug, Default)]
pub(super) struct Watchdog {
    pub(super) instances: BTreeMap<InstanceId, spec::Stop>,
    /// The end of the lease.
    pub(super) deadline: Time,
    /// When its machine was last paused. Nothing can stop an instance then.
    pub(super) paused_at: Time,
}

impl Fleet<'_> {
    /// Kills the instances whose grace is over. They ignore the first signal, which is the worst case.
    pub(super) fn run_watchdog(&mut self, host: usize) {
        let (now, one) = (self.timeline.now(), &mut self.hosts[host]);
        if one.paused {
            one.watchdog.paused_at = now;
            return;
        }
        let Watchdog { instances, deadline, .. } = &one.watchdog;
        let is_alive = |id| one.slots.get(id).is_some_and(|slot| slot.alive);
        let due = instances.iter().filter(|(id, stop)| now >= deadline.after(stop.grace.0) && is_alive(*id));
        for id in due.map(|(id, _)| id.clone()).collect::<Vec<_>>() {
            self.note(|| format!("the watchdog of n{} kills {id}", host + 1));
            self.tally.fenced += 1;
            self.kill(host, id);
        }
    }
}
