//! Which calls a state needs, and when each may be made.

use super::cloud::{Call, TargetHealth};
use super::cloud_view::CloudView;
use regrow_backoff::Backoff;
use regrow_model::Time;
use regrow_model::machines::{MachineGroupState, MachinePhase};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

const MINUTE: Duration = Duration::from_secs(60);
/// Time between two listings while machines change, and otherwise.
const BUSY_INTERVAL: Duration = Duration::from_secs(2);
const IDLE_INTERVAL: Duration = Duration::from_secs(10);
const STATUS_INTERVAL: Duration = Duration::from_secs(20);
const PRICE_INTERVAL: Duration = Duration::from_secs(300);
/// The wait after a failure doubles from 1 s up to this.
const BACKOFF_MAX: Duration = Duration::from_secs(30);
/// The most that DescribeInstanceStatus and DeleteMessageBatch take.
const STATUS_IDS_MAX: usize = 100;
const RECEIPTS_MAX: usize = 10;

/// Calls under way at a time.
const IN_FLIGHT_MAX: usize = 16;

/// Keeps calls within their intervals, their backoff and the group's budget.
#[derive(Debug, Default)]
pub(super) struct Pacer {
    /// By [`key`].
    timers: BTreeMap<(&'static str, String), Timer>,
    /// When the calls to AWS of the last minute were made.
    made: VecDeque<Time>,
    counted_at: Option<Time>,
}

#[derive(Debug, Default)]
struct Timer {
    /// When the last call ended; `None`: the next one is due.
    ended: Option<Time>,
    failures: u32,
    is_in_flight: bool,
}

/// All calls that would bring a state forward, the most urgent first.
pub(super) fn needed(state: &MachineGroupState, seen: &CloudView) -> Vec<Call> {
    let (mut launches, mut running, mut others) = (Vec::new(), Vec::new(), Vec::new());
    let mut add = BTreeMap::<&String, Vec<String>>::new();
    let (mut remove, mut watched) = (add.clone(), BTreeSet::new());
    for (name, machine) in &state.machines {
        let Some(id) = &machine.id else {
            // The listing shows first whether an earlier leader has made the call.
            launches.extend(seen.listed_at.map(|_| Call::Launch(name.clone())));
            continue;
        };
        let needs_set_up = !machine.is_set_up && state.spec().hooks.on_boot.is_some();
        match machine.phase {
            MachinePhase::Booting if needs_set_up && machine.address.is_some() => {
                others.push(Call::SetUp(name.clone()))
            }
            MachinePhase::Booting | MachinePhase::Serving => {
                watched.extend(&machine.registered);
                // An id that EC2 does not know would fail its whole batch.
                running
                    .extend((machine.address.is_some() && !seen.missing_since.contains_key(name)).then(|| id.clone()));
                let lacks = |group: &&String| {
                    seen.health
                        .get(*group)
                        .is_some_and(|known| matches!(known.get(id), None | Some(TargetHealth::Draining)))
                };
                machine
                    .registered
                    .iter()
                    .filter(lacks)
                    .for_each(|group| add.entry(group).or_default().push(id.clone()));
            }
            MachinePhase::Draining | MachinePhase::Leaving => {
                watched.extend(&state.spec_of(machine).ec2.target_groups);
                machine.registered.iter().for_each(|group| remove.entry(group).or_default().push(id.clone()));
            }
            MachinePhase::Terminating => others.push(Call::Terminate(id.clone())),
            MachinePhase::Launching | MachinePhase::Terminated => {}
        }
    }
    let spec = state.spec();
    let mut calls = vec![Call::List(seen.next_page.clone())];
    if spec.ec2.queue.is_some() {
        let receipts = Vec::from_iter(seen.recorded_in(state).take(RECEIPTS_MAX));
        calls.push(Call::Receive);
        calls.extend((!receipts.is_empty()).then_some(Call::Acknowledge(receipts)));
    }
    calls.extend(seen.needs_zones(state).then_some(Call::Zones).or(spec.capacity.spot.as_ref().map(|_| Call::Prices)));
    calls.extend(watched.into_iter().cloned().map(Call::Health));
    calls.extend(add.into_iter().map(|(group, ids)| Call::Register(group.clone(), ids)));
    calls.extend(remove.into_iter().map(|(group, ids)| Call::Deregister(group.clone(), ids)));
    calls.extend(launches);
    calls.extend(spec.scaling.iter().filter(|scaling| scaling.prometheus.is_some()).map(|_| Call::Load));
    calls.extend(others);
    calls.extend(running.chunks(STATUS_IDS_MAX).enumerate().map(|(number, ids)| Call::Status(number, ids.to_vec())));
    calls
}

impl Pacer {
    /// Those of the needed calls that are due and fit the budget.
    pub(super) fn admit(&mut self, needed: Vec<Call>, state: &MachineGroupState, now: Time) -> Vec<Call> {
        let keys: BTreeSet<_> = needed.iter().map(key).collect();
        self.timers.retain(|key, timer| timer.is_in_flight || keys.contains(key));
        self.forget_old(now);
        let budget = state.spec().capacity.calls_per_minute;
        let polls =
            needed.iter().filter(|call| matches!(call, Call::List(_) | Call::Health(_) | Call::Status(..))).count();
        let is_busy = state.machines.values().any(|machine| !machine.serves());
        // Polls come first, so they are spaced to take at most half of the budget.
        let share = MINUTE * 2 * u32::try_from(polls).unwrap_or(u32::MAX) / budget;
        let poll = share.max(if is_busy { BUSY_INTERVAL } else { IDLE_INTERVAL });
        let mut room = IN_FLIGHT_MAX.saturating_sub(self.timers.values().filter(|timer| timer.is_in_flight).count());
        let mut admitted = Vec::new();
        for call in needed {
            let timer = self.timers.entry(key(&call)).or_default();
            let wait = match timer.failures {
                0 => interval(&call, state, poll),
                failures => Backoff::new(Duration::from_secs(1), BACKOFF_MAX).after(failures),
            };
            // After a step of the clock backwards, the last call seems to be in the future.
            let is_due = timer.ended.is_none_or(|ended| now.since(ended) >= wait || ended > now);
            let weight = call.weight(state);
            let fits = weight == 0 || self.made.len() + weight <= budget as usize;
            if is_due && fits && room > 0 && !timer.is_in_flight {
                (timer.is_in_flight, room) = (true, room - 1);
                self.made.extend(std::iter::repeat_n(now, weight));
                admitted.push(call);
            }
        }
        admitted
    }

