//! Several nodes on one store: whatever dies, is cut off (from members, from the store, from both, in one direction),
//! paused or misjudged, every rule of `regrow_sim::fleet` holds and the fleet is whole afterwards. And bugs that are
//! planted are found.

use regrow_model::key::{Change, Key, Record};
use regrow_model::process::Exit;
use regrow_model::{Action, Outcome, Standing, Time, View};
use regrow_plan::Transaction;
use regrow_sim::fleet::{Rule, Tally, judge, run};
use regrow_sim::{Faithful, Operation, Seam};

/// Seeds that always run.
const SEEDS: u64 = 40;
/// A planted bug must be found in this many seeds.
const PLANTED: u64 = 40;

fn seeds() -> u64 {
    std::env::var("SEEDS").ok().and_then(|seeds| seeds.parse().ok()).unwrap_or(SEEDS)
}

#[test]
fn every_rule_holds() {
    let mut all = Tally::default();
    for seed in 0..seeds() {
        match run(seed, || Faithful) {
            Ok(tally) => {
                all.verdicts += tally.verdicts;
                all.deaths += tally.deaths;
                all.revoked += tally.revoked;
                all.relocations += tally.relocations;
                all.returns += tally.returns;
                all.superseded += tally.superseded;
                all.frozen += tally.frozen;
                all.fenced += tally.fenced;
                all.drains += tally.drains;
                all.crowded += tally.crowded;
                all.private_starts += tally.private_starts;
            }
            Err(broken) => panic!("{broken}"),
        }
    }
    let each =
        [all.verdicts, all.deaths, all.relocations, all.returns, all.superseded, all.frozen, all.fenced, all.drains];
    assert!(each.iter().all(|count| u64::from(*count) > seeds() / 10), "what never happens shows nothing: {all:?}");
    assert!(u64::from(all.revoked) > seeds() / 10, "too few leases were revoked: {all:?}");
    assert!(all.private_starts > 0, "the private network was never in use: {all:?}");
    assert!(all.crowded > 0, "there was always room: {all:?}");
}

/// An instance on a sick node is planned to move, and a waiting one is planned in the same pass.
#[test]
fn room_is_free_only_when_a_move_is_recorded() {
    if let Err(broken) = run(848, || Faithful) {
        panic!("{broken}");
    }
}

/// The seed that `SEED` names, or the first one: what a failure tells to run.
#[test]
fn one_seed() {
    let seed = std::env::var("SEED").ok().and_then(|seed| seed.parse().ok()).unwrap_or(0);
    if let Err(broken) = run(seed, || Faithful) {
        panic!("{broken}");
    }
}

/// Runs seeds until one fails, and shows that it fails for the right reason.
fn finds<S: Seam>(rule: Rule, bug: impl Fn() -> S) {
    finds_from(0, rule, bug);
}

/// The same for a bug that few seeds show. It tries the same seeds, and saves time by beginning at one that has found the bug.
fn finds_from<S: Seam>(first_seed: u64, rule: Rule, bug: impl Fn() -> S) {
    let mut seeds = (first_seed..PLANTED).chain(0..first_seed);
    let found = seeds.find_map(|seed| judge(seed, &mut bug()).err());
    assert_eq!(found, Some(rule), "{PLANTED} seeds");
}

/// Verdicts compare nothing.
struct Careless;

impl Seam for Careless {
    fn commit(&mut self, _: &View, mut transaction: Transaction) -> Transaction {
        transaction.expect.retain(|(key, _)| !matches!(key, Key::Member(_)));
        transaction
    }
}

#[test]
fn two_removals_of_one_key_are_found() {
    finds(Rule::OneRemoval, || Careless);
}

/// Gossip alone is believed.
struct Hasty;

impl Seam for Hasty {
    fn commit(&mut self, _: &View, mut transaction: Transaction) -> Transaction {
        for change in &mut transaction.changes {
            if let Change::Put(Record::Member(_, next)) = change
                && next.standing == Standing::Failed
            {
                next.confirmed = Some(next.since);
            }
        }
        transaction
    }
}

#[test]
fn a_death_on_one_source_is_found() {
    finds(Rule::TwoSources, || Hasty);
}

/// What is to be stopped goes on.
struct Unstopped;

impl Seam for Unstopped {
    fn act(&mut self, action: Action) -> Operation {
        if !matches!(action, Action::Stop { .. }) {
            return Operation::Do(vec![action]);
        }
        let exit = Exit { code: None, signal: Some(15), at: Time(0), reason: None, tail: String::new() };
        Operation::Claim(Outcome::Stopped { exit })
    }
}

/// The slots of a lost node are removed with the verdict.
struct Impatient;

impl Seam for Impatient {
    fn commit(&mut self, view: &View, mut transaction: Transaction) -> Transaction {
        let parked = view.assignments.iter().filter(|(id, assignment)| view.is_parked(id, assignment));
        let keys = parked.flat_map(|(id, _)| [Key::Assignment(id.clone()), Key::Instance(id.clone())]);
        transaction.changes.extend(keys.map(Change::Delete));
        transaction
    }
}

#[test]
fn a_proxy_that_is_stopped_after_a_partition_is_found() {
    finds(Rule::Stays, || Impatient);
}

#[test]
fn twins_that_nobody_stops_are_found() {
    // With a singleton, its rule breaks first.
    let mut broken = (0..PLANTED).filter_map(|seed| judge(seed, &mut Unstopped).err());
    assert_eq!(broken.find(|rule| *rule != Rule::AtMostOne), Some(Rule::Whole));
}

/// The planners get the groups with a change.
struct Altered(fn(&mut regrow_model::spec::Group));

impl Seam for Altered {
    fn commit(&mut self, _: &View, mut transaction: Transaction) -> Transaction {
        for change in &mut transaction.changes {
            if let Change::Put(Record::DesiredGroup(_, group)) = change {
                self.0(&mut group.spec);
            }
        }
        transaction
    }
}

#[test]
fn a_start_without_its_data_is_found() {
    finds_from(5, Rule::Data, || Altered(|group| group.data.clear()));
}

#[test]
fn an_overbooked_node_is_found() {
    finds_from(8, Rule::Room, || Altered(|group| group.needs.memory_mib = None));
}

#[test]
fn a_singleton_that_runs_twice_is_found() {
    finds(Rule::AtMostOne, || Altered(|group| group.at_most_one = false));
}

/// Failed starts are not recorded.
struct Oblivious;

impl Seam for Oblivious {
    fn commit(&mut self, _: &View, mut transaction: Transaction) -> Transaction {
        for change in &mut transaction.changes {
            if let Change::Put(Record::Condition(_, condition)) = change {
                condition.failed_starts.clear();
            }
        }
        transaction
    }
}

#[test]
fn a_sick_node_that_keeps_its_instances_is_found() {
    finds_from(29, Rule::Size, || Oblivious);
}

/// The proxies report every draining instance as idle.
struct Idle;

impl Seam for Idle {
    fn commit(&mut self, _: &View, mut transaction: Transaction) -> Transaction {
        for change in &mut transaction.changes {
            if let Change::Put(Record::Proxy(_, state)) = change {
                state.drains.values_mut().for_each(|drain| drain.is_busy = false);
            }
        }
        transaction
    }
}

#[test]
fn a_stop_during_a_request_is_found() {
    finds(Rule::Drained, || Idle);
}
