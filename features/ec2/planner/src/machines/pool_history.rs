//! The interruptions and refusals of capacity pools, and how long they rest after them.

use super::round::Round;
use regrow_backoff::Backoff;
use regrow_model::event::EventKind;
use regrow_model::machines::{CapacityPool, Failures, Machine};
use regrow_model::{Name, Time};
use std::time::Duration;

/// How long a pool gets no spot instances after one, two, three and more interruptions within [`HISTORY`], in minutes.
const REST_MINUTES: [u64; 4] = [2, 10, 30, 60];
const HISTORY: Duration = Duration::from_secs(3 * 3_600);
/// Interruptions or refusals that are this close together count as one.
const SAME_INTERRUPTION: Duration = Duration::from_secs(120);
const SAME_REFUSAL: Duration = Duration::from_secs(10);

/// Until when a pool rests; `None` if it does not.
pub(super) fn rest_end(pool: &CapacityPool, now: Time) -> Option<Time> {
    let minutes = REST_MINUTES[pool.interruptions.len().min(REST_MINUTES.len()).checked_sub(1)?];
    Some(pool.interruptions.last()?.after(Duration::from_secs(60 * minutes))).filter(|end| *end > now)
}

/// Whether a wait is over that doubles with each failure, from the first time to the second.
pub(super) fn has_waited(failures: &Failures, (first, longest): (Duration, Duration), now: Time) -> bool {
    now.since(failures.at) >= Backoff::new(first, longest).after(failures.count)
}

pub(super) fn failures(count: u32, why: &str, at: Time) -> Failures {
    Failures { count, at, why: why.to_owned() }
}

/// Counts the interruption of a machine against its pool.
pub(super) fn interrupted(round: &mut Round<'_>, name: &Name) {
    let (now, Machine { pool: id, cause, .. }) = (round.now, round.machine(name).clone());
    let Some(pool) = round.pool(&id) else { return };
    if pool.interruptions.last().is_some_and(|last| now.since(*last) < SAME_INTERRUPTION) {
        return;
    }
    pool.interruptions.retain(|at| now.since(*at) < HISTORY);
    pool.interruptions.push(now);
    if let (count @ 2.., Some(end)) = (pool.interruptions.len(), rest_end(pool, now)) {
        let message = format!("{id} has interrupted {count} times, and rests until {}", end.utc());
        round.event(EventKind::MachineNotice, message, &cause);
    }
}

/// Counts a refused launch against its pool.
pub(super) fn refused(round: &mut Round<'_>, machine: &Machine, why: &str) {
    let now = round.now;
    let Some(pool) = round.pool(&machine.pool) else { return };
    let before = pool.refusals.get(&machine.market);
    let count = before.map_or(1, |before| before.count.saturating_add(u32::from(now.since(before.at) >= SAME_REFUSAL)));
    if pool.refusals.insert(machine.market, failures(count, why, now)).is_none() {
        let message = format!("no {} machine of {}: {why}", machine.market, machine.pool);
        round.event(EventKind::LaunchRefused, message, &machine.cause);
    }
}

/// The interruptions that still count.
pub(super) fn recent(pool: &CapacityPool, now: Time) -> usize {
    pool.interruptions.iter().filter(|at| now.since(**at) < HISTORY).count()
}
