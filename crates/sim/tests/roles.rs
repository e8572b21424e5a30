//! A database with a primary amid failures and updates: its switchovers and rebuilds keep their rules, and planted bugs are found.

use crate::edits::variable;
use crate::restores::Rewriting;
use regrow_model::data::DataState;
use regrow_model::desired::Goal;
use regrow_model::key::Record;
use regrow_sim::Faithful;
use regrow_sim::fleet::{Rule, Tally, run_roles};

/// A planted bug must be found in this many seeds.
const PLANTED: u64 = 50;

#[test]
fn the_primary_stops_last_and_lost_instances_are_rebuilt() {
    let seeds = variable("SEEDS").unwrap_or(regrow_testing::size(8, 1_000));
    let run = |seed| run_roles(seed, || Faithful).unwrap_or_else(|broken| panic!("{broken}"));
    let tallies: Vec<Tally> = (0..seeds).map(run).collect();
    let total = |count: fn(&Tally) -> u32| tallies.iter().map(count).map(u64::from).sum::<u64>();
    assert!(total(|tally| tally.switchovers) > seeds / 2, "too few switchovers to show anything");
    assert!(total(|tally| tally.rebuilds) > seeds / 10, "too few rebuilds to show anything");
}

#[test]
fn one_seed() {
    if let Err(broken) = run_roles(variable("SEED").unwrap_or(0), || Faithful) {
        panic!("{broken}");
    }
}

#[test]
fn a_stop_without_a_switchover_is_found() {
    assert!(breaks(Rule::Switchover, |record| {
        if let Record::Assignment(_, assignment) = record
            && assignment.successor.is_some()
        {
            assignment.goal = Goal::Stop;
        }
    }));
}

#[test]
fn a_rebuild_beside_another_instance_is_found() {
    assert!(breaks(Rule::Rebuild, |record| {
        if let Record::Data(_, data) = record
            && data.state == DataState::Moved
        {
            data.node = "n2".parse().expect("a name");
        }
    }));
}

fn breaks(rule: Rule, bug: fn(&mut Record)) -> bool {
    (0..PLANTED).any(|seed| run_roles(seed, || Rewriting(bug)).is_err_and(|broken| broken.rule == rule))
}
