//! What a request changes, told by its differences and the keys that it writes; and what is refused.

use super::*;
use regrow_model::desired::NodeGoal;
use regrow_model::key::{Change, Record};
use regrow_model::{InstanceId, Recorded, Revision, desired, observed};
use regrow_scheduler::node_goal::{NodeError, node_goal};
use regrow_scheduler::resize::{replace, scale};
use regrow_scheduler::world::name;
use std::assert_matches;
use std::collections::BTreeMap;
use std::time::Duration;

const SPEC: &str = "
cluster: shop
services: {web: {checks: [{tcp: true}]}}
groups:
  web: {service: web, size: 3, provider: process, command: [serve]}
  db: {size: 1, provider: process, command: [db], port: 5432, environment: {PASSWORD: s3cret}}
templates:
  list: {source: list.j2, destination: list}
";

pub(super) fn resolved(spec: &str) -> Resolved {
    let files = [("regrow.yaml".to_owned(), spec.to_owned())];
    let sources = BTreeMap::from([("list.j2".to_owned(), "{{ services.web | length }}\n".to_owned())]);
    resolve("/srv", &files, &sources).unwrap_or_else(|errors| panic!("{}", errors.render(&files, false)))
}

fn cause() -> CauseId {
    CauseId::new(Time(1), 1)
}

/// The view after a transaction.
fn after(mut view: View, recorded: Recorded) -> View {
    let revision = Revision(view.revision.0 + 1);
    for change in recorded.changes {
        match change {
            Change::Put(record) => view.put(record, revision),
            Change::Delete(key) => view.delete(&key),
        }
    }
    view
}

fn applied(view: View, spec: &str) -> View {
    let applied = apply(&view, &resolved(spec), &cause(), Time(1));
    after(view, applied.recorded)
}

/// Differences as lines.
fn told(view: &View, spec: &str) -> Vec<String> {
    let applied = apply(view, &resolved(spec), &cause(), Time(1));
    let line = |difference: &Difference| {
        format!("{:?} {} {}", difference.verb, difference.object, difference.fields.join(", ")).trim_end().to_owned()
    };
    applied.differences.iter().map(line).collect()
}

/// Everything is new once; the second time nothing is to be done.
#[test]
fn applying_twice_changes_nothing() {
    let all = ["cluster/shop", "service/web", "group/db", "group/web", "template/list"].map(|o| format!("Create {o}"));
    assert_eq!(told(&View::default(), SPEC), all);
    let view = applied(View::default(), SPEC);
    assert_eq!(told(&view, SPEC), Vec::<String>::new());
    let again = apply(&view, &resolved(SPEC), &cause(), Time(9));
    assert_eq!(again.recorded, Recorded::default(), "no event is recorded for nothing");
}

/// The size of a group with `per_node` follows the number of nodes. Applying the same spec again does not reset it.
#[test]
fn the_size_of_a_group_on_each_node_is_no_difference() {
    let spec = SPEC.replace("web: {service: web, size: 3,", "web: {service: web, placement: {per_node: 1},");
    let mut view = applied(View::default(), &spec);
    let mut group = (*view.groups[&name("web")]).clone();
    group.spec.size = 3;
    view.put(Record::DesiredGroup(name("web"), Box::new(group)), Revision(9));
    assert_eq!(told(&view, &spec), Vec::<String>::new());
}

/// The node that hosts the store cannot be removed. After the store was restored on another node, the lost one can.
#[test]
fn the_node_of_a_lost_store_can_be_removed() {
    let mut view = applied(View::default(), SPEC);
    let hosts = |since| observed::Node { since: Time(since), hosts_store: true, ..observed::Node::default() };
    view.put(Record::Node(name("n1"), Box::new(hosts(1))), Revision(8));
    view.put(Record::Node(name("n2"), Box::new(hosts(2))), Revision(9));
    let stop = |node: &str| node_goal(&view, &name(node), Some(NodeGoal::Stop), None, &cause(), Time(3));
    assert!(stop("n1").is_ok());
    assert_matches!(stop("n2"), Err(NodeError::HostsStore { .. }));
}

