//! Local names, variables, domains and sizes, from release to release.

use super::rollout_tests::{Shop, files};
use regrow_app_planner::{AppError, Operation, Progress, Request};
use regrow_model::Key;
use regrow_model::app::{CommitInfo, ReleaseId, SettingsChange};
use regrow_model::spec::{EnvironmentValue, Group};
use regrow_scheduler::world::name;
use serde_json::json;
use std::assert_matches;

impl Shop {
    pub(super) fn push_spec(&mut self, spec: &str) {
        self.push_files(files(&format!("app: shop, {spec}"), &[]), true).pass(60);
    }

    fn operate(&mut self, operation: Operation) {
        let cause = self.world.cause();
        self.world
            .commit(operation.work_out(&self.world.view, &name("shop"), &cause, self.world.now).expect("accepted"));
        self.pass(60);
    }

    pub(super) fn amend(&mut self, change: serde_json::Value) {
        let change: SettingsChange = serde_json::from_value(change).expect("a change");
        let id = ReleaseId::of_amendment(&change, &self.world.cause());
        let info = CommitInfo {
            id,
            author: "ops".into(),
            subject: "change".into(),
            upload: None,
            change: Some(change.into()),
        };
        self.operate(Operation::Amend(info, Default::default()));
    }

    pub(super) fn group(&self, group: &str) -> &Group {
        &self.world.view.groups[&name(group)].spec
    }

    fn modes<const N: usize>(&self, groups: [&str; N]) -> [&str; N] {
        groups.map(|group| match self.group(group).environment.get("MODE") {
            Some(EnvironmentValue::Text(text)) => text.as_str(),
            _ => "-",
        })
    }
}

#[test]
fn names_outside_the_app_must_be_declared() {
    let build = |rest: &str| {
        let groups = "groups: {web: {provider: docker, image: a, check: /, port: 80, volumes: ['files:/a', 'old:/b'],
            environment: {OWN: '${service.web}', OTHER: '${service.blog-db}'}}}";
        Shop::new("").build(&files(&format!("app: shop, {groups}, {rest}"), &[("a.j2", "{{ services.web }}")]))
    };
    let web = json!(build("external: [blog-db, old]").expect("declared").resolved.spec.groups[&name("shop-web")]);
    assert_eq!(web["environment"], json!({"OWN": "${service.shop-web}", "OTHER": "${service.blog-db}"}));
    assert_eq!(web["volumes"], json!(["shop-files:/a", "old:/b"]));
    for (rest, expected) in [
        ("", "the app has no service/blog-db"),
        ("services: {shop-web: {checks: [http: /]}}", "would both become service/shop-web"),
        ("external: [blog-db], templates: {a: {source: a.j2, destination: a}}", "services['shop-web']"),
    ] {
        let why = build(rest).expect_err(expected).to_string();
        assert!(why.contains(expected), "{why}");
    }
}

#[test]
fn an_adopted_group_keeps_its_name_and_its_volume() {
    let db = "db: {size: 0, provider: docker, image: db, volumes: ['tables:/a']}";
    let mut shop = Shop::new("");
    shop.apply("adopt: true", &format!("groups: {{{db}}}")).expect("applied");
    shop.push_spec(&format!("groups: {{{db}}}"));
    shop.apply("", "").expect("applied");
    shop.push_spec(&format!("groups: {{{db}, web: {{command: [v1]}}}}"));
    assert_eq!(json!(shop.group("db").volumes), json!(["tables:/a"]));
    assert_eq!(shop.group("shop-web").command, ["v1"]);
}

#[test]
fn a_sandbox_stays_off_until_a_person_or_the_spec_turns_it_on() {
    let mut shop = Shop::new("");
    shop.amend(json!({"sandbox": false}));
    for (key, has_sandbox) in [("", false), ("sandbox: true,", true), ("", true)] {
        shop.push_spec(&format!("{key} groups: {{web: {{command: [v1]}}}}"));
        assert_eq!(shop.group("shop-web").app_sandbox.is_some(), has_sandbox, "{key}");
    }
}

#[test]
fn machines_and_their_hooks_get_the_name_of_the_app() {
    let ec2 = "ec2: {region: us-east-1, image: ami-12345678, types: [t3.micro], subnets: [subnet-0a1b2c3d]}";
    let spec = format!(
        "groups: {{nodes: {{provider: ec2, {ec2}, hooks: {{on_boot: {{job: setup}}}}}}}}, jobs: {{setup: {{exec: {{command: [a]}}}}}}"
    );
    let build = Shop::new("").build(&files(&spec, &[])).expect("a build");
    assert_eq!(json!(build.resolved.spec.machine_groups[&name("shop-nodes")].hooks)["on_boot"]["job"], "shop-setup");
}

#[test]
fn no_release_is_made_before_the_store_is_migrated() {
    let mut shop = Shop::new("");
    shop.push("v1", "v1").push("v2", "v2").pass(30);
    shop.world.view.delete(&Key::Format);
    assert_matches!(shop.deploy().inputs(None), Err(AppError::Upgrade(_)));
    let cause = shop.world.cause();
    let rollback = Request::Back(None).work_out(&shop.world.view, &name("shop"), &cause, shop.world.now);
    assert_matches!(rollback, Err(AppError::Upgrade(_)));
}

