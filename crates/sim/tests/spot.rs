//! Groups of machines in a simulated EC2.

#![allow(clippy::print_stderr, reason = "the figures of a run are its result")]

use regrow_ec2_planner::machines::QueueMessage;
use regrow_model::event::EventKind;
use regrow_model::machines::Market;
use regrow_sim::Rng;
use regrow_sim::spot::{Scenario, Simulation, Trace, Vm};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

fn minutes(count: u64) -> Duration {
    Duration::from_secs(60 * count)
}

/// A group that has come to rest.
fn started(seed: u64, settings: Value) -> Simulation {
    let mut simulation = Simulation::new(seed, settings);
    simulation.pass(minutes(10));
    simulation.fewest_serving = simulation.serving();
    simulation.fewest_without_a_zone = simulation.serving();
    simulation
}

fn count(simulation: &Simulation, is: impl Fn(&Vm) -> bool) -> usize {
    simulation.cloud.running().filter(|vm| is(vm)).count()
}

fn told(simulation: &Simulation, kind: EventKind) -> usize {
    simulation.events.iter().filter(|event| event.kind == kind).count()
}

/// For a day of each scenario, with faults: as many machines as the target always serve, nothing is leaked, calls stay within
/// their limit, and the bill is within 10 % of the best one in hindsight. No controller can cover a machine that vanishes
/// without a notice, so those traces have one spare; the best bill has none.
///
/// At no moment would the loss of a zone leave the target short by more than that zone's share.
#[test]
fn traces_keep_the_target_and_cost_little() {
    let default = regrow_testing::size(5, 1_000);
    let seeds = std::env::var("SEEDS").map_or(default, |seeds| seeds.parse::<u64>().expect("a number").min(10_000));
    let (mut ratios, mut faults) = (BTreeMap::<Scenario, Vec<f64>>::new(), Vec::new());
    // On this day a move to another zone is called off, after a machine of the first zone was replaced.
    let called_off = (seeds <= 68).then_some((68, Scenario::NoSpot));
    for (seed, scenario) in (0..seeds).zip(Scenario::ALL.into_iter().cycle()).chain(called_off) {
        let mut rng = Rng::new(seed);
        let spare = u32::from(scenario == Scenario::LostNotices);
        let target = rng.between(if spare == 1 { 20 } else { 4 }, 30) as u32;
        let base = rng.between(0, u64::from(target / 4)) as u32;
        let spot = json!({"strategy": rng.pick(&["lowest-price", "price-capacity-optimized"])});
        let capacity = json!({"target": target, "spare": spare, "on_demand_base": base, "spot": spot});
        let mut simulation = started(seed, json!({"capacity": capacity}));
        (simulation.faults_per_mille, simulation.cloud.faults_per_mille, simulation.cloud.bill) = (5, 20, 0.0);
        let best = Trace::new(seed, scenario, &simulation).play(&mut simulation, base, target - base);
        let ratio = simulation.cloud.bill / best;
        ratios.entry(scenario).or_default().push(ratio);
        let fewest = simulation.fewest_serving;
        let (left, share) = (simulation.fewest_without_a_zone, (target + spare).div_ceil(3));
        if left < (target - share) as usize {
            faults.push(format!("seed {seed} {scenario:?} {capacity}: the loss of a zone would have left {left}"));
        }
        simulation.facts.wanted = None;
        simulation.pass(minutes(15));
        let (left, calls) = (simulation.cloud.running().count(), simulation.most_calls);
        if fewest < target as usize || ratio > 1.1 || left > 0 || simulation.facts.state.is_some() || calls > 240 {
            faults.push(format!(
                "seed {seed} {scenario:?} {capacity}: {fewest} served, cost {ratio:.3}, {left} left, {calls} calls"
            ));
        }
    }
    for (scenario, all) in ratios {
        let (mean, worst) = (all.iter().sum::<f64>() / all.len() as f64, all.iter().copied().fold(0.0, f64::max));
        eprintln!("{scenario:?}: {} traces, cost {mean:.3} of the best on average, {worst:.3} at worst", all.len());
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn without_a_spare_a_lost_notice_costs_one_boot() {
    let mut simulation = started(1, json!({"capacity": {"target": 3, "spot": {}}}));
    let now = simulation.now;
    simulation.cloud.running_mut().take(1).for_each(|vm| vm.interrupt(false, now));
    simulation.pass(Duration::from_secs(75));
    assert_eq!((simulation.fewest_serving, simulation.serving()), (2, 3));
}

#[test]
fn hints_start_spares_and_drain_nothing() {
    let mut simulation = started(2, json!({"capacity": {"target": 4, "spot": {}}}));
    // The spares get hints too.
    for _ in 0..4 {
        let now = simulation.now;
        simulation.cloud.running_mut().for_each(|vm| _ = vm.notice.rebalance.get_or_insert(now));
        simulation.pass(minutes(3));
        assert_eq!((simulation.serving(), told(&simulation, EventKind::Draining)), (8, 0));
    }
    simulation.pass(minutes(15));
    assert_eq!((simulation.cloud.running().count(), simulation.cloud.launched, simulation.fewest_serving), (4, 8, 4));
}

#[test]
fn strategies_choose_pools() {
    let pools_used = |spot: Value| {
        let mut simulation = started(3, json!({"capacity": {"target": 14, "on_demand_base": 2, "spot": spot}}));
        simulation.pass(minutes(60));
        let mut by_price = BTreeMap::new();
        for vm in simulation.cloud.running().filter(|vm| vm.market == Market::Spot) {
            let cheaper =
                simulation.cloud.pools.values().filter(|it| it.0 < simulation.cloud.pools[&vm.pool].0).count();
            *by_price.entry(cheaper).or_insert(0) += 1;
        }
        assert_eq!((simulation.serving(), simulation.cloud.launched), (14, 14));
        Vec::from_iter(by_price)
    };
    assert_eq!(pools_used(json!({"strategy": "lowest-price", "zones": "any"})), [(0, 12)]);
    assert_eq!(pools_used(json!({"strategy": "lowest-price", "pools": 2, "zones": "any"})), [(0, 6), (1, 6)]);
    assert_eq!(
        pools_used(json!({"strategy": "diversified", "zones": "any"})),
        [(0, 2), (1, 2), (2, 2), (3, 2), (4, 2), (5, 2)]
    );
    assert_eq!(["lowest-price", "diversified"].map(|it| pools_used(json!({"strategy": it})).len()), [3, 6]);
    assert_eq!(pools_used(json!({"max_price": 0.01})), []);
}

/// A pool that has interrupted twice rests. Afterwards only the strategies that look at prices return to it.
#[test]
fn a_pool_that_interrupts_rests() {
    for (strategy, returns) in [("lowest-price", true), ("capacity-optimized", false)] {
        let mut simulation =
            Simulation::new(4, json!({"capacity": {"target": 4, "spot": {"strategy": strategy, "zones": "any"}}}));
        let flaky = simulation.cloud.pools.keys().next().unwrap().clone();
        simulation.cloud.pools.insert(flaky.clone(), (0.01, true));
        for _ in 0..2 {
            simulation.pass(minutes(30));
            let now = simulation.now;
            simulation.cloud.running_mut().filter(|vm| vm.pool == flaky).for_each(|vm| vm.interrupt(true, now));
        }
        simulation.pass(minutes(9));
        assert_eq!(count(&simulation, |vm| vm.market == Market::Spot && vm.pool != flaky), 4, "{strategy}");
        simulation.pass(minutes(60));
        assert_eq!(count(&simulation, |vm| vm.pool == flaky), if returns { 4 } else { 0 }, "{strategy}");
    }
}

#[test]
fn a_bad_version_gets_one_machine_and_a_good_one_all() {
    let settings = |image| json!({"image": image, "capacity": {"target": 8}});
    let mut simulation = started(5, settings("ami-1"));
    for (image, launches) in [("ami-broken", 9), ("ami-missing", 9), ("ami-denied", 9)] {
        simulation.apply(settings(image));
        simulation.pass(minutes(60));
        assert_eq!((count(&simulation, |vm| vm.image == "ami-1"), simulation.cloud.launched), (8, launches));
        assert!(simulation.state().failure.is_some());
    }
    // What is lost now comes from the good version.
    simulation.cloud.running_mut().take(1).for_each(|vm| vm.hangs = true);
    simulation.pass(minutes(10));
    assert_eq!((simulation.serving(), count(&simulation, |vm| vm.image == "ami-1")), (8, 8));
    simulation.fewest_serving = 8;
    simulation.apply(settings("ami-2"));
    simulation.pass(minutes(20));
    assert_eq!((count(&simulation, |vm| vm.image == "ami-2"), simulation.cloud.running().count()), (8, 8));
    assert_eq!((simulation.fewest_serving, told(&simulation, EventKind::RolledBack)), (8, 3));
}

#[test]
fn machines_that_never_boot_are_launched_ever_more_rarely() {
    let mut simulation = started(6, json!({"image": "ami-broken", "boot_within": "2m", "capacity": {"target": 10}}));
    simulation.pass(minutes(120));
    assert!(simulation.cloud.launched < 35 && simulation.cloud.running().count() <= 1, "{}", simulation.cloud.launched);
    assert_eq!(told(&simulation, EventKind::CloudFailed), 1);
    simulation.apply(json!({"capacity": {"target": 10}}));
    simulation.pass(minutes(15));
    assert_eq!((simulation.serving(), simulation.state().problems.len()), (10, 0));
}

#[test]
fn a_machine_with_data_is_never_retired() {
    let mut simulation = started(7, json!({"capacity": {"target": 3}}));
    simulation.cloud.running_mut().take(1).for_each(|vm| vm.has_data = true);
    simulation.apply(json!({"image": "ami-2", "capacity": {"target": 2}}));
    simulation.pass(minutes(20));
    simulation.cloud.running_mut().for_each(|vm| vm.hangs = vm.has_data);
    simulation.pass(minutes(20));
    assert_eq!((simulation.serving(), count(&simulation, |vm| vm.has_data)), (2, 1));
    simulation.facts.wanted = None;
    simulation.pass(minutes(20));
    assert_eq!((simulation.cloud.running().count(), count(&simulation, |vm| vm.has_data)), (1, 1));
}

#[test]
fn a_pause_holds_changes_and_not_repairs() {
    let mut simulation = started(8, json!({"capacity": {"target": 4, "spot": {}}}));
    simulation.facts.is_paused = true;
    simulation.apply(json!({"image": "ami-2", "capacity": {"target": 4, "spot": {}}}));
    let now = simulation.now;
    simulation.cloud.running_mut().take(1).for_each(|vm| vm.interrupt(true, now));
    simulation.pass(minutes(30));
    assert_eq!(
        (count(&simulation, |vm| vm.image == "ami-1"), simulation.cloud.launched, simulation.fewest_serving),
        (4, 5, 4)
    );
    simulation.facts.is_paused = false;
    simulation.pass(minutes(30));
    assert_eq!(count(&simulation, |vm| vm.image == "ami-2" && vm.market == Market::Spot), 4);
}

/// When all agents seem to fail at once, a quarter is replaced at a time, and nothing is terminated before others serve.
#[test]
fn a_partition_destroys_nothing() {
    let mut simulation = started(9, json!({"capacity": {"target": 8}}));
    simulation.cloud.running_mut().for_each(|vm| vm.hangs = true);
    simulation.pass(Duration::from_secs(150));
    assert_eq!((simulation.cloud.running().count(), told(&simulation, EventKind::Draining)), (10, 0));
    simulation.cloud.running_mut().for_each(|vm| vm.hangs = false);
    simulation.pass(minutes(10));
    assert_eq!((simulation.serving(), simulation.cloud.running().count()), (8, 8));
}

/// Machines that have failed for good are all replaced in the end.
#[test]
fn many_failed_machines_are_replaced_in_turns() {
    let mut simulation = started(9, json!({"capacity": {"target": 8}}));
    simulation.cloud.running_mut().take(6).for_each(|vm| vm.hangs = true);
    simulation.pass(minutes(20));
    assert_eq!((simulation.serving(), simulation.cloud.running().count()), (8, 8));
}

#[test]
fn the_target_follows_schedule_and_load_within_bounds() {
    let schedule =
        json!([{"cron": "0 2 * * 1-5", "zone": "Europe/Berlin", "target": 5}, {"cron": "0 18 * * 5", "target": 2}]);
    let prometheus = json!({"url": "http://prometheus", "query": "load", "per_machine": 100});
    let scaling = json!({"min": 1, "max": 8, "cooldown": "10m", "schedule": schedule, "prometheus": prometheus});
    let mut simulation = started(10, json!({"scaling": scaling}));
    let mut after = |load: Option<f64>, time: u64| {
        simulation.cloud.load = load;
        simulation.pass(minutes(time));
        (simulation.state().target, simulation.serving())
    };
    assert_eq!(after(Some(0.0), 1), (2, 2), "last Friday's entry");
    assert_eq!(after(Some(301.0), 4), (4, 4));
    assert_eq!(after(Some(1e9), 4), (8, 8), "the bound");
    assert_eq!(after(Some(0.0), 8), (8, 8), "the cool-down");
    assert_eq!(after(None, 15), (8, 8), "no result is no reason to shrink");
    assert_eq!(after(Some(0.0), 14), (2, 2));
    assert_eq!(after(Some(0.0), 8), (5, 5), "01:00 UTC");
}

#[test]
fn a_thousand_machines_stay_within_the_limit_of_calls() {
    let mut simulation =
        Simulation::new(11, json!({"capacity": {"target": 1000, "spot": {"strategy": "diversified"}}}));
    simulation.pass(minutes(8));
    assert_eq!((simulation.serving(), simulation.cloud.launched), (1000, 1000));
    assert!((200..=240).contains(&simulation.most_calls), "{}", simulation.most_calls);
}

#[test]
fn broken_subnets_are_avoided() {
    for capacity in [json!({"target": 6}), json!({"target": 6, "spot": {"strategy": "diversified"}})] {
        let mut simulation = Simulation::new(12, json!({"boot_within": "2m", "capacity": capacity}));
        simulation.cloud.broken_subnets = [Some("subnet-1".to_owned()), Some("subnet-2".to_owned())];
        simulation.pass(minutes(12));
        assert!(simulation.serving() >= 6, "{capacity}: {}", simulation.serving());
    }
}

/// The zone's machines hang. EC2 either launches more such machines there, or fails.
#[test]
fn a_lost_zone_takes_its_share_and_gets_it_back() {
    for (capacity, fault) in
        [(json!({"target": 9, "spot": {}}), 0), (json!({"target": 9, "spot": {}}), 1), (json!({"target": 9}), 0)]
    {
        let mut simulation = started(13, json!({"capacity": capacity}));
        simulation.cloud.broken_subnets[fault] = Some("subnet-2".to_owned());
        simulation.cloud.running_mut().for_each(|vm| vm.hangs = vm.pool.subnet == "subnet-2");
        simulation.pass(minutes(4));
        assert_eq!((simulation.fewest_serving, simulation.serving_by_zone()), (6, [0, 4, 5]), "{capacity} {fault}");
        simulation.fewest_serving = 9;
        simulation.pass(minutes(30));
        simulation.cloud.broken_subnets = [None, None];
        simulation.pass(minutes(70));
        assert_eq!((simulation.fewest_serving, simulation.serving_by_zone()), (9, [3, 3, 3]), "{capacity} {fault}");
        assert!(simulation.cloud.launched <= 18, "{capacity} {fault}: {}", simulation.cloud.launched);
    }
}

#[test]
fn a_group_in_one_zone_is_spread_and_shrinks_evenly() {
    let mut simulation = started(14, json!({"capacity": {"target": 9, "spot": {"zones": "any"}}}));
    assert_eq!(simulation.serving_by_zone(), [0, 0, 9]);
    for (target, expected) in [(9, [3, 3, 3]), (4, [1, 1, 2])] {
        simulation.apply(json!({"capacity": {"target": target, "spot": {}}}));
        simulation.pass(minutes(15));
        assert_eq!(
            (simulation.serving_by_zone(), simulation.fewest_serving, simulation.cloud.launched),
            (expected, target, 15)
        );
    }
}

#[test]
fn scheduled_events_and_failed_checks_replace_machines() {
    let mut simulation = started(15, json!({"capacity": {"target": 6}}));
    simulation.faults_per_mille = 100;
    simulation.cloud.running_mut().take(3).for_each(|vm| vm.status.maintenance = Some("instance-stop".to_owned()));
    simulation.cloud.running_mut().skip(5).for_each(|vm| vm.status.impairment = Some("impaired"));
    simulation.pass(minutes(15));
    assert_eq!((count(&simulation, |vm| vm.status == Default::default()), simulation.cloud.running().count()), (6, 6));
    assert_eq!((simulation.fewest_serving, told(&simulation, EventKind::MachineNotice)), (6, 3));
}

/// Answers and commits are lost, and the leader changes.
#[test]
fn no_notice_leaves_the_queue_before_it_is_recorded() {
    for seed in 0..regrow_testing::size(5, 200) {
        let mut simulation = started(seed, json!({"queue": "https://sqs/1/q", "capacity": {"target": 12, "spot": {}}}));
        (simulation.faults_per_mille, simulation.cloud.faults_per_mille) = (300, 100);
        let (now, cloud) = (simulation.now, &mut simulation.cloud);
        for (name, vm) in &mut cloud.vms {
            vm.interrupt(true, now);
            let message = |id: String| (QueueMessage { receipt: id.clone(), notice: Some((id, vm.notice)) }, now);
            cloud.queue.extend([name.to_string(), format!("not-{name}")].map(message));
        }
        simulation.pass(minutes(3));
        let announced = simulation.events.iter().filter(|event| event.message.contains("is interrupted in")).count();
        assert_eq!((announced, simulation.cloud.queue.len()), (12, 0), "seed {seed}");
    }
}

/// EC2 calls an instance `running` whether or not its system boots.
#[test]
fn plain_machines_that_do_not_boot_replace_nothing_and_get_rarer() {
    let settings = |image| json!({"image": image, "join": null, "capacity": {"target": 4}});
    let mut simulation = started(16, settings("ami-1"));
    for image in ["ami-broken", "ami-2"] {
        simulation.apply(settings(image));
        simulation.pass(minutes(20));
    }
    assert_eq!(
        (simulation.fewest_serving, simulation.cloud.launched, count(&simulation, |vm| vm.image == "ami-2")),
        (4, 9, 4)
    );
    let mut simulation = Simulation::new(17, settings("ami-broken"));
    for _ in 0..60 {
        simulation.pass(minutes(1));
        simulation.cloud.running_mut().for_each(|vm| vm.status.impairment = Some("impaired"));
    }
    assert!(
        simulation.cloud.launched < 15 && told(&simulation, EventKind::CloudFailed) == 1,
        "{}",
        simulation.cloud.launched
    );
    simulation.apply(settings("ami-2"));
    simulation.pass(minutes(30));
    assert_eq!((simulation.serving(), simulation.cloud.running().count()), (4, 4));
}

#[test]
fn neither_a_failed_machine_with_data_nor_throttling_keeps_an_impaired_one() {
    let mut simulation = started(18, json!({"capacity": {"target": 3}}));
    simulation.cloud.running_mut().take(1).for_each(|vm| (vm.has_data, vm.hangs) = (true, true));
    simulation.cloud.running_mut().skip(2).for_each(|vm| vm.status.impairment = Some("impaired"));
    for (faults, time) in [(0, 1), (1_000, 3), (0, 10)] {
        simulation.cloud.faults_per_mille = faults;
        simulation.pass(minutes(time));
    }
    assert_eq!(
        (count(&simulation, |vm| vm.status.impairment.is_some()), told(&simulation, EventKind::Failing)),
        (0, 2)
    );
}