/// An update names the fields; what left the spec is removed; another source is another template.
#[test]
fn differences_name_what_changes() {
    let view = applied(View::default(), SPEC);
    assert_eq!(told(&view, &SPEC.replace("size: 3", "size: 6")), ["Update group/web size: 3 → 6"]);
    let without = SPEC.replace("  web: {service: web, size: 3, provider: process, command: [serve]}\n", "");
    assert_eq!(told(&view, &without), ["Remove group/web"]);
    let mut other = resolved(SPEC);
    other.sources.get_mut(&name("list")).expect("it is there")[0].text.push('!');
    let differences = apply(&view, &other, &cause(), Time(1)).differences;
    assert_eq!(differences.len(), 1);
    assert!(differences[0].fields[0].starts_with("list.j2: "), "{differences:?}");
}

/// Regular backups are a change of the cluster, and a new time to it: nodes whose backups failed try again at once.
#[test]
fn backups_are_settings_of_the_cluster() {
    let view = applied(View::default(), SPEC);
    let with = format!("{SPEC}store: {{backup: {{to: backups}}}}\n");
    assert_eq!(
        told(&view, &with),
        [r#"Update cluster/shop backup: (default) → {"every":"1h","keep":48,"to":"backups"}"#]
    );
    let applied = apply(&view, &resolved(&with), &cause(), Time(9));
    let view = after(view, applied.recorded);
    assert_eq!(view.cluster.as_ref().map(|cluster| cluster.at), Some(Time(9)));
    assert_eq!(told(&view, &with), Vec::<String>::new());
    assert_eq!(told(&view, &with.replace("to: b", "every: 2h, to: b")), ["Update cluster/shop backup.every: 1h → 2h"]);
}

/// A secret in a group's environment is in no difference.
#[test]
fn environments_are_not_shown() {
    let view = applied(View::default(), SPEC);
    let told = told(&view, &SPEC.replace("s3cret", "n3w-s3cret"));
    assert!(told.len() == 1 && told[0].starts_with("Update group/db environment"), "{told:?}");
    assert!(!told[0].contains("s3cret"), "{told:?}");
}

/// Scaling and replacing change one record; a replacement is a new version, a size is not.
#[test]
fn scaling_keeps_the_version_and_replacing_does_not() {
    let view = applied(View::default(), SPEC);
    let version = view.groups[&name("web")].version();
    let scaled = after(view.clone(), scale(&view, &name("web"), 6, &cause()).expect("it fits"));
    assert_eq!((scaled.groups[&name("web")].spec.size, scaled.groups[&name("web")].version()), (6, version));
    let replaced = after(view.clone(), replace(&view, &name("web"), None, &cause()).expect("it is there"));
    assert_ne!(replaced.groups[&name("web")].version(), version);
    assert_eq!(scale(&view, &name("web"), 3, &cause()), Ok(Recorded::default()), "it has that size");
    let again = applied(replaced, SPEC);
    assert_ne!(again.groups[&name("web")].version(), version, "applying does not take a replacement back");
}

/// What cannot be done is refused with the reason.
#[test]
fn orders_that_make_no_sense_are_refused() {
    let view = applied(View::default(), &SPEC.replace("size: 3,", "size: 3, min_healthy: 2,"));
    fn refused(result: Result<Recorded, impl std::error::Error>) -> String {
        result.expect_err("refused").to_string()
    }
    let at = |group: &str, size| scale(&view, &name(group), size, &cause());
    assert!(refused(at("wob", 1)).contains("there is no group `wob`: there are db, web"));
    assert!(refused(at("web", 1)).contains("min_healthy = 2"));
    assert!(refused(at("web", 10_001)).contains("not 10001"));
    assert!(refused(at("db", 2)).contains("fixed port 5432"));
    assert!(refused(replace(&View::default(), &name("web"), None, &cause())).contains("no applied spec has a group"));
    let nobody = InstanceId { group: name("web"), slot: 0 };
    assert!(refused(restart(&view, &[nobody], &cause())).contains("there is no instance `web-0`"));
    assert!(refused(resume(&view, &cause())).contains("not paused"));
}

/// A pause ends by `resume`; halting twice is one halt.
#[test]
fn pause_and_halt_are_records() {
    let view = applied(View::default(), SPEC);
    let paused = after(view.clone(), pause(&view, "failover", Some(Duration::from_secs(60)), &cause(), Time(1_000)));
    assert_eq!(paused.pause.as_ref().and_then(|pause| pause.until), Some(Time(61_000)));
    assert!(after(paused.clone(), resume(&paused, &cause()).expect("it is paused")).pause.is_none());
    let halted = after(view.clone(), halt(&view, &cause(), Time(1)));
    assert_eq!(halt(&halted, &cause(), Time(2)), Recorded::default());
}

/// Errors of the spec and of the sources are told before anything changes.
#[test]
fn broken_sources_are_refused() {
    let refuse = |sources: &[(&str, &str)]| {
        let files = [("regrow.yaml".to_owned(), SPEC.to_owned())];
        let sources = sources.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned())).collect();
        resolve("/srv", &files, &sources).expect_err("refused").render(&files, false)
    };
    assert!(refuse(&[]).contains("template/list: the source list.j2 was not sent along"));
    let broken = refuse(&[("list.j2", "line one\n{% for x in %}")]);
    assert!(broken.contains("list.j2:2:"), "{broken}");
}