#[test]
fn variables_reach_a_database_only_when_it_restarts_anyway() {
    let spec = |web: &str, db: &str| {
        format!(
            "groups: {{web: {{command: [{web}]}}, db: {{command: [{db}], data: [tables], check: /}},
            cron: {{command: [cron], environment: {{MODE: one}}}}}}"
        )
    };
    let groups = ["shop-web", "shop-db", "shop-cron"];
    let mut shop = Shop::new("");
    shop.push_spec(&spec("v1", "v1"));
    shop.amend(json!({"variables": {"MODE": "one"}}));
    assert_eq!(shop.modes(groups), ["one", "-", "one"]);
    assert_eq!(shop.deploy().code_commit(), shop.deploy().state.head.as_ref());
    shop.push_spec(&spec("v1", "v1"));
    assert_eq!(shop.last(), "unchanged");
    shop.amend(json!({"variables": {"MODE": "two"}}));
    shop.push_spec(&spec("v2", "v1"));
    assert_eq!(shop.modes(groups), ["two", "-", "one"]);
    shop.push_spec(&spec("v2", "v2"));
    assert_eq!(shop.modes(groups), ["two", "two", "one"]);
    shop.amend(json!({"variables": {"MODE": null}, "reaches_databases": true}));
    assert_eq!(shop.modes(groups), ["-", "-", "one"]);
}

#[test]
fn a_size_by_command_lasts_until_the_spec_has_a_new_one() {
    let spec = |program: &str, size: u32| format!("groups: {{web: {{command: [{program}], size: {size}}}}}");
    let mut shop = Shop::new("revert_after: 10s");
    shop.push_spec(&spec("v1", 1));
    shop.push_spec(&spec("v2", 2));
    shop.operate(Operation::Scale([(name("web"), 4)].into()));
    assert_eq!(shop.deploy().progress(), Progress::Current);
    shop.push_spec(&spec("v3", 2));
    assert_eq!(shop.group("shop-web").size, 4);
    shop.push_spec(&spec("v3", 3));
    assert_eq!(shop.group("shop-web").size, 3);
    shop.operate(Operation::Scale([(name("web"), 5)].into()));
    shop.ask(Request::Back(Some("00000000".to_owned())));
    shop.pass(60);
    assert_eq!(shop.group("shop-web").command, ["v1"]);
    assert_eq!(shop.group("shop-web").size, 5);
}

#[test]
fn a_size_that_is_set_during_a_rollout_outlasts_it() {
    for (program, size, verdict) in [("broken", 1, "rolled back"), ("v2", 4, "deployed")] {
        let spec = |program, size| format!("groups: {{web: {{command: [{program}], check: /, size: {size}}}}}");
        let mut shop = Shop::new("");
        shop.push_spec(&spec("v1", 1));
        shop.operate(Operation::Scale([(name("web"), 2)].into()));
        shop.push_files(files(&format!("app: shop, {}", spec(program, size)), &[]), true).pass(3);
        assert_eq!(shop.deploy().progress(), Progress::Deploying);
        shop.operate(Operation::Scale([(name("web"), 3)].into()));
        shop.pass(120);
        assert!(shop.last().starts_with(verdict), "{}", shop.last());
        assert_eq!(shop.group("shop-web").size, 3);
        assert!(shop.deploy().state.drift.is_empty());
    }
}

#[test]
fn a_new_domain_does_not_open_a_closed_site() {
    let mut shop = Shop::new("");
    let spec = "app: shop, groups: {web: {command: [v1], check: /}},
        routes: {web: {domain: old.test, service: web, allow: [192.0.2.1]}}";
    // No proxy runs here, so none may be waited for.
    shop.apply("", "proxy: {nodes: [elsewhere]}").expect("applied");
    shop.push_files(files(spec, &[]), true).pass(60);
    shop.amend(json!({"removed_domains": ["old.test"]}));
    assert!(shop.last().contains("add the new domain first"), "{}", shop.last());
    shop.amend(json!({"added_domains": ["new.test"]}));
    shop.amend(json!({"removed_domains": ["old.test"]}));
    let route = &shop.world.view.routes[&name("shop-web")].spec;
    assert_eq!(json!(route.domain), json!(["new.test"]));
    assert!(route.allow.is_some());
}

#[test]
fn a_route_gets_the_defaults_of_its_app_wherever_its_domain_is_from() {
    let socket_io = [("requirements.txt", "flask-socketio")];
    let defaults = |sticky| json!({"buffer": "requests", "forwarded_headers": "full", "sticky": sticky});
    for (manifests, expected) in [(&[][..], defaults(None)), (&socket_io, defaults(Some(true)))] {
        for domain in ["", ", domain: a.test"] {
            let mut shop = Shop::new("");
            shop.apply("", "proxy: {nodes: [elsewhere]}").expect("applied");
            let group = format!("shop-web: {{command: [v1], check: /{domain}}}");
            let spec = format!("app: shop, groups: {{{group}}}");
            shop.push_files(files(&spec, manifests), true).pass(60);
            shop.amend(json!({"added_domains": ["b.test"]}));
            let route = json!(shop.world.view.routes[&name("shop-web")].spec);
            let keys = ["buffer", "forwarded_headers", "sticky"].map(|key| (key.to_owned(), route[key].clone()));
            assert_eq!(serde_json::Value::from_iter(keys), expected, "{spec}");
            shop.amend(json!({"removed_domains": ["a.test", "b.test"]}));
            assert!(shop.world.view.routes.is_empty(), "{spec}: {}", shop.last());
        }
    }
}
