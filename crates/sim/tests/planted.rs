//! A bug of each kind, planted between the rules of the runtime and the world, is found within a few seeds.
//!
//! Without these nobody would know whether the properties of `seeds.rs` hold, or are asleep.

use regrow_control::reconcile::Input;
use regrow_model::desired::Goal;
use regrow_model::key::{Change, Record};
use regrow_model::process::{Exit, ProcessId};
use regrow_model::{Action, CauseId, Handle, Key, Observation, Outcome, Time, View};
use regrow_plan::Transaction;
use regrow_sim::{Operation, Property, Seam, Weather, judge};
use std::assert_matches;

/// A planted bug must be found in this many seeds.
const SEEDS: u64 = 40;

/// Runs seeds until one fails, and shows that it fails for the right reason.
fn finds<S: Seam>(property: Property, weather: Weather, bug: impl Fn() -> S) {
    finds_from(0, property, weather, bug);
}

/// The same for a bug that few seeds show. It begins at one that has found the bug.
fn finds_from<S: Seam>(first_seed: u64, property: Property, weather: Weather, bug: impl Fn() -> S) {
    let mut seeds = first_seed..first_seed + SEEDS;
    let violation = seeds.find_map(|seed| judge(seed, weather, &mut bug()).err());
    let Some(violation) = violation else { panic!("{SEEDS} seeds have not found it") };
    assert_eq!(violation.property, property, "{}", violation.what);
}

/// The same for a bug that breaks several properties: which one is seen first is the seed's choice.
fn finds_among_others<S: Seam>(property: Property, weather: Weather, bug: impl Fn() -> S) {
    let is_found = |seed| judge(seed, weather, &mut bug()).is_err_and(|violation| violation.property == property);
    assert!((0..SEEDS).any(is_found), "{SEEDS} seeds have not found it");
}

/// Deaths are not told of.
struct DeafToDeaths;

impl Seam for DeafToDeaths {
    fn tell(&mut self, input: Input) -> Option<Input> {
        (!matches!(input, Input::Seen(Observation::Exited { .. }))).then_some(input)
    }
}

#[test]
fn size_finds_deaths_that_nobody_is_told_of() {
    finds(Property::Size, Weather::World, || DeafToDeaths);
}

/// Starts are claimed, and nothing is started.
struct StartsNothing(u32);

impl Seam for StartsNothing {
    fn act(&mut self, action: Action) -> Operation {
        if !matches!(action, Action::Start { .. }) {
            return Operation::Do(vec![action]);
        }
        self.0 += 1;
        let handle = Handle::Process(ProcessId { pid: 7_000 + self.0, start_ticks: 1 });
        Operation::Claim(Outcome::Started { handle, adopted: false })
    }
}

#[test]
fn size_finds_processes_that_are_only_claimed() {
    finds(Property::Size, Weather::Calm, || StartsNothing(0));
}

/// The governor's hold and the planner's turn are passed over: when one instance is taken away, so are all of its group.
struct AllAtOnce;

impl Seam for AllAtOnce {
    fn commit(&mut self, truth: &View, mut transaction: Transaction) -> Transaction {
        if truth.halt.is_some() {
            return transaction;
        }
        let leaves = |change: &Change| match change {
            Change::Put(Record::Assignment(id, next)) if next.goal != Goal::Run => Some((id.clone(), next.goal)),
            _ => None,
        };
        let first = transaction.changes.iter().find_map(leaves);
        let Some((first, goal)) = first else { return transaction };
        for (id, assignment) in truth.assignments_of(&first.group).filter(|(id, _)| **id != first) {
            if assignment.goal == Goal::Run {
                let next = regrow_model::desired::Assignment { goal, ..(**assignment).clone() };
                transaction.changes.push(Change::Put(Record::Assignment(id.clone(), Box::new(next))));
            }
        }
        transaction
    }
}

#[test]
fn floor_finds_a_group_that_is_taken_away_at_once() {
    finds(Property::Floor, Weather::Calm, || AllAtOnce);
}

/// Checks always pass, so what was never healthy is counted on.
struct RoseColoured;

impl Seam for RoseColoured {
    fn tell(&mut self, mut input: Input) -> Option<Input> {
        if let Input::Seen(Observation::Checked { passing, .. }) = &mut input {
            *passing = true;
        }
        Some(input)
    }
}

#[test]
fn floor_finds_instances_that_are_counted_on_and_never_were_healthy() {
    // Such a version never converges either.
    finds_among_others(Property::Floor, Weather::Calm, || RoseColoured);
}

/// Each start is done twice, the second time as another life.
struct StartsTwice;

impl Seam for StartsTwice {
    fn act(&mut self, action: Action) -> Operation {
        let mut again = action.clone();
        match &mut again {
            Action::Start { incarnation, listen, .. } => {
                *incarnation += 1_000;
                *listen = None;
                Operation::Do(vec![action, again])
            }
            _ => Operation::Do(vec![action]),
        }
    }
}

#[test]
fn slot_finds_a_start_that_is_done_twice() {
    finds(Property::Slot, Weather::Calm, || StartsTwice);
}

/// A stop is told to be over before it has begun.
struct StopsLater;

impl Seam for StopsLater {
    fn act(&mut self, action: Action) -> Operation {
        if !matches!(action, Action::Stop { .. }) {
            return Operation::Do(vec![action]);
        }
        Operation::Claim(Outcome::Stopped {
            exit: Exit { code: Some(0), signal: None, at: Time(0), reason: None, tail: String::new() },
        })
    }
}

