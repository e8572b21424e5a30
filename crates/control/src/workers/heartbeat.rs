//! The heartbeats of a session: when a worker renews its lease or leaves, and when its control node suspects it.
//!
//! `T` is a point in time on a clock that is never set.

use super::membership::SHORT_LEASE;
use regrow_model::{Key, Name, Revision, View};
use std::collections::BTreeMap;
use std::ops::{Add, Sub};
use std::time::Duration;

/// Time between two heartbeats of a worker.
pub const HEARTBEAT: Duration = Duration::from_secs(1);
/// After so long without a byte, a worker tries another control node, and a control node probes the worker.
pub const SILENCE_MAX: Duration = Duration::from_secs(3);
/// The lease is renewed when so much of it is left, whatever its length: two thirds of a short one, as in etcd's clients.
const RENEW_BEFORE: Duration = Duration::from_millis(6_667);
/// The control node is left so long before the lease ends: an election of etcd would be over, and it is enough to find another.
const LEAVE_BEFORE: Duration = Duration::from_millis(3_500);
/// A worker whose connection has closed is probed after this time, unless it has a new one.
const RECONNECT_MAX: Duration = Duration::from_millis(750);

/// A worker's next step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HeartbeatAction {
    /// A ping that gets a response.
    Ping,
    /// A ping that gets none.
    OneWayPing,
    /// Ask for a renewal.
    Renew,
    /// End the session, and look for another control node.
    Leave,
}

/// The worker's side of one session.
#[derive(Clone, Debug)]
pub struct LeaseKeeper<T> {
    length: Duration,
    /// When the last renewal that succeeded was sent.
    renewed: T,
    /// When the renewal was sent that has no response yet. The hello counts as one.
    asked: Option<T>,
    may_ping_one_way: bool,
    last_beat: HeartbeatAction,
}

/// The control node's side of all its sessions: when each worker counts as silent.
#[derive(Debug)]
pub struct SilenceWatch<T>(BTreeMap<Name, (Revision, T)>);

impl<T: Copy + Sub<Output = Duration>> LeaseKeeper<T> {
    /// A session whose hello is sent now.
    pub fn new(now: T) -> LeaseKeeper<T> {
        LeaseKeeper {
            length: SHORT_LEASE,
            renewed: now,
            asked: Some(now),
            may_ping_one_way: false,
            last_beat: HeartbeatAction::Ping,
        }
    }

    /// Takes the terms of the welcome.
    pub fn welcome(&mut self, length: Duration, may_ping_one_way: bool) {
        self.length = length;
        self.may_ping_one_way = may_ping_one_way;
    }

    /// The next heartbeat. Never are two in a row without a response.
    ///
    /// The one before a renewal is one-way. So the longer silence that this needs takes no time from the search for another
    /// control node.
    pub fn beat(&mut self, now: T) -> HeartbeatAction {
        let left = self.length.saturating_sub(now - self.renewed);
        let may_skip_response = self.may_ping_one_way && self.last_beat != HeartbeatAction::OneWayPing;
        self.last_beat = match left.checked_sub(RENEW_BEFORE + HEARTBEAT / 2) {
            _ if left < LEAVE_BEFORE => HeartbeatAction::Leave,
            None if self.asked.is_none() => HeartbeatAction::Renew,
            Some(until_due) if may_skip_response && until_due.as_secs() % 2 == 0 => HeartbeatAction::OneWayPing,
            None | Some(_) => HeartbeatAction::Ping,
        };
        if self.last_beat == HeartbeatAction::Renew {
            self.asked = Some(now);
        }
        self.last_beat
    }

    /// The renewal has succeeded. Returns the earliest time at which the lease can have begun, and its length.
    pub fn renewed(&mut self) -> (T, Duration) {
        self.renewed = self.asked.take().unwrap_or(self.renewed);
        (self.renewed, self.length)
    }

    /// The renewal has failed, or was not sent. The next heartbeat asks again.
    pub fn not_renewed(&mut self) {
        self.asked = None;
    }

    /// The longest silence of a control node that works.
    pub fn silence_max(&self) -> Duration {
        if self.may_ping_one_way { SILENCE_MAX + HEARTBEAT } else { SILENCE_MAX }
    }
}

impl<T> Default for SilenceWatch<T> {
    fn default() -> SilenceWatch<T> {
        SilenceWatch(BTreeMap::new())
    }
}

impl<T: Copy + Ord + Add<Duration, Output = T>> SilenceWatch<T> {
    /// Watches a session in place of the worker's earlier one.
    pub fn open(&mut self, worker: &Name, session: Revision, now: T) {
        self.0.insert(worker.clone(), (session, now + SILENCE_MAX));
    }

    /// The worker has sent something.
    pub fn heard(&mut self, worker: &Name, session: Revision, now: T) {
        self.set_deadline(worker, session, now + SILENCE_MAX);
    }

    /// The worker's connection has closed.
    pub fn closed(&mut self, worker: &Name, session: Revision, now: T) {
        self.set_deadline(worker, session, now + RECONNECT_MAX);
    }

    /// Whether a worker is within its deadline.
    pub fn is_heard(&self, worker: &Name, now: T) -> bool {
        self.0.get(worker).is_some_and(|(_, deadline)| *deadline > now)
    }

    /// Whether no session is watched.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The sessions that are past their deadlines. Those that have ended are returned a last time.
    pub fn silent(&mut self, view: &View, now: T) -> Vec<(Name, Revision)> {
        let overdue = self.0.iter().filter(|(_, (_, deadline))| *deadline <= now);
        let silent: Vec<_> = overdue.map(|(worker, (session, _))| (worker.clone(), *session)).collect();
        for (worker, session) in &silent {
            if view.revision_of(&Key::Session(worker.clone())) != *session {
                self.0.remove(worker);
            }
        }
        silent
    }

    fn set_deadline(&mut self, worker: &Name, session: Revision, at: T) {
        if let Some((_, deadline)) = self.0.get_mut(worker).filter(|(watched, _)| *watched == session) {
            *deadline = at;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first letters of the heartbeats at which so many milliseconds are left, if no renewal gets a response.
    fn heartbeats(may_ping_one_way: bool, left: impl IntoIterator<Item = u64>) -> String {
        let length = Duration::from_secs(20);
        let mut keeper = LeaseKeeper::new(Duration::ZERO);
        keeper.welcome(length, may_ping_one_way);
        keeper.renewed();
        left.into_iter()
            .map(|left| format!("{:?}", keeper.beat(length - Duration::from_millis(left))).remove(0))
            .collect()
    }

    #[test]
    fn every_other_heartbeat_is_one_way_until_the_renewal() {
        let left = (3..20).rev().map(|seconds| seconds * 1_000);
        assert_eq!(heartbeats(true, left.clone()), "POPOPOPOPOPORPPPL");
        assert_eq!(heartbeats(false, left), "PPPPPPPPPPPPRPPPL");
    }

    #[test]
    fn a_late_timer_causes_no_two_one_way_pings_in_a_row() {
        assert_eq!(heartbeats(true, [11_170, 10_160, 9_170, 8_160]), "OPOP");
    }
}
