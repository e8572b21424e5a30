//! A group's target: from the spec, the schedule and the load.

use super::cloud_view::CloudView;
use super::round::Round;
use regrow_model::Time;
use regrow_model::cron::{self, Cron};
use regrow_model::event::EventKind;
use regrow_model::spec::ScheduledTarget;

/// How far back the last time of a schedule is looked for, in steps: from a minute to four years.
const LOOK_BACK_MINUTES: [u64; 6] = [1, 60, 24 * 60, 8 * 24 * 60, 32 * 24 * 60, 4 * 366 * 24 * 60];

pub(super) fn follow(round: &mut Round<'_>, seen: &mut CloudView) {
    let (now, spec, is_wanted) = (round.now, round.state.spec(), round.facts.wanted.is_some());
    let Some(scaling) = spec.scaling.as_ref().filter(|_| is_wanted) else {
        // A group that waits to change its region still follows the new target, so that it can be emptied.
        let target = round.facts.wanted.as_ref().map_or(0, |wanted| wanted.spec.capacity.target);
        (round.state.target, round.state.lower) = (target, None);
        return;
    };
    let minute = now.0 / 60_000;
    seen.scheduled.take_if(|(known, _)| *known != minute);
    let (_, scheduled) = *seen.scheduled.get_or_insert_with(|| (minute, scheduled(&scaling.schedule, now)));
    let current = round.state.target;
    let (floor, mut why) =
        scheduled.map_or((spec.capacity.target, "the spec".to_owned()), |it| (it, "the schedule".to_owned()));
    let by_load = match (&scaling.prometheus, seen.load) {
        (Some(query), Some(load)) => (load / query.per_machine).ceil() as u32,
        (Some(_), None) => current,
        (None, _) => 0,
    };
    if let Some(load) = seen.load.filter(|_| by_load >= floor) {
        why = format!("a load of {load}");
    }
    let needed = floor.max(by_load).clamp(scaling.min, scaling.max);
    let (since, most) = round.state.lower.map_or((now, needed), |(since, most)| (since, most.max(needed)));
    let (target, lower) = match needed >= current || current > scaling.max {
        true => (needed, None),
        false if now.since(since) >= scaling.cooldown.0 => (most, None),
        false => (current, Some((since, most))),
    };
    (round.state.target, round.state.lower) = (target, lower);
    if target != current && round.facts.state.is_some() {
        let cause = round.new_cause();
        round.event(EventKind::Scaled, format!("scaled from {current} to {target} for {why}"), &cause);
    }
}

/// The target of the entry that was due last.
fn scheduled(schedule: &[ScheduledTarget], now: Time) -> Option<u32> {
    let last_time = |entry: &ScheduledTarget| {
        let (cron, zone) = (Cron::parse(&entry.cron).ok()?, cron::zone(&entry.zone)?);
        let next = |after: &Time| cron.next_after(*after, &zone).filter(|at| *at <= now);
        let first = LOOK_BACK_MINUTES.iter().find_map(|minutes| next(&Time(now.0.saturating_sub(minutes * 60_000))));
        std::iter::successors(first, next).last()
    };
    schedule.iter().filter_map(|entry| Some((last_time(entry)?, entry.target))).max().map(|(_, target)| target)
}