/// A spec of another cluster changes nothing, unless it is said whose place it takes; a plan of it names both.
#[test]
fn another_cluster_takes_no_place_unasked() {
    let view = applied(View::default(), SPEC);
    let mut other = resolved(&SPEC.replace("cluster: shop", "cluster: blog"));
    assert_eq!(same_cluster(&View::default(), &other), Ok(()), "the first spec finds none");
    assert_eq!(same_cluster(&view, &resolved(SPEC)), Ok(()));
    let refused = same_cluster(&view, &other).expect_err("refused").to_string();
    assert!(refused.contains("`blog`") && refused.contains("--replace-cluster shop"), "{refused}");
    other.replace_cluster = Some(name("news"));
    assert!(same_cluster(&view, &other).is_err(), "that is not the cluster that is there");
    other.replace_cluster = Some(name("shop"));
    assert_eq!(same_cluster(&view, &other), Ok(()));
    assert_eq!(told(&view, &SPEC.replace("cluster: shop", "cluster: blog")), ["Update cluster/blog name: shop → blog"]);
}

/// What runs in a folder of its own is the same version wherever the spec is applied from.
#[test]
fn from_another_folder_only_what_is_in_it_changes() {
    let spec = SPEC.replace("command: [db]", "command: [db], directory: /var/db");
    let view = applied(View::default(), &spec);
    let elsewhere = Resolved { root: "/builds/7".to_owned(), ..resolved(&spec) };
    let now = apply(&view, &elsewhere, &cause(), Time(9));
    let changed: Vec<String> =
        now.differences.iter().map(|one| format!("{} {}", one.object, one.fields.join(", "))).collect();
    let moved =
        ["cluster/shop", "group/web", "template/list"].map(|object| format!("{object} folder: /srv → /builds/7"));
    assert_eq!(changed, moved);
    let after = after(view.clone(), now.recorded);
    assert_eq!(after.groups[&name("db")].version(), view.groups[&name("db")].version());
    let applied_at = |view: &View| view.cluster.as_ref().expect("it is there").at;
    assert_eq!(applied_at(&after), applied_at(&view), "files with the time of the last change stay as they are");
}

