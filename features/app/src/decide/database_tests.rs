//! Databases from release to release. The records and the secrets come from the test, as from the feature `database`.

use super::rollout_tests::Shop;
use regrow_database_planner::{DatabaseStatus, Registration, Request};
use regrow_model::database::{DatabaseReport, key_secret, login_secret};
use regrow_model::key::Record;
use regrow_model::secret::{Keyring, SealedValue};
use regrow_model::spec::Engine;
use regrow_scheduler::world::{id, name};
use serde_json::{Value, json};

impl Shop {
    /// An app whose database `db` has data of version 16.
    fn with_data(nodes: usize) -> Shop {
        let mut shop = Shop::new("");
        shop.world.nodes(nodes);
        let keyring = Keyring { master: "master".to_owned(), data_keys: vec!["key".to_owned()], rereads: 0 };
        shop.world.put(Record::Keyring(keyring));
        shop.register(1);
        shop.record(Request::Observe { version: Some(16), report: DatabaseReport::default() });
        shop.world.primaries.insert(id("shop-db-0"));
        shop
    }

    fn register(&mut self, login: u32) {
        let database = name("shop-db");
        let sealed = SealedValue { data_key: 0, sealed: String::new() };
        let secrets = [key_secret(&database), login_secret(&database, login)].map(|secret| (secret, sealed.clone()));
        let engine = Engine::Postgres;
        let registration = Registration {
            app: name("shop"),
            engine,
            login,
            is_temporary: false,
            needs_postgis: false,
            secrets: secrets.into(),
        };
        self.record(Request::Register(registration));
    }

    fn record(&mut self, request: Request) {
        let cause = self.world.cause();
        self.world
            .commit(request.work_out(&self.world.view, &name("shop-db"), &cause, self.world.now).expect("accepted"));
    }

    fn push_web(&mut self, keys: &str, databases: &str) {
        self.push_spec(&format!("groups: {{web: {{{keys}}}}}, databases: {{{databases}}}"));
        self.pass(120);
    }

    fn variables_of_web(&self) -> Value {
        json!(self.group("shop-web").environment)
    }

    fn database(&self) -> DatabaseStatus {
        DatabaseStatus::of_app(*self.deploy()).pop().unwrap_or_else(|| panic!("no database: {}", self.last()))
    }

    fn incarnations_of_database(&self) -> Vec<Value> {
        self.world.view.assignments_of(&name("shop-db")).map(|(_, assignment)| json!(assignment.incarnation)).collect()
    }
}

const URL: &str = "postgresql://app_1:${secret.shop-db-login-1}@${service.shop-db}/app";

#[test]
fn a_release_of_the_app_restarts_no_database() {
    let mut shop = Shop::with_data(3);
    shop.push_web("command: [v1]", "db: postgres");
    assert_eq!(shop.variables_of_web()["DATABASE_URL"], URL, "{}", shop.last());
    let before = shop.incarnations_of_database();
    assert_eq!(before.len(), 3);
    shop.push_web("command: [v2]", "db: postgres");
    shop.amend(json!({"variables": {"MODE": "fast"}}));
    assert_eq!(shop.group("shop-web").command, ["v2"]);
    assert_eq!(shop.incarnations_of_database(), before);
}

#[test]
fn a_variable_of_the_app_comes_first_and_the_status_says_so() {
    let mut shop = Shop::with_data(1);
    shop.push_web("command: [v1], environment: {DATABASE_URL: elsewhere}", "db: postgres");
    assert!(shop.deploy().state.current.is_none(), "a new database that nothing uses is refused");
    shop.push_web("command: [v1]", "db: postgres");
    shop.push_web("command: [v1], environment: {DATABASE_URL: elsewhere}", "db: postgres");
    assert_eq!(shop.variables_of_web()["DATABASE_URL"], "elsewhere");
    assert!(shop.database().notes.iter().any(|note| note.contains("it has its own DATABASE_URL")));
    shop.push_web("command: [v1], environment: {DATABASE_URL: elsewhere, NEW: '${database.db}'}", "db: postgres");
    assert_eq!(shop.variables_of_web()["NEW"], URL);
    assert!(!shop.database().notes.iter().any(|note| note.contains("does not use it")));
}

