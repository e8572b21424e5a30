//! Two apps with the same names get new code, variables and rollbacks on control nodes and workers, while the leader is
//! lost in every phase. Each ends on one whole release, no release command runs twice, and planted bugs are found.

use regrow_app_planner::Request;
use regrow_control::reconcile::{Command, Input};
use regrow_model::View;
use regrow_model::app::Phase;
use regrow_model::key::{Change, Key, Record};
use regrow_plan::Transaction;
use regrow_sim::fleet::{Rule, Tally, run_apps};
use regrow_sim::{Faithful, Seam};

/// A planted bug must be found in this many seeds.
const PLANTED: u64 = 60;
/// With so many seeds, the rarest phase loses a leader too.
const ALL_PHASES: u64 = 100;

fn variable(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

#[test]
fn each_app_ends_on_one_whole_release() {
    let seeds = variable("SEEDS").unwrap_or(regrow_testing::size(8, 1_000));
    let first = variable("SEED").unwrap_or(0);
    let run = |seed| run_apps(seed, || Faithful).unwrap_or_else(|broken| panic!("{broken}"));
    let tallies: Vec<Tally> = (first..first + seeds).map(run).collect();
    let total = |count: &dyn Fn(&Tally) -> u32| tallies.iter().map(count).map(u64::from).sum::<u64>();
    for (what, count) in [
        ("sessions", total(&|tally| tally.sessions)),
        ("starts on workers", total(&|tally| tally.starts_on_workers)),
        ("releases", total(&|tally| tally.releases)),
        ("changed variables", total(&|tally| tally.amendments)),
        ("lost leaders", total(&|tally| tally.lost_leaders.iter().sum())),
    ] {
        assert!(count > seeds / 2, "too few {what} to show anything: {count}");
    }
    let by_phase: [u64; 5] = std::array::from_fn(|phase| total(&|tally| tally.lost_leaders[phase]));
    assert!(by_phase.iter().all(|count| *count >= seeds / ALL_PHASES), "lost leaders by phase: {by_phase:?}");
}

#[test]
fn one_seed() {
    if let Err(broken) = run_apps(variable("SEED").unwrap_or(0), || Faithful) {
        panic!("{broken}");
    }
}

/// A node is cut off right after it has recorded the intent to start a release command.
#[test]
fn a_command_that_ends_without_the_store_runs_once() {
    run_apps(841, || Faithful).unwrap_or_else(|broken| panic!("{broken}"));
}

fn finds<S: Seam>(rule: Rule, bug: impl Fn() -> S) {
    assert!((0..PLANTED).filter_map(|seed| run_apps(seed, &bug).err()).any(|broken| broken.rule == rule));
}

/// A rollback restores only the group that has failed.
struct PartialRollback;

impl Seam for PartialRollback {
    fn commit(&mut self, _: &View, mut transaction: Transaction) -> Transaction {
        let rolls_back = |change: &Change| {
            let Change::Put(Record::App(_, state)) = change else { return false };
            state.rollout.as_ref().is_some_and(|rollout| rollout.phase == Phase::RollingBack)
        };
        if transaction.changes.iter().any(rolls_back) {
            transaction
                .changes
                .retain(|change| !matches!(change.key(), Key::DesiredGroup(name) if name.as_str().ends_with("worker")));
        }
        transaction
    }
}

#[test]
fn a_wrong_value_that_outlives_its_rollback_is_found() {
    finds(Rule::WholeRelease, || PartialRollback);
}

/// A release does not pass its variables on to the next one.
struct ForgottenVariables;

impl Seam for ForgottenVariables {
    fn tell(&mut self, mut input: Input) -> Option<Input> {
        if let Input::Asked { command, .. } = &mut input
            && let Command::Deploy(_, request) = &mut **command
            && let Request::Built { result: Ok(release), .. } = &mut **request
        {
            release.settings.variables = None;
        }
        Some(input)
    }
}

#[test]
fn a_deploy_that_drops_variables_is_found() {
    finds(Rule::WholeRelease, || ForgottenVariables);
}

/// A change of variables is rolled out like an upload.
struct CommandsForAll;

impl Seam for CommandsForAll {
    fn commit(&mut self, _: &View, mut transaction: Transaction) -> Transaction {
        for change in &mut transaction.changes {
            if let Change::Put(Record::App(_, state)) = change
                && let Some(rollout) = &state.rollout
                && let Some(commit) = state.commits.iter_mut().find(|commit| commit.info.id == rollout.commit)
            {
                commit.info.change = None;
            }
        }
        transaction
    }
}

#[test]
fn a_release_command_that_runs_again_is_found() {
    finds(Rule::CommandOnce, || CommandsForAll);
}