/// A folder behind a link: what starts later starts where the link leads by then, and another release is another version.
#[test]
fn a_release_behind_a_link() {
    let release = |number: u32| {
        let real_root = Some(format!("/srv/releases/{number}"));
        Resolved { root: "/srv/current".to_owned(), real_root, ..resolved(SPEC) }
    };
    let apply =
        |view: View, resolved: Resolved| after(view.clone(), apply(&view, &resolved, &cause(), Time(1)).recorded);
    let version = |view: &View| view.groups[&name("web")].version();
    // As records are that were written before links were kept.
    let before = apply(View::default(), Resolved { root: "/srv/releases/1".to_owned(), ..resolved(SPEC) });
    let first = apply(before.clone(), release(1));
    assert_eq!((version(&first), first.groups[&name("web")].root.as_str()), (version(&before), "/srv/current"));
    let differences = super::apply(&first, &release(2), &cause(), Time(1)).differences;
    let web = differences.iter().find(|one| one.object.to_string() == "group/web").expect("it changes");
    assert_eq!(web.fields, ["folder: /srv/releases/1 → /srv/releases/2"]);
    assert_ne!(version(&apply(first.clone(), release(2))), version(&first));
}

/// Every section that a spec may have becomes records. A new one needs an object here, of the section's own name. Settings
/// of the cluster are in its own record.
#[test]
fn every_section_is_applied() {
    let all = "
cluster: shop
services: {services: {}}
groups: {groups: {size: 1, command: [serve]}}
templates: {templates: {source: list.j2, destination: list}}
jobs: {jobs: {exec: {command: [run]}}}
schedules: {schedules: {job: jobs, every: 1h}}
deploy: {deploy: {git: /git}}
routes: {routes: {port: 81, service: services}}
";
    let schema = regrow_spec::schema();
    let sections = schema["properties"].as_object().expect("sections").keys();
    let created = told(&View::default(), all);
    let settings = [
        "cluster",
        "governor",
        "store",
        "access",
        "scripts",
        "notify",
        "chat",
        "logs",
        "dashboards",
        "pools",
        "proxy",
        "network",
        "runtimes",
        "registries",
        "backups",
    ];
    // `environment` and `release` move into groups, and the spec of an app and of its copies is deployed.
    let only_in_files = [
        "builds",
        "tools",
        "replica",
        "app",
        "external",
        "inherited_files",
        "sandbox",
        "firewall",
        "copies",
        "build",
        "builder",
        "databases",
        "packages",
        "environment",
        "release",
    ];
    for section in sections.filter(|it| !settings.contains(&it.as_str()) && !only_in_files.contains(&it.as_str())) {
        let object = created.iter().any(|line| line.starts_with("Create ") && line.ends_with(&format!("/{section}")));
        assert!(object, "`{section}` of the spec is not applied: {created:?}");
    }
}

/// The size of a group with `per_node` is not in the spec: applying it again changes nothing.
#[test]
fn a_group_on_each_node_keeps_its_size() {
    let spec = "cluster: shop\ngroups: {proxy: {command: [proxy], placement: {per_node: 1}}}\n";
    let mut view = applied(View::default(), spec);
    let mut group = desired::Group::clone(&view.groups[&name("proxy")]);
    group.spec.size = 3;
    view.put(Record::DesiredGroup(name("proxy"), Box::new(group)), Revision(view.revision.0 + 1));
    assert_eq!(told(&view, spec), Vec::<String>::new());
}

/// A group that becomes one of machines has one record, and `group scale` sets its target.
#[test]
fn a_group_can_change_between_instances_and_machines() {
    let machines = "cluster: shop\ngroups: {db: {provider: ec2, ec2: {region: r-1, image: ami-1, types: [a.b], subnets: [subnet-1]}}}";
    let view = applied(applied(View::default(), SPEC), machines);
    assert_eq!((view.groups.len(), view.machine_groups.len(), told(&view, machines).len()), (0, 1, 0));
    let scaled = after(view.clone(), scale(&view, &name("db"), 7, &cause()).expect("it is scaled"));
    assert_eq!(scaled.machine_groups[&name("db")].spec.capacity.target, 7);
    let back = applied(scaled, SPEC);
    assert_eq!((back.groups.len(), back.machine_groups.len()), (2, 0));
}
