//! The task that revokes the leases of failed nodes, and defends its own.

use super::{Fleet, LEASE};
use regrow_scheduler::member::failover::{SILENCE, candidates, is_accused};

impl Fleet<'_> {
    pub(super) fn run_failover(&mut self, host: usize) {
        let (now, judge) = (self.timeline.now(), &mut self.hosts[host]);
        let before = std::mem::take(&mut judge.silent_since);
        let Some(agent) = judge.agent.as_ref().filter(|_| judge.gossips() && self.network.store[host]) else { return };
        if is_accused(agent.view(), &judge.name) && judge.lease.is_some() {
            judge.lease = Some(now.after(LEASE));
        }
        for candidate in candidates(agent.view(), &judge.name, now) {
            let other = self.hosts.iter().position(|it| it.name == candidate.node).expect("members are hosts");
            let it = &self.hosts[other];
            if !it.paused && self.network.both_ways(host, other) && it.slots.values().any(|slot| slot.alive) {
                continue;
            }
            let since = before.get(&candidate).copied().unwrap_or(now);
            let is_unrenewed = it.lease.is_some_and(|end| end.since(now) + SILENCE < LEASE);
            let is_in_charge = self.leader.is_none_or(|(leader, _)| leader == host || leader == other);
            if now.since(since) >= SILENCE && is_unrenewed && is_in_charge {
                self.tally.revoked += 1;
                self.lease_ends(other);
            }
            self.hosts[host].silent_since.insert(candidate, since);
        }
    }
}