#[test]
fn slot_or_size_finds_a_stop_that_is_only_claimed() {
    // The next life cannot have the port of the one that is still there, unless it is given another one.
    let violation = (0..SEEDS).find_map(|seed| judge(seed, Weather::Calm, &mut StopsLater).err());
    let property = violation.map(|violation| violation.property);
    assert_matches!(property, Some(Property::Slot | Property::Size));
}

/// A load is told to have gone well, and nobody was told.
struct LoadsNothing;

impl Seam for LoadsNothing {
    fn act(&mut self, action: Action) -> Operation {
        match action {
            Action::Load { .. } => Operation::Claim(Outcome::Loaded { how: "not at all".to_owned() }),
            other => Operation::Do(vec![other]),
        }
    }
}

#[test]
fn loaded_finds_a_load_that_is_only_claimed() {
    finds(Property::Loaded, Weather::Calm, || LoadsNothing);
}

/// A roll-back is told to have gone well, and the bad files stay.
struct RestoresNothing;

impl Seam for RestoresNothing {
    fn act(&mut self, action: Action) -> Operation {
        match action {
            Action::Restore { .. } => Operation::Claim(Outcome::Loaded { how: "not at all".to_owned() }),
            other => Operation::Do(vec![other]),
        }
    }
}

#[test]
fn loaded_finds_a_roll_back_that_is_only_claimed() {
    finds(Property::Loaded, Weather::Calm, || RestoresNothing);
}

/// It is not remembered that HAProxy was told to do without a server: when that is healthy again, it stays away.
struct ForgetsDisabledServers;

impl Seam for ForgetsDisabledServers {
    fn commit(&mut self, _: &View, mut transaction: Transaction) -> Transaction {
        for change in &mut transaction.changes {
            if let Change::Put(Record::Template(.., status)) = change {
                status.disabled_at = None;
            }
        }
        transaction
    }
}

#[test]
fn loaded_finds_a_server_that_does_not_return() {
    // Fewer than one seed in 100 shows it.
    finds_from(213, Property::Loaded, Weather::Store, || ForgetsDisabledServers);
}

/// No event is recorded.
struct Eventless;

impl Seam for Eventless {
    fn commit(&mut self, _: &View, mut transaction: Transaction) -> Transaction {
        transaction.changes.retain(|change| !matches!(change, Change::Put(Record::Event(..))));
        transaction
    }
}

#[test]
fn cause_finds_actions_without_events() {
    finds(Property::Cause, Weather::Calm, || Eventless);
}

/// Every event begins a chain of its own.
struct Unchained(u64);

impl Seam for Unchained {
    fn commit(&mut self, _: &View, mut transaction: Transaction) -> Transaction {
        for change in &mut transaction.changes {
            if let Change::Put(Record::Event(_, event)) = change {
                self.0 += 1;
                event.cause = CauseId::new(Time(0), self.0);
            }
        }
        transaction
    }
}

#[test]
fn cause_finds_chains_without_a_beginning() {
    finds(Property::Cause, Weather::Calm, || Unchained(0));
}

/// Nobody drains: what is to leave its pools is stopped at once.
struct StopsWithoutDrain;

impl Seam for StopsWithoutDrain {
    fn commit(&mut self, _: &View, mut transaction: Transaction) -> Transaction {
        for change in &mut transaction.changes {
            if let Change::Put(Record::Assignment(_, next)) = change
                && next.goal == Goal::Drain
            {
                next.goal = Goal::Stop;
            }
        }
        transaction
    }
}

#[test]
fn traffic_finds_a_stop_without_a_drain() {
    finds(Property::Traffic, Weather::Calm, || StopsWithoutDrain);
}

/// The planner does not see that a group has data, so an update adds an instance.
struct SurgesWithData;

impl Seam for SurgesWithData {
    fn tell(&mut self, mut input: Input) -> Option<Input> {
        let Input::Changed { changes, .. } = &mut input else { return Some(input) };
        for change in changes {
            let key = Key::parse(&change.key).expect("a key of Regrow");
            let record = change.value.as_ref().and_then(|value| Record::from_json(&key, value).ok());
            if let Some(Record::DesiredGroup(name, mut group)) = record {
                group.spec.data.clear();
                change.value = Some(Record::DesiredGroup(name, group).to_json().into());
            }
        }
        Some(input)
    }
}

#[test]
fn data_finds_a_surge() {
    finds_among_others(Property::Data, Weather::Calm, || SurgesWithData);
}

/// A record that cannot be read is taken for a removed one.
struct DropsUnknownRecords;

impl Seam for DropsUnknownRecords {
    fn tell(&mut self, mut input: Input) -> Option<Input> {
        let Input::Changed { changes, .. } = &mut input else { return Some(input) };
        for change in changes {
            let key = Key::parse(&change.key).expect("a key of Regrow");
            change.value.take_if(|value| Record::from_json(&key, value).is_err());
        }
        Some(input)
    }
}

#[test]
fn unknown_finds_a_record_that_is_taken_for_removed() {
    finds_among_others(Property::Unknown, Weather::Upgrade, || DropsUnknownRecords);
}

/// Checks that fail are not told of.
struct DeafToFailures;

impl Seam for DeafToFailures {
    fn tell(&mut self, input: Input) -> Option<Input> {
        (!matches!(input, Input::Seen(Observation::Checked { passing: false, .. }))).then_some(input)
    }
}

#[test]
fn incident_finds_an_outage_that_nobody_records() {
    finds_among_others(Property::Incident, Weather::Outage, || DeafToFailures);
}
