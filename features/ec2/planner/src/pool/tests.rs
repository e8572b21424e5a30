//! Who gets which address, and when one is free again.

use super::*;
use crate::machines::InstanceState::{self, Running, Stopped, Terminated};
use regrow_model::desired;
use regrow_model::event::EventKind;
use regrow_model::key::Record;
use regrow_scheduler::world::{World, name};
use serde_json::{Value, json};
use std::assert_matches;
use std::net::IpAddr;
use std::time::Duration;

const A: &str = "i-0000000a";
const B: &str = "i-0000000b";

fn with_pools(world: &mut World, pools: Value) {
    world.governor(json!({}));
    let cluster = desired::Cluster::clone(world.view.cluster.as_ref().expect("a cluster"));
    let pools = serde_json::from_value(pools).expect("pools");
    world.put(Record::Cluster(Box::new(desired::Cluster { pools, ..cluster })));
}

fn elastic() -> World {
    let mut world = World::new();
    let pool = |addresses| json!({"addresses": addresses, "elastic": "r-1"});
    with_pools(&mut world, json!({"web": pool(vec!["10.0.0.1", "10.0.0.2"]), "db": pool(vec!["10.0.0.3"])}));
    world
}

fn ask(world: &mut World, pool: &str, request: Request) -> Result<(), PoolError> {
    let cause = world.cause();
    world.commit(request.work_out(&world.view, &name(pool), &cause, world.now)?);
    Ok(())
}

/// `users`: of the first and the second address. Returns the state of each, and what is asked of EC2.
fn survey(world: &mut World, users: [Option<&str>; 2], holder: Option<InstanceState>) -> (String, Vec<Step>) {
    let address = |(number, user): (u8, Option<&str>)| {
        let association = user.map(|user| (format!("link-{number}"), user.to_owned()));
        (IpAddr::from([10, 0, 0, number]), ElasticIp { allocation: format!("ip-{number}"), association })
    };
    let addresses = (1..).zip(users).map(address).collect();
    let survey = Survey { addresses, holders: [(A.to_owned(), holder)].into(), ..Survey::default() };
    ask(world, "web", Request::Surveyed(survey.clone())).expect("it is recorded");
    let status = PoolStatus::of(&world.view, &name("web")).expect("the pool");
    let states: Vec<&str> = status.addresses.iter().map(AddressStatus::state).collect();
    (states.join(" "), steps(&world.view.pools[&name("web")], &survey).into_iter().map(|(_, step)| step).collect())
}

fn associate(allocation: &str) -> Vec<Step> {
    vec![Step::Associate { allocation: allocation.to_owned(), instance: A.to_owned() }]
}

#[test]
fn an_address_is_free_only_when_its_instance_is_surely_gone() {
    let mut world = elastic();
    ask(&mut world, "web", Request::Claim(A.into())).unwrap();
    assert_eq!(survey(&mut world, [None, None], None), ("associating free".into(), vec![]), "not listed yet");
    assert_eq!(survey(&mut world, [None, None], Some(Running)), ("associating free".into(), associate("ip-1")));
    world.now = world.now.after(Duration::from_secs(3_600));
    assert_eq!(survey(&mut world, [Some(A), None], Some(Stopped)).0, "held free");
    assert_eq!(survey(&mut world, [Some(A), None], None).0, "held free", "missing in one listing");
    let other_region = Survey { holders: [(A.to_owned(), None)].into(), ..Survey::default() };
    ask(&mut world, "web", Request::Surveyed(other_region)).unwrap();
    assert_eq!(world.view.pools[&name("web")].claims.len(), 1, "a wrong region");
    assert_eq!(survey(&mut world, [None, None], Some(Terminated)).0, "free free");
}

#[test]
fn an_address_that_something_else_uses_is_left_to_it() {
    let mut world = elastic();
    ask(&mut world, "web", Request::Claim(A.into())).unwrap();
    assert_eq!(
        survey(&mut world, [Some("eni-1"), None], Some(Running)),
        ("unusable associating".into(), associate("ip-2"))
    );
    assert_eq!(ask(&mut world, "web", Request::Claim(B.into())), Err(PoolError::Empty(name("web"))));
    assert_eq!(world.told(EventKind::PoolEmpty).len(), 1);
    assert_matches!(ask(&mut world, "db", Request::Claim(A.into())), Err(PoolError::HasAnother { .. }));
}

#[test]
fn a_released_address_waits_for_ec2() {
    let mut world = elastic();
    ask(&mut world, "web", Request::Claim(A.into())).unwrap();
    assert_eq!(ask(&mut world, "web", Request::Release(A.into())), Err(PoolError::Changing(A.into())));
    survey(&mut world, [Some(A), None], Some(Running));
    ask(&mut world, "web", Request::Release(A.into())).unwrap();
    let disassociate = vec![Step::Disassociate("link-1".into())];
    assert_eq!(survey(&mut world, [Some(A), None], Some(Running)), ("releasing free".into(), disassociate));
    assert_eq!(survey(&mut world, [None, None], Some(Running)).0, "free free");
}

#[test]
fn a_held_address_that_moves_to_another_pool_keeps_its_holder() {
    let mut world = World::new();
    with_pools(&mut world, json!({"old": {"addresses": ["10.0.0.1"]}}));
    ask(&mut world, "old", Request::Claim("a".into())).unwrap();
    with_pools(&mut world, json!({"new": {"addresses": ["10.0.0.1"]}}));
    assert_eq!(ask(&mut world, "new", Request::Claim("b".into())), Err(PoolError::Empty(name("new"))));
    ask(&mut world, "new", Request::Release("a".into())).unwrap();
    assert_eq!(ask(&mut world, "new", Request::Claim("b".into())), Ok(()));
}

#[test]
fn an_instance_keeps_the_address_that_it_has() {
    let mut world = elastic();
    ask(&mut world, "web", Request::Claim(A.into())).unwrap();
    assert_eq!(survey(&mut world, [None, Some(A)], Some(Running)), ("free associating".into(), vec![]));
    assert_eq!(survey(&mut world, [None, Some(A)], Some(Running)).0, "free held");
}
