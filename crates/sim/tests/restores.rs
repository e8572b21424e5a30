//! The runs of `edits`, with backups, restores and moves of the data. A move loses no write, a restore only those after its
//! backup, and planted bugs are found.

use crate::edits::variable;
use regrow_model::View;
use regrow_model::backup::RestorePhase;
use regrow_model::data::DataState;
use regrow_model::key::{Change, Record};
use regrow_plan::Transaction;
use regrow_sim::fleet::{Rule, Tally, run_restores};
use regrow_sim::{Faithful, Seam};

/// A planted bug must be found in this many seeds.
const PLANTED: u64 = 100;

#[test]
fn moves_and_restores_lose_only_what_was_confirmed() {
    let seeds = variable("SEEDS").unwrap_or(regrow_testing::size(12, 1_000));
    let run = |seed| run_restores(seed, || Faithful).unwrap_or_else(|broken| panic!("{broken}"));
    let tallies: Vec<Tally> = (0..seeds).map(run).collect();
    let total = |count: fn(&Tally) -> u32| tallies.iter().map(count).map(u64::from).sum::<u64>();
    for (what, count) in [
        ("moves", total(|tally| tally.moves)),
        ("restores", total(|tally| tally.restores)),
        ("restores after the loss of a node", total(|tally| tally.restores_elsewhere)),
        ("failures", total(|tally| tally.failed_restores)),
    ] {
        assert!(count > seeds / 10, "too few {what} to show anything: {count}");
    }
}

#[test]
fn one_seed() {
    if let Err(broken) = run_restores(variable("SEED").unwrap_or(0), || Faithful) {
        panic!("{broken}");
    }
}

/// Changes each record before it is written.
pub(crate) struct Rewriting(pub(crate) fn(&mut Record));

impl Seam for Rewriting {
    fn commit(&mut self, _: &View, mut transaction: Transaction) -> Transaction {
        for change in &mut transaction.changes {
            if let Change::Put(record) = change {
                self.0(record);
            }
        }
        transaction
    }
}

fn finds(rule: Rule, bug: fn(&mut Record)) {
    let mut failures = (0..PLANTED).filter_map(|seed| run_restores(seed, || Rewriting(bug)).err());
    assert!(failures.any(|broken| broken.rule == rule));
}

#[test]
fn a_restore_that_does_not_wait_for_the_stop_is_found() {
    finds(Rule::StoppedForRestore, |record| {
        if let Record::Restore(_, restore) = record
            && restore.moves_from.is_none()
            && restore.phase == RestorePhase::Stopping
        {
            restore.phase = RestorePhase::Replacing;
        }
    });
}

mod long {
    use super::*;

    #[test]
    fn a_restore_that_accepts_any_data_is_found() {
        finds(Rule::CurrentData, |record| {
            if let Record::Data(_, data) = record
                && data.datasets.iter().any(|dataset| dataset.is_restored)
                && data.state == DataState::Identified
            {
                data.state = DataState::Accepted;
            }
        });
    }
}
