//! Shows that the status, explanations and doctor have the same problems.

use crate::doctor::{self, Severity};
use crate::explain::explain;
use crate::status::{HIDDEN, Overall, render, status};
use regrow_model::condition::Condition;
use regrow_model::key::Record;
use regrow_scheduler::world::{World, name};
use serde_json::json;

fn world_with(condition: Condition) -> World {
    let mut world = World::web(json!({"size": 2}));
    world.nodes(2);
    world.governor(json!({}));
    world.settle();
    world.put(Record::Condition(name("n2"), condition));
    world
}

fn explained(world: &World, object: &str) -> String {
    explain(&world.view, &[], &object.parse().expect("an object"), world.now).to_string()
}

#[test]
fn a_warning_is_shown_with_its_hint_and_leaves_the_health() {
    let world = world_with(Condition { data_disks: Some("/srv is read-only".to_owned()), ..Condition::default() });
    let status = status(&world.view, &[], world.now);
    assert_eq!(status.health, Overall::Healthy);
    assert!(render(&status, false).contains("node/n2  sick: /srv is read-only\n  fix: enlarge or repair the disk"));
    assert!(explained(&world, "node/n2").contains("sick: /srv is read-only; enlarge or repair the disk"));
    assert!(!explained(&world, "node/n1").contains("read-only"));

    let findings = doctor::node::reported(&world.view, &name("n2"), false, world.now);
    assert!(matches!(&findings[..], [only] if only.severity == Severity::Problem && only.fix.is_some()));
    assert_eq!(doctor::node::reported(&world.view, &name("n1"), true, world.now), []);
}

#[test]
fn a_critical_problem_degrades_the_cluster_but_fails_no_apply() {
    let world = world_with(Condition { disk: Some("its disk is full".to_owned()), ..Condition::default() });
    let mut status = status(&world.view, &[], world.now);
    assert_eq!((status.health, status.convergence()), (Overall::Degraded, Overall::Healthy));

    status.hide_reasons();
    let texts = Vec::from_iter(status.problems.iter().map(|it| (it.title.as_str(), it.reason.as_str())));
    assert_eq!(texts, [("Node n2 is sick", HIDDEN)]);
    assert!(!json!(status).to_string().contains("is full"));
}

#[test]
fn the_viewer_of_an_app_reads_no_reason_of_a_node() {
    let world = world_with(Condition { disk_reserve: Some("blog was stopped".to_owned()), ..Condition::default() });
    let status = json!(status(&world.view, &[], world.now).of_apps(&[])).to_string();
    assert!(status.contains("Node n2 is sick") && !status.contains("blog"), "{status}");
}

#[test]
fn only_the_leader_reports_an_object_that_is_no_node() {
    let mut world = world_with(Condition::default());
    world.template("pool", &["web"]);
    world.refuse("pool", "web");
    let reported = |leads| doctor::node::reported(&world.view, &name("n2"), leads, world.now);
    assert_eq!(reported(false), []);
    assert!(matches!(&reported(true)[..], [only] if only.text.starts_with("Template pool was refused: ")));
    assert_eq!(status(&world.view, &[], world.now).convergence(), Overall::Degraded);
}
