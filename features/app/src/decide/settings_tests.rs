//! Local names, variables, domains and sizes, from release to release.

use super::rollout_tests::{Shop, files};
use regrow_control::features::app::{Operation, Progress, Request};
use regrow_control::world::name;
use regrow_model::app::{CommitId, CommitInfo, SettingsChange};
use regrow_model::spec::{EnvironmentValue, Group};
use serde_json::json;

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
        let id = CommitId::of_amendment(&change, &self.world.cause());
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
        Shop::new("")
            .build(&files(&format!("app: shop, edition: 2, {groups}, {rest}"), &[("a.j2", "{{ services.web }}")]))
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
fn a_new_edition_keeps_the_names_that_the_app_has() {
    let db = "db: {size: 0, provider: docker, image: db, volumes: ['tables:/a']}";
    let mut shop = Shop::new("");
    shop.push_spec(&format!("groups: {{{db}}}"));
    let before = shop.group("db").clone();
    shop.push_spec(&format!("edition: 2, sandbox: false, groups: {{{db}}}"));
    assert_eq!(shop.last(), "unchanged");
    shop.push_spec(&format!("sandbox: false, groups: {{{db}, web: {{command: [v1]}}}}"));
    assert_eq!(*shop.group("db"), before);
    assert_eq!(shop.group("shop-web").command, ["v1"]);
    shop.push_spec(&format!("edition: 1, groups: {{{db}}}"));
    assert!(shop.last().contains("cannot return to an earlier one"), "{}", shop.last());
}

#[test]
fn variables_reach_a_database_only_when_it_restarts_anyway() {
    let spec = |web: &str, db: &str| {
        format!(
            "groups: {{web: {{command: [{web}]}}, db: {{command: [{db}], data: [tables], check: /}},
            cron: {{command: [cron], environment: {{MODE: one}}}}}}"
        )
    };
    let groups = ["web", "db", "cron"];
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
    assert_eq!(shop.group("web").size, 4);
    shop.push_spec(&spec("v3", 3));
    assert_eq!(shop.group("web").size, 3);
    shop.operate(Operation::Scale([(name("web"), 5)].into()));
    shop.ask(Request::Back(Some("00000000".to_owned())));
    shop.pass(60);
    assert_eq!(shop.group("web").command, ["v1"]);
    assert_eq!(shop.group("web").size, 5);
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
        assert_eq!(shop.group("web").size, 3);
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
    let route = &shop.world.view.routes[&name("web")].spec;
    assert_eq!(json!(route.domain), json!(["new.test"]));
    assert!(route.allow.is_some());
}

#[test]
fn a_route_gets_the_defaults_of_its_app_wherever_its_domain_is_from() {
    let socket_io = [("requirements.txt", "flask-socketio")];
    let defaults = |sticky| json!({"buffer": "requests", "forwarded_headers": "full", "sticky": sticky});
    for (edition, manifests, expected) in [
        (1, &socket_io[..], json!({"buffer": null, "forwarded_headers": null, "sticky": null})),
        (2, &[], defaults(None)),
        (2, &socket_io, defaults(Some(true))),
    ] {
        for domain in ["", ", domain: a.test"] {
            let mut shop = Shop::new("");
            shop.apply("", "proxy: {nodes: [elsewhere]}").expect("applied");
            let group = format!("shop-web: {{command: [v1], check: /{domain}}}");
            let spec = format!("app: shop, edition: {edition}, sandbox: false, groups: {{{group}}}");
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
