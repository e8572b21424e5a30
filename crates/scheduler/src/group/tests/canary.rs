//! Shows that a new version runs only in its canary until the figures, the checks or a person have decided.

use crate::canary::{self, Request};
use crate::world::{World, id, name};
use regrow_model::canary::Sample;
use regrow_model::desired::{self, NodeGoal};
use regrow_model::event::EventKind;
use regrow_model::key::Record;
use serde_json::{Value, json};
use std::time::Duration;

const READING: Duration = Duration::from_secs(2);

/// Three instances of `v1` on two nodes, and a canary of `v2` for so many seconds.
fn started(seconds: u64, has_route: bool) -> World {
    let mut world = World::new();
    world.nodes(2);
    world.service("web", json!({"checks": [{"http": "/", "fall": 1}]}));
    world.group("web", version("v1", seconds));
    if has_route {
        let spec = serde_json::from_value(json!({"domain": ["a.test"], "service": "web", "timeout": "1s"}));
        let route = desired::Route { spec: spec.expect("a route"), cause: world.cause() };
        world.put(Record::DesiredRoute(name("web"), route.into()));
    }
    world.settle();
    world.group("web", version("v2", seconds));
    world.settle();
    world
}

fn version(program: &str, seconds: u64) -> Value {
    json!({"command": [program, "${PORT}"], "update": {"canary": {"for": format!("{seconds}s")}}})
}

/// The programs that are assigned, by slot. A canary has a star.
fn programs(world: &World) -> String {
    let all = world.view.assignments.values();
    let all = all.map(|it| format!("{}{}", it.workload.command()[0], if it.canary.is_some() { "*" } else { "" }));
    all.collect::<Vec<_>>().join(" ")
}

fn ask(world: &mut World, request: Request) {
    let cause = world.cause();
    let recorded = request.work_out(&world.view, &name("web"), &cause);
    world.commit(recorded.expect("a canary"));
}

/// Takes a reading after the usual time. `false`: there is a verdict.
fn read(world: &mut World, new: Sample, old: Sample) -> bool {
    let Some(since) = canary::watched(&world.view).next().and_then(|(_, canary)| canary.since) else { return false };
    world.now = world.now.after(READING);
    let at = world.now;
    ask(world, Request::Read { since, at, new, old });
    // Whole plans take most of the time, and do nothing before the verdict.
    let step = canary::step(&world.view, &name("web"), &world.view.groups[&name("web")], true, at);
    if step.canary.is_some_and(|canary| canary.verdict.is_some()) {
        world.settle();
    }
    true
}

fn after_a_while(world: &mut World) -> String {
    world.pass(Duration::from_secs(20));
    programs(world)
}

#[test]
fn without_a_route_the_checks_decide() {
    let mut world = started(60, false);
    world.pass(Duration::from_secs(59));
    assert_eq!(programs(&world), "v1 v1 v1 v2*");
    assert_eq!(after_a_while(&mut world), "v2 v2 v2");
    assert!(world.told(EventKind::Canary)[1].contains("too few requests"), "{:?}", world.told(EventKind::Canary));
}

#[test]
fn silent_proxies_are_no_pass() {
    let mut world = started(10, true);
    assert_eq!(after_a_while(&mut world), "v1 v1 v1 v2*");
    ask(&mut world, Request::Promote);
    assert_eq!(after_a_while(&mut world), "v2 v2 v2");
}

#[test]
fn meanwhile_the_others_stay_of_the_good_version() {
    let mut world = started(3_600, false);
    world.kill(&id("web-0"));
    world.kill(&id("web-3"));
    assert_eq!(after_a_while(&mut world), "v1 v1 v1 v2*");
    let mut larger = version("v2", 3_600);
    larger["size"] = json!(4);
    world.group("web", larger);
    assert_eq!(after_a_while(&mut world), "v1 v1 v1 v2* v1");

    let node = world.view.assignments[&id("web-3")].node.to_string();
    world.node_goal(&node, Some(NodeGoal::Drain));
    let mut programs: Vec<String> = after_a_while(&mut world).split(' ').map(str::to_owned).collect();
    programs.sort();
    assert_eq!(programs, ["v1", "v1", "v1", "v1", "v2*"]);
    assert!(!world.places("web").contains(&node));
}

#[test]
fn a_canary_that_is_given_up_takes_no_other_instance_along() {
    type Cause = fn(&mut World);
    let causes: [(Cause, &str); 4] = [
        (|world| ask(world, Request::Abort), "v1 v1 v1"),
        (|world| _ = world.crashing.insert("v2".to_owned()), "v1 v1 v1"),
        (|world| world.group("web", version("v1", 3_600)), "v1 v1 v1"),
        (|world| world.group("web", version("v3", 3_600)), "v1 v1 v1 v3*"),
    ];
    for (cause, end) in causes {
        let mut world = started(3_600, false);
        let before = world.serving();
        cause(&mut world);
        assert_eq!(after_a_while(&mut world), end);
        assert_eq!(world.serving()[..3], before[..3]);
    }
}

#[test]
fn a_pause_does_not_keep_a_failed_canary() {
    let mut world = started(3_600, false);
    world.pause(None);
    ask(&mut world, Request::Abort);
    assert_eq!(after_a_while(&mut world), "v1 v1 v1");
}

