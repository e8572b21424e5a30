//! Which times of a schedule have come, and what to do with them.

use regrow_model::cron::{self, Cron};
use regrow_model::run::{Run, State};
use regrow_model::spec::{Misfire, Overlap, Schedule};
use regrow_model::{RunId, Time};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A time that is told of no later than this is not missed.
pub const ON_TIME: Duration = Duration::from_secs(10);

/// Missed times that [`Misfire::All`] makes up for at once.
pub const CATCH_UP_MAX: usize = 100;

/// Times looked at in one go: beyond, only the last ones count.
const TIMES_MAX: usize = 100_000;

/// What a queue remembers of a schedule.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Fired {
    /// Times up to here are dealt with.
    pub at: Time,
    /// Runs that it began and that may not have ended, newest last.
    #[serde(default)]
    pub runs: Vec<RunId>,
}

/// What to do now.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Due {
    /// Times that each become a run.
    pub fire: Vec<Time>,
    /// Runs to cancel first.
    pub cancel: Vec<RunId>,
    /// Times that were left out, for people: how many, and why.
    pub left_out: Option<(usize, &'static str)>,
    /// Everything up to here is dealt with then.
    pub at: Time,
    /// When to look again.
    pub next: Option<Time>,
}

/// Looks at a schedule that was last changed at `changed`. `live`: those of its runs that have not ended.
pub fn due(schedule: &Schedule, changed: Time, fired: &Fired, live: &[&Run], now: Time) -> Due {
    let since = since(changed, fired.at, now);
    if schedule.paused {
        return Due { at: now.max(since), ..Due::default() };
    }
    let mut times = Vec::new();
    let mut next = next_after(schedule, since);
    while let Some(time) = next.filter(|time| *time <= now && times.len() < TIMES_MAX) {
        times.push(time);
        next = next_after(schedule, time);
    }
    let mut due = Due { at: times.last().copied().unwrap_or(since), next, ..Due::default() };
    if times.is_empty() {
        return due;
    }
    let all = times.len();
    times.retain(|time| now.since(*time) <= schedule.late.0);
    let (mut missed, on_time): (Vec<Time>, Vec<Time>) = times.iter().partition(|time| now.since(**time) > ON_TIME);
    match schedule.misfire {
        Misfire::Skip => missed.clear(),
        Misfire::Last if on_time.is_empty() => drop(missed.drain(..missed.len().saturating_sub(1))),
        Misfire::Last => missed.clear(),
        Misfire::All => drop(missed.drain(..missed.len().saturating_sub(CATCH_UP_MAX))),
    }
    missed.extend(on_time);
    if missed.len() < all {
        due.left_out = Some((all - missed.len(), "they were missed"));
    }
    let waiting = live.iter().any(|run| matches!(run.state, State::Queued | State::Parked));
    let keep = match schedule.overlap {
        Overlap::Allow => missed.len(),
        Overlap::Skip if live.is_empty() => 1,
        Overlap::Skip => 0,
        Overlap::Queue if waiting => 0,
        Overlap::Queue => 1,
        Overlap::Replace => {
            due.cancel = live.iter().map(|run| run.id.clone()).collect();
            1
        }
    };
    if keep < missed.len() {
        due.left_out = Some((all - keep, "the last run has not ended"));
        missed.drain(..missed.len() - keep);
    }
    due.fire = missed;
    if due.fire.is_empty() {
        due.cancel.clear();
    }
    due
}

/// Times up to here are dealt with: up to `fired`, or to the last change of the schedule.
fn since(changed: Time, fired: Time, now: Time) -> Time {
    // A change lies in the future only where the clock was set back since.
    if changed > now { fired } else { fired.max(changed) }
}

/// Whether a time of a schedule has come that is not dealt with: see [`due`].
pub fn has_come(schedule: &Schedule, changed: Time, fired: Time, now: Time) -> bool {
    next_after(schedule, since(changed, fired, now)).is_some_and(|next| next <= now)
}

/// From when on a schedule goes on whose clock was set back: what is dealt with lies in the future then. `None`: nothing is
/// to be done.
///
/// Where the clock went back by less than the schedule's own step, as when a time server corrects it, what comes again has
/// been dealt with: a nightly job runs once. Else the schedule would rest until the clock is where it was.
pub fn goes_on_from(schedule: &Schedule, changed: Time, fired: Time, now: Time) -> Option<Time> {
    let known = if fired == Time::default() { changed } else { fired };
    let next = next_after(schedule, now).filter(|_| known > now)?;
    let step = next_after(schedule, next)?.since(next);
    (step < known.since(now)).then_some(now)
}

/// The first time of a schedule after `after`.
pub fn next_after(schedule: &Schedule, after: Time) -> Option<Time> {
    match (&schedule.cron, schedule.every) {
        (Some(text), _) => Cron::parse(text).ok()?.next_after(after, &cron::zone(&schedule.zone)?),
        (None, Some(every)) => {
            let every = u64::try_from(every.0.as_millis()).ok().filter(|every| *every > 0)?;
            Some(Time((after.0 / every + 1).saturating_mul(every)))
        }
        (None, None) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const HOUR: u64 = 3_600_000;

    /// Looks every second, as a tender does, for `seconds`; gives the times that it found, after `from`.
    fn fires(schedule: &Schedule, mut fired: Time, changed: Time, from: Time, seconds: u64) -> Vec<u64> {
        let mut found = Vec::new();
        for second in 0..seconds {
            let now = Time(from.0 + second * 1_000);
            if let Some(at) = goes_on_from(schedule, changed, fired, now) {
                fired = at;
            } else if has_come(schedule, changed, fired, now) {
                let due = due(schedule, changed, &Fired { at: fired, runs: Vec::new() }, &[], now);
                found.extend(due.fire.iter().map(|at| (at.0 - from.0) / 1_000));
                fired = due.at;
            }
        }
        found
    }

    fn schedule(spec: serde_json::Value) -> Schedule {
        serde_json::from_value(spec).expect("a schedule")
    }

    /// Shows that a clock which is set back by an hour does not let a schedule rest for an hour, whether it has started
    /// something before or not, and that a small correction repeats nothing.
    #[test]
    fn the_clock_is_set_back() {
        let noon = Time(12 * HOUR);
        let before = Time(11 * HOUR);
        let often = schedule(json!({"job": "a", "every": "2s"}));
        assert_eq!(fires(&often, noon, Time(HOUR), before, 10), [2, 4, 6, 8]);
        assert_eq!(fires(&often, Time(0), noon, before, 10), [2, 4, 6, 8]);
        let minutely = schedule(json!({"job": "a", "cron": "* * * * *", "zone": "UTC"}));
        assert_eq!(fires(&minutely, noon, Time(HOUR), before, 150), [60, 120]);
        let daily = schedule(json!({"job": "a", "cron": "0 12 * * *", "zone": "UTC"}));
        assert_eq!(fires(&daily, noon, Time(HOUR), Time(noon.0 - 40_000), 90), [0; 0]);
    }
}
