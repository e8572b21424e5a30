//! Whether the store answers this agent, for `regrow status`.

use regrow_control::status::StoreOutage;
use regrow_model::Time;
use regrow_sys::lock;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// The last answers of the store to the agent's heartbeat. Clones share them.
#[derive(Clone)]
pub(super) struct StoreContact(Arc<Mutex<Contact>>);

struct Contact {
    answered: Instant,
    error: Option<String>,
    /// A store that has not answered for so long counts as unreachable, even while a request still waits.
    lease: Duration,
}

impl StoreContact {
    /// The store has just answered.
    pub(super) fn new() -> StoreContact {
        StoreContact(Arc::new(Mutex::new(Contact { answered: Instant::now(), error: None, lease: LEASE })))
    }

    /// Records the result of a heartbeat; `error`: why it failed.
    pub(super) fn record(&self, error: Option<String>) {
        let mut contact = lock(&self.0);
        if error.is_none() {
            contact.answered = Instant::now();
        }
        contact.error = error;
    }

    /// Records that a worker's lease of this length was renewed.
    pub(super) fn record_renewal(&self, lease: Duration) {
        *lock(&self.0) = Contact { answered: Instant::now(), error: None, lease };
    }

    /// Whether the agent's lease is in force for sure: the store has extended it not long ago.
    pub(super) fn has_lease(&self) -> bool {
        let contact = lock(&self.0);
        contact.answered.elapsed() < contact.lease
    }

    /// Since when and why the store does not answer; `None`: it does. `at`: the time now, by both clocks.
    pub(super) fn outage(&self, at: (Instant, Time)) -> Option<StoreOutage> {
        let contact = lock(&self.0);
        let silence = at.0.saturating_duration_since(contact.answered);
        let reason = match &contact.error {
            Some(error) => error.clone(),
            None if silence > contact.lease => "a request has had no response yet".to_owned(),
            None => return None,
        };
        let silence = u64::try_from(silence.as_millis()).unwrap_or(u64::MAX);
        Some(StoreOutage { since: Time(at.1.0.saturating_sub(silence)), reason })
    }
}

/// How long an agent's records outlive it: long enough for a restart and for an election of etcd (1–2 s), and three
/// beats.
pub(super) const LEASE_SECONDS: i64 = 10;
pub(super) const LEASE: Duration = Duration::from_secs(LEASE_SECONDS.unsigned_abs());

#[cfg(test)]
mod tests {
    use super::*;

    /// A failed heartbeat, or a long silence, is an outage since the last answer. The next answer ends it.
    #[test]
    fn outages_begin_at_the_last_answer() {
        let contact = StoreContact::new();
        let after = |ms| (Instant::now() + Duration::from_millis(ms), Time(1_000_000 + ms));
        assert_eq!(contact.outage(after(4_000)), None);
        contact.record(Some("connection refused".to_owned()));
        let outage = contact.outage(after(4_000)).expect("an outage");
        assert_eq!(outage.reason, "connection refused");
        assert!(outage.since.0.abs_diff(1_000_000) < 1_000, "{outage:?}");
        contact.record(None);
        assert_eq!(contact.outage(after(4_000)), None);
        assert!(contact.outage(after(11_000)).is_some());
    }
}