    /// Returns how often this call has failed in a row.
    pub(super) fn ended(&mut self, call: &Call, succeeded: bool, now: Time) -> u32 {
        let timer = self.timers.entry(key(call)).or_default();
        let failures = if succeeded { 0 } else { timer.failures.saturating_add(1) };
        *timer = Timer { ended: Some(now), failures, is_in_flight: false };
        failures
    }

    /// Makes all calls due, after a change of the spec.
    pub(super) fn ask_again(&mut self) {
        self.timers.values_mut().for_each(|timer| timer.ended = None);
    }

    /// The number of calls in the last minute, and `true` once a minute.
    pub(super) fn count(&mut self, now: Time) -> (u32, bool) {
        let is_due = self.counted_at.take_if(|at| *at > now || now.since(*at) >= MINUTE).is_some();
        self.counted_at.get_or_insert(now);
        self.forget_old(now);
        (u32::try_from(self.made.len()).unwrap_or(u32::MAX), is_due)
    }

    fn forget_old(&mut self, now: Time) {
        self.made.retain(|at| *at <= now && now.since(*at) <= MINUTE);
    }
}

/// Calls with the same key are the same call again.
fn key(call: &Call) -> (&'static str, String) {
    let object = match call {
        Call::Launch(name) | Call::SetUp(name) => name.as_str(),
        Call::Terminate(id) => id,
        Call::Register(group, _) | Call::Deregister(group, _) | Call::Health(group) => group,
        Call::List(_) | Call::Zones | Call::Prices | Call::Load | Call::Receive | Call::Acknowledge(_) => "",
        Call::Status(number, _) => &number.to_string(),
    };
    (call.purpose(), object.to_owned())
}

/// The wait after a success, if the call is still needed.
fn interval(call: &Call, state: &MachineGroupState, poll: Duration) -> Duration {
    match call {
        Call::List(Some(_)) | Call::Receive | Call::Acknowledge(_) => Duration::ZERO,
        Call::Status(..) => poll.max(STATUS_INTERVAL),
        Call::List(None) | Call::Health(_) => poll,
        Call::Prices => PRICE_INTERVAL,
        Call::Terminate(_) => MINUTE,
        Call::Load => {
            let load = state.spec().scaling.as_ref().and_then(|scaling| scaling.prometheus.as_ref());
            load.map_or(MINUTE, |load| load.interval.0)
        }
        Call::Launch(_) | Call::Register(..) | Call::Deregister(..) | Call::Zones | Call::SetUp(_) => BUSY_INTERVAL,
    }
}
