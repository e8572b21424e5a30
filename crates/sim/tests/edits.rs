//! An operator renames and moves a database, adds and drops its data and rolls back, while nodes and disks fail. No instance
//! starts on empty or outdated data without a confirmation, and planted bugs are found.

use regrow_model::data::ExpectedData;
use regrow_model::key::{Change, Key};
use regrow_model::{Action, Revision, View};
use regrow_plan::Transaction;
use regrow_sim::fleet::{Rule, Tally, run_edits};
use regrow_sim::{Faithful, Operation, Seam};

/// A planted bug must be found in this many seeds.
const PLANTED: u64 = 40;

pub(crate) fn variable(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

#[test]
fn no_instance_starts_without_its_current_data() {
    let seeds = variable("SEEDS").unwrap_or(regrow_testing::size(12, 1_000));
    let run = |seed| run_edits(seed, || Faithful).unwrap_or_else(|broken| panic!("{broken}"));
    let tallies: Vec<Tally> = (0..seeds).map(run).collect();
    let total = |count: fn(&Tally) -> u32| tallies.iter().map(count).map(u64::from).sum::<u64>();
    for (what, count) in [
        ("renames", total(|tally| tally.renames)),
        ("moves", total(|tally| tally.moves)),
        ("refused edits", total(|tally| tally.refused_edits)),
        ("refused starts", total(|tally| tally.refused_starts)),
        ("lost nodes", total(|tally| tally.deaths)),
    ] {
        assert!(count > seeds / 4, "too few {what} to show anything: {count}");
    }
}

#[test]
fn one_seed() {
    if let Err(broken) = run_edits(variable("SEED").unwrap_or(0), || Faithful) {
        panic!("{broken}");
    }
}

fn finds<S: Seam>(loss: &str, bug: impl Fn() -> S) {
    let mut failures = (0..PLANTED).filter_map(|seed| run_edits(seed, &bug).err());
    assert!(failures.any(|broken| broken.rule == Rule::CurrentData && broken.what.ends_with(loss)));
}

/// A changed spec takes no data along, so data is found by the instance's name only.
struct ByName;

impl Seam for ByName {
    fn commit(&mut self, _: &View, mut transaction: Transaction) -> Transaction {
        if transaction.changes.iter().any(|change| matches!(change, Change::Delete(Key::DesiredGroup(_)))) {
            transaction.changes.retain(|change| !matches!(change.key(), Key::Data(_)));
        }
        transaction
    }
}

#[test]
fn a_rename_that_starts_empty_is_found() {
    finds("Empty", || ByName);
}

/// Nodes expect other data than the planner says.
struct Expecting(fn(&mut ExpectedData));

impl Seam for Expecting {
    fn act(&mut self, mut action: Action) -> Operation {
        if let Action::PrepareData { check } | Action::Start { data: Some(check), .. } = &mut action {
            check.locations.iter_mut().for_each(|(_, expected)| self.0(expected));
        }
        Operation::Do(vec![action])
    }
}

#[test]
fn a_check_of_existence_alone_is_found() {
    let any_folder = |expected: &mut ExpectedData| {
        if matches!(expected, ExpectedData::Recorded(_)) {
            *expected = ExpectedData::Unidentified;
        }
    };
    finds("Empty", || Expecting(any_folder));
}

#[test]
fn an_ignored_generation_is_found() {
    let any_generation = |expected: &mut ExpectedData| {
        if let ExpectedData::Recorded(dataset) | ExpectedData::Moved(dataset) = expected {
            dataset.marker.generation = Revision::ZERO;
        }
    };
    finds("Outdated", || Expecting(any_generation));
}
