use super::{Catalog, Definitions, Operation, RegistryError, Request, Stale, Streak, in_rotation, targets};
use crate::world::{World, name};
use proptest::prelude::*;
use regrow_model::duration::Span;
use regrow_model::key::Key;
use regrow_model::registry::Health::{self, Critical, Passing, Warning};
use regrow_model::registry::{Check, Definition, Host, Id, Probe, Registration};
use serde_json::json;
use std::assert_matches;

fn definition() -> Definition {
    let (probe, second) = (Probe::Tcp { host: "localhost".to_owned(), port: 1, tls: None }, Span::secs(1));
    Definition { probe, interval: second, timeout: second, rise: 2, warn: 2, fall: 3, deregister_after: None }
}

/// An endpoint with a check of the same id.
fn endpoint(service: &str, id: &str, status: Health, file: Option<&str>) -> Definitions {
    let (id, file) = (Id::derived(id), file.map(str::to_owned));
    let check = Check { definition: Some(definition().into()), file: file.clone(), ..Check::fixed("", status, "") };
    let endpoints = [(id.clone(), Registration { file, ..Registration::new(Id::derived(service)) })].into();
    Definitions { endpoints, checks: [(id.clone(), (Some(id), check))].into() }
}

fn register(service: &str, id: &str, status: Health) -> Operation {
    let host = Some(Host { address: "10.9.9.9".to_owned(), ..Host::default() });
    Operation::Register { definitions: endpoint(service, id, status, None), host, replace_checks: true }
}

/// Commits an operation, and returns the keys that it wrote.
fn change(world: &mut World, node: &str, operation: Operation) -> Result<Vec<Key>, RegistryError> {
    let cause = world.cause();
    let recorded = Request { node: Id::derived(node), operation }.work_out(&world.view, &cause)?;
    let keys = recorded.changes.iter().map(|change| change.key()).collect();
    world.commit(recorded);
    world.view.revision.0 += 1;
    Ok(keys)
}

/// Results change the status by `rise`, `warn` and `fall`; and registering again neither resets it nor writes.
#[test]
fn results_count_in_a_row() {
    let mut world = World::new();
    change(&mut world, "n1", register("db", "a", Critical)).unwrap();
    let (check, _) = targets(&world.view, &name("n1")).pop_first().unwrap();
    let mut last = None;
    let results = [Critical, Critical, Passing, Passing, Critical, Critical, Critical];
    for (result, expected) in
        results.into_iter().zip([Critical, Critical, Critical, Passing, Passing, Warning, Critical])
    {
        let streak = *last.insert(Streak::after(last, result));
        let checked =
            Operation::Checked { check: check.clone(), definition: definition(), streak, output: "said".into() };
        change(&mut world, "n1", checked).unwrap();
        assert_eq!(change(&mut world, "n1", register("db", "a", Critical)), Ok(Vec::new()));
        assert_eq!(Catalog::of(&world.view).service("DB").1[0].health(), expected);
    }
}

/// An edited check keeps its endpoint in rotation, unless the endpoint has moved too.
#[test]
fn an_edit_keeps_the_status() {
    let mut world = World::new();
    change(&mut world, "n1", register("db", "a", Passing)).unwrap();
    for (probe, port, expected) in [(Probe::Clock(Span::secs(1)), 0, 1), (Probe::Ttl, 1, 0)] {
        let mut definitions = endpoint("db", "a", Critical, None);
        definitions.endpoints.get_mut("a").unwrap().port = port;
        definitions.checks.get_mut("a").unwrap().1.definition = Some(Definition { probe, ..definition() }.into());
        change(&mut world, "n1", Operation::Register { definitions, host: None, replace_checks: false }).unwrap();
        assert_eq!(in_rotation(&world.view, &name("db")), expected);
    }
}

/// Files remove only what came from files that could be read, and maintenance outlasts a registration.
#[test]
fn files_own_only_their_endpoints() {
    let mut world = World::new();
    let files =
        |definitions, unreadable: &str| Operation::Files { definitions, unreadable: [unreadable.into()].into() };
    for (operation, expected) in [
        (register("db", "api", Passing), 1),
        (files(endpoint("db", "a", Passing, Some("a.json")), ""), 2),
        (files(Definitions::default(), "a.json"), 2),
        (files(Definitions::default(), ""), 1),
        (Operation::Maintenance { endpoint: Some(Id::derived("api")), reason: Some("disk".into()) }, 0),
        (register("db", "api", Passing), 0),
    ] {
        change(&mut world, "n1", operation).unwrap();
        assert_eq!(in_rotation(&world.view, &name("db")), expected);
    }
}

/// Instances are in the catalog by themselves, and no client can replace or remove them.
#[test]
fn instances_belong_to_their_group() {
    let mut world = World::web(json!({"size": 2}));
    world.settle();
    for operation in [register("web", "web-0", Passing), Operation::Deregister { id: Id::derived("web-0"), why: None }]
    {
        assert_matches!(change(&mut world, "n1", operation), Err(RegistryError::Refused(_)));
    }
    assert_eq!(Catalog::of(&world.view).service("web").1.iter().filter(|it| it.is_in_rotation()).count(), 2);
}

/// Of 1,000 agents exactly one checks an external node. When it fails another does, and only its own endpoint leaves.
#[test]
fn one_agent_checks_an_external_node() {
    let mut world = World::new();
    world.nodes(1000);
    change(&mut world, "far", register("db", "a", Passing)).unwrap();
    for _ in 0..2 {
        let checking: Vec<_> =
            world.view.nodes.keys().filter(|it| !targets(&world.view, it).is_empty()).cloned().collect();
        let [agent] = &checking[..] else { panic!("{checking:?}") };
        change(&mut world, agent.as_str(), register("db", "a", Passing)).unwrap();
        assert_eq!(in_rotation(&world.view, &name("db")), 2);
        world.lose(agent.as_str());
        assert_eq!(in_rotation(&world.view, &name("db")), 1);
    }
}

proptest! {
    /// A catalog that follows changes equals one built anew. The index of a service never falls, and rises with each
    /// change of it.
    #[test]
    fn the_catalog_follows_the_view(steps in prop::collection::vec((0..7, "n1|n2|far", "a|A|b", "x|y"), 1..30)) {
        let mut world = World::new();
        world.nodes(2);
        let mut catalog = Catalog::of(&world.view);
        for (kind, node, service, id) in steps {
            let before = world.view.clone();
            let keys = match kind {
                0 if node == "n2" => {
                    world.lose("n2");
                    Ok(vec![Key::Member(name("n2"))])
                }
                1 => change(&mut world, &node, Operation::Deregister { id: Id::derived(id), why: None }),
                2 => change(&mut world, &node, Operation::DeregisterNode),
                3 => change(&mut world, &node, Operation::Maintenance { endpoint: None, reason: Some(id) }),
                _ => change(&mut world, &node, register(&service, &id, Passing)),
            };
            let mut stale = Stale::default();
            for key in keys.unwrap_or_default() {
                [&before, &world.view].into_iter().for_each(|view| stale.note(view, &key));
            }
            let (next, fresh) = (catalog.updated(&world.view, stale).unwrap_or(catalog.clone()), Catalog::of(&world.view));
            for service in ["a", "b", "consul"] {
                let (old, new) = (catalog.service(service), next.service(service));
                prop_assert_eq!(new.1, fresh.service(service).1);
                prop_assert!(new.0 > old.0 || new == old);
                prop_assert!(new.1 != old.1 || new.1.is_empty() || new.0 == old.0);
            }
            catalog = next;
        }
    }
}
