//! The parts of a Compose file that only `regrow deploy` reads.

use crate::{App, Input, translate_app};
use regrow_spec::SourceFile;
use serde_json::{Value, json};

#[test]
fn an_override_file_merges_replaces_and_removes() {
    let base =
        "web: {image: a, command: [a, b], environment: [A=1, command=x], ports: ['80:80'], cap_add: [CHOWN], user: a}";
    let other = "services: {web: {command: [c], environment: {A: 2}, ports: !override ['81:81'], cap_add: [KILL], user: !reset null}}";
    let spec = deployed(base, other, App { overrides: vec!["other"], ..App::default() });
    let found = ["command", "environment", "port", "cap_add", "user"].map(|key| &spec["groups"]["shop-web"][key]);
    assert_eq!(json!(found), json!([["c"], {"A": "2", "command": "x"}, 81, ["CHOWN", "KILL"], null]));
}

#[test]
fn the_domain_leads_to_the_service_that_visitors_come_to() {
    for (services, expected) in [
        ("a: {image: a, ports: ['81:80'], depends_on: [b]}, b: {image: a, ports: ['80:80']}", "shop-a"),
        ("a: {image: adminer, ports: ['80:80']}, b: {image: a, expose: [80]}", "shop-b"),
        ("web: {image: a, expose: [80]}, nginx: {image: a, ports: ['80:80'], depends_on: [web]}", "shop-nginx"),
    ] {
        let app = App { domains: vec![(None, "shop.test".parse().unwrap())], ..App::default() };
        assert!(deployed(services, "", app)["routes"][expected].is_object(), "{services}");
    }
}

#[test]
fn a_new_database_without_storage_gets_a_volume() {
    for (keys, expected) in [
        ("", json!(["shop_db_data:/var/lib/postgresql/data"])),
        ("tmpfs: [/run], environment: {PGDATA: /pg}", json!(["shop_db_data:/pg"])),
        ("tmpfs: [/var/lib/postgresql/data]", json!(null)),
        (
            "volumes: [/srv/db:/var/lib/postgresql]",
            json!(["/srv/db:/var/lib/postgresql", "shop_db_data:/var/lib/postgresql/data"]),
        ),
    ] {
        let spec = deployed(&format!("db: {{image: 'postgres:17', {keys}}}"), "", App::default());
        assert_eq!(spec["groups"]["shop-db"]["volumes"], expected, "{keys}");
    }
    let running = App { current_groups: ["shop-db".to_owned()].into(), ..App::default() };
    assert!(deployed("db: {image: 'postgres:17'}", "", running)["groups"]["shop-db"]["volumes"].is_null());
}

#[test]
fn a_worker_that_restarts_on_failure_runs() {
    let services = "worker: &a {image: a, restart: on-failure, pull_policy: always, healthcheck: {disable: false}}, db-migrate: *a";
    let groups = &deployed(services, "", App::default())["groups"];
    let found = [&groups["shop-worker"]["size"], &groups["shop-worker"]["pull"], &groups["shop-db-migrate"]["size"]];
    assert_eq!(json!(found), json!([1, true, 0]));
}

#[test]
fn a_service_chooses_its_backups_in_its_extension() {
    for (keys, expected) in [
        ("backup: false", json!([false, null])),
        ("backup: stop, restore_lost_after: 10m", json!(["stop", "10m"])),
        ("backup: {command: [redis-cli, save]}", json!([{"command": ["redis-cli", "save"]}, null])),
    ] {
        let spec = deployed(&format!("db: {{image: a, x-regrow: {{{keys}}}}}"), "", App::default());
        let group = &spec["groups"]["shop-db"];
        assert_eq!(json!([group["backup"], group["restore_lost_after"]]), expected, "{keys}");
    }
}

#[test]
fn a_shipped_file_never_hides_data() {
    for (data, expected) in [("other", "./files:/files:ro"), ("files", "./files:/files")] {
        let app =
            App { shipped: ["files/README".to_owned()].into(), current_data: vec![data.to_owned()], ..App::default() };
        assert_eq!(
            deployed("web: {image: a, volumes: ['./files:/files']}", "", app)["groups"]["shop-web"]["volumes"][0],
            expected
        );
    }
}

#[test]
fn the_passwords_of_a_build_stay_out_of_the_spec() {
    let spec = deployed("web: {build: {args: [NPM_TOKEN, 'URL=a:${NPM_TOKEN}', MODE=fast]}}", "", App::default());
    assert_eq!(
        spec["groups"]["shop-web"]["build"],
        json!({"args": {"MODE": "fast"}, "variables": ["NPM_TOKEN", "URL"]})
    );
}

/// The spec for these services, beside a file named `other`.
fn deployed(services: &str, other: &str, app: App<'_>) -> Value {
    let input = Input {
        text: &format!("services: {{{services}}}"),
        folder: "/shop",
        is_same_folder: true,
        project_name: None,
        node: None,
        profiles: &[],
        env_files: &[],
        environment: &[("NPM_TOKEN".to_owned(), "hunter2".to_owned())].into(),
        read: &|path| Ok((path == "other").then(|| other.to_owned())),
    };
    let text = translate_app(&input, &app).expect(services).spec;
    json!(regrow_spec::load(&[SourceFile { name: String::new(), text }]).expect("a valid spec"))
}