#[test]
fn holes_in_the_figures_hide_no_failure() {
    let sample = |requests, errors, mean| Sample { requests, errors, timed: requests, response_ms: requests * mean };
    let (failing, slow, fine, none) =
        (sample(500, 500, 5), sample(500, 0, 900), sample(4_500, 0, 5), Sample::default());
    let one_late_reading = vec![(60, failing, fine)];
    let no_old_requests = vec![(0, failing, none); 3];
    let a_reload_at_the_end = vec![(0, slow, fine), (60, sample(3, 0, 900), sample(27, 0, 5))];
    for readings in [one_late_reading, no_old_requests, a_reload_at_the_end] {
        let mut world = started(30, true);
        for (pause, new, old) in &readings {
            world.pass(Duration::from_secs(*pause));
            read(&mut world, *new, *old);
        }
        assert_eq!(world.told(EventKind::RolledBack).len(), 1, "{readings:?}");
    }
}

#[test]
fn the_fix_of_a_group_that_is_down_needs_no_canary() {
    let mut world = World::web(version("v1", 3_600));
    world.settle();
    world.broken.insert("v1".to_owned());
    world.pass(Duration::from_secs(5));
    world.group("web", version("v2", 3_600));
    assert_eq!(after_a_while(&mut world), "v2 v2 v2");
}

/// Numbers from 0 to 1. Source: SplitMix64.
struct Random(u64);

impl Random {
    fn next(&mut self) -> f64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) >> 11) as f64 / (1_u64 << 53) as f64
    }

    /// Each order of magnitude is as likely as the next.
    fn between(&mut self, low: f64, high: f64) -> f64 {
        low * (high / low).powf(self.next())
    }
}

/// The instances of one version, as HAProxy counts them.
#[derive(Clone)]
struct Servers {
    requests_a_reading: f64,
    error_rate: f64,
    /// The times are log-normal around it: one request in a hundred is ten times as slow.
    median_ms: f64,
    /// The additional time of the first request.
    cold_ms: f64,
    count: u64,
    mean_ms: f64,
}

impl Servers {
    /// About once in half an hour, an instance drops all requests for half a second.
    fn serve(&mut self, random: &mut Random) -> Sample {
        let requests = (self.requests_a_reading * 2.0 * random.next() + random.next()) as u64;
        let error_rate = if random.next() < 1.0 / 900.0 { self.error_rate.max(0.25) } else { self.error_rate };
        let errors = (0..requests).filter(|_| random.next() < error_rate).count() as u64;
        for _ in 0..requests {
            let normal = (-2.0 * (1.0 - random.next()).ln()).sqrt() * (std::f64::consts::TAU * random.next()).cos();
            let ms = self.median_ms * normal.exp() + std::mem::take(&mut self.cold_ms);
            self.count += 1;
            self.mean_ms += (ms - self.mean_ms) / self.count.min(1_024) as f64;
        }
        let timed = self.count.min(1_024);
        Sample { requests, errors, timed, response_ms: timed * self.mean_ms as u64 }
    }
}

/// One rollout of two minutes, with a share of 10%. `change` makes the new version differ. Returns why it was rolled back.
fn roll_out(seed: u64, requests_a_second: (f64, f64), change: fn(&mut Servers)) -> Option<String> {
    let (mut world, mut random) = (started(120, true), Random(seed));
    let requests = random.between(requests_a_second.0, requests_a_second.1) * READING.as_secs_f64();
    let (error_rate, median_ms) = (random.between(0.000_1, 0.05), random.between(2.0, 500.0));
    let mut old =
        Servers { requests_a_reading: 0.9 * requests, error_rate, median_ms, cold_ms: 0.0, count: 0, mean_ms: 0.0 };
    let mut new = Servers { requests_a_reading: 0.1 * requests, cold_ms: 3_000.0, ..old.clone() };
    change(&mut new);
    while read(&mut world, new.serve(&mut random), old.serve(&mut random)) {}
    let why = world.told(EventKind::RolledBack).pop();
    assert_eq!(after_a_while(&mut world), if why.is_some() { "v1 v1 v1" } else { "v2 v2 v2" }, "seed {seed}");
    why
}

#[test]
#[expect(clippy::print_stdout, reason = "the count is the result")]
fn at_most_1_percent_of_equal_versions_are_rolled_back() {
    let count = regrow_testing::size(30, 1_000);
    let wrong: Vec<String> = (0..count).filter_map(|seed| roll_out(seed, (0.5, 300.0), |_| {})).collect();
    println!("{} of {count} were rolled back", wrong.len());
    assert!(wrong.len() as u64 * 100 <= count, "{wrong:#?}");
}

#[test]
fn worse_versions_are_rolled_back() {
    for seed in 0..regrow_testing::size(5, 100) {
        let why = roll_out(seed, (30.0, 300.0), |new| new.error_rate += 0.2);
        assert!(why.as_ref().is_some_and(|why| why.contains("it has more errors (new version: ")), "{seed}: {why:?}");
        let why = roll_out(seed, (30.0, 300.0), |new| new.median_ms = 4.0 * new.median_ms + 60.0);
        assert!(why.as_ref().is_some_and(|why| why.contains("it is slower")), "{seed}: {why:?}");
    }
}