#[test]
fn the_summary_says_when_replicas_are_not_connected() {
    let mut shop = Shop::with_data(3);
    shop.push_web("command: [v1]", "db: postgres");
    let mut summary_with = |replicas: &[&str]| {
        let lag_bytes = replicas.iter().map(|replica| (id(replica), 0)).collect();
        let report = DatabaseReport { lag_bytes, ..DatabaseReport::default() };
        shop.record(Request::Observe { version: Some(16), report });
        shop.database().summary()
    };
    assert_eq!(summary_with(&["shop-db-1", "shop-db-2"]), "postgres 16; primary shop-db-0; lag 0 B");
    assert_eq!(summary_with(&["shop-db-1"]), "postgres 16; primary shop-db-0; lag 0 B; 1 of 2 replicas connected");
    assert_eq!(summary_with(&[]), "postgres 16; primary shop-db-0; 0 of 2 replicas connected");
}

#[test]
fn a_database_grows_with_its_cluster_at_the_next_release() {
    let mut shop = Shop::with_data(1);
    shop.push_web("command: [v1]", "db: postgres");
    shop.world.nodes(3);
    assert_eq!(shop.database().size, 1);
    shop.push_web("command: [v2]", "db: postgres");
    assert_eq!(shop.database().size, 3);
}

#[test]
fn a_database_leaves_the_spec_only_with_a_confirmation() {
    let mut shop = Shop::with_data(1);
    shop.push_web("command: [v1]", "db: postgres");
    shop.push_web("command: [v2]", "");
    assert!(shop.last().contains("it would stop the database db"), "{}", shop.last());
    assert_eq!(shop.variables_of_web()["DATABASE_URL"], URL);
    shop.ask(regrow_app_planner::Request::Retry);
    shop.pass(120);
    assert_eq!(shop.variables_of_web(), json!({}), "{}", shop.last());
}

#[test]
fn a_required_database_outlasts_its_line_in_the_spec() {
    let mut shop = Shop::with_data(1);
    shop.push_web("command: [v1]", "db: postgres");
    let change = serde_json::from_value(json!({"databases": {"db": {"require": "postgres"}}})).expect("a change");
    let inputs = shop.deploy().inputs(Some(&change)).expect("inputs");
    let build = super::Build::read(inputs, &super::rollout_tests::files("groups: {web: {command: [v2]}}", &[]));
    let release = build.expect("a build").release(shop.deploy()).expect("a release");
    assert!(release.settings.databases.contains_key(&name("db")));
}

#[test]
fn a_rotation_restarts_only_the_app() {
    let mut shop = Shop::with_data(1);
    shop.push_web("command: [v1]", "db: postgres");
    let before = shop.incarnations_of_database();
    shop.amend(json!({"databases": {"db": "rotate"}}));
    shop.register(2);
    shop.pass(120);
    assert_eq!(shop.variables_of_web()["DATABASE_URL"], URL.replace('1', "2"), "{}", shop.last());
    assert_eq!(shop.incarnations_of_database(), before);
}

#[test]
fn a_release_changes_neither_the_version_nor_the_engine_of_data() {
    let cases = [
        ("db: {engine: postgres, version: 17}", "first run `regrow db upgrade db --to 17`"),
        ("db: {engine: postgres, version: 15}", "which version 15 cannot read"),
        ("db: valkey", "has data of postgres"),
        ("db: {engine: postgres, size: 3}", "needs a node for each of its 3 instances"),
    ];
    let mut shop = Shop::with_data(1);
    shop.push_web("command: [v1]", "db: postgres");
    for (databases, expected) in cases {
        shop.push_web("command: [v2]", databases);
        assert!(shop.last().contains(expected), "{}", shop.last());
        assert_eq!(shop.group("shop-web").command, ["v1"]);
        assert_eq!(shop.database().installed_versions, [16].into());
    }
}
