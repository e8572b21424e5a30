//! The groups, the service and the job of one database.

use regrow_model::app::{App, Release, ReleaseObject, UsedFiles};
use regrow_model::database::{
    AppDatabase, DatabasePorts, MANAGER_COMMAND, archive_group, key_secret, switchover_job, variable,
};
use regrow_model::definition::SpecFolder;
use regrow_model::sandbox::{AppSandbox, MANAGER_PROGRAM};
use regrow_model::spec::{Engine, Firewall, Group, Ports};
use regrow_model::{Definition, Digest, Kind, Name, Ref, View};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The default of `--etcd`.
const STORE_PORT: u16 = 2379;
/// Stands in the plan of a database that has no record yet.
const UNKNOWN_PORT: u16 = super::request::FIRST_PORT;

/// Makes the objects of one database.
struct Expansion<'a> {
    app: App<'a>,
    database: &'a AppDatabase,
    ports: DatabasePorts,
}

/// Whether Regrow has added an object of a release for one of its databases.
pub fn is_part(release: &Release, object: &Ref) -> bool {
    release.settings.databases.values().any(|database| match object.kind {
        Kind::Group if object.name == archive_group(&database.name) => database.engine() == Engine::Postgres,
        Kind::Group | Kind::Service => object.name == database.name,
        Kind::Job => object.name == switchover_job(&database.name),
        _ => false,
    })
}

pub(super) fn of(app: App<'_>, database: &AppDatabase) -> BTreeMap<Ref, ReleaseObject> {
    let ports = DatabasePorts::starting_at(database.port.unwrap_or(UNKNOWN_PORT));
    let expansion = Expansion { app, database, ports };
    let name = &database.name;
    let service = ReleaseObject { definition: Definition::Service(expansion.service()), files: None };
    let mut objects = BTreeMap::from([
        (Ref::new(Kind::Group, name), expansion.group(expansion.members())),
        (Ref::new(Kind::Service, name), service),
        (Ref::new(Kind::Job, &switchover_job(name)), expansion.switchover()),
    ]);
    if database.engine() == Engine::Postgres && app.wanted.preview_of.is_none() {
        objects.insert(Ref::new(Kind::Group, &archive_group(name)), expansion.group(expansion.archive()));
    }
    objects
}

impl Expansion<'_> {
    fn members(&self) -> Group {
        let name = &self.database.name;
        let parameters = json!({"old": "${INSTANCE}", "new": "${SUCCESSOR}"});
        let switchover = json!({"job": switchover_job(name), "parameters": parameters, "within": "1m"});
        let keys = json!({
            "command": manager(&["member"]),
            "service": name,
            "size": self.database.size,
            "port": self.ports.server,
            // The archive has the backups of PostgreSQL.
            "backup": self.database.engine() == Engine::Valkey,
            "rebuild_lost_after": "5m",
            "hooks": {"switchover": switchover},
            // A new replica first copies all data.
            "update": {"health_within": "1h"},
        });
        self.in_sandbox(name, keys)
    }

    fn archive(&self) -> Group {
        let keys = json!({
            "command": manager(&["archive"]),
            "port": self.ports.archive,
            "backup": {"command": manager(&["flush"])},
            "restore_lost_after": "5m",
        });
        self.in_sandbox(&archive_group(&self.database.name), keys)
    }

    /// Adds the keys that both groups have.
    fn in_sandbox(&self, group: &Name, mut keys: Value) -> Group {
        let name = &self.database.name;
        let folder = &self.app.wanted.folder;
        // Outside of `shared`, which the app can write to.
        let data = format!("{folder}/databases/{group}");
        keys["data"] = json!([data]);
        keys["placement"] = json!({"nodes": self.database.declared.nodes});
        keys["environment"] =
            json!({variable::NAME: name, variable::DATA: data, variable::KEY: {"secret": key_secret(name)}});
        let mut node_ports = store_ports(self.app.view);
        node_ports.insert(Ports { first: self.ports.server, last: self.ports.archive });
        let sandbox = AppSandbox {
            name: name.clone(),
            folder: folder.clone(),
            is_database: true,
            is_managed: true,
            firewall: Firewall { node_ports, ..Firewall::default() },
        };
        Group { app_sandbox: Some(Box::new(sandbox)), ..typed(keys) }
    }

    fn service(&self) -> regrow_model::spec::Service {
        let (port, readiness) = match self.database.engine() {
            // Patroni's default of 1 MB would take a replica out at each bulk insert.
            Engine::Postgres => (self.ports.failover, "/readiness?lag=256MB&mode=write"),
            Engine::Valkey => (self.ports.backup, "/readiness"),
        };
        typed(json!({"checks": [{"http": readiness, "port": port}], "primary": {"http": "/primary", "port": port}}))
    }

    fn switchover(&self) -> ReleaseObject {
        let command = manager(&["switchover", "--from", "${old}", "--prefer", "${new}"]);
        let job = json!({
            "description": "Makes a replica the primary.",
            "in": self.database.name,
            "parameters": {"old": {}, "new": {}},
            "exec": {"command": command},
        });
        self.in_runtime(Definition::Job { spec: typed(job), root: String::new() })
    }

    fn group(&self, group: Group) -> ReleaseObject {
        let folder = SpecFolder { root: String::new(), real_root: None };
        self.in_runtime(Definition::Group { spec: Box::new(group), folder, pinned: None })
    }

    fn in_runtime(&self, definition: Definition) -> ReleaseObject {
        // Only a plan has no runtime.
        let tree = self.database.runtime.unwrap_or_else(|| Digest::of_json(&self.database.versions));
        ReleaseObject {
            definition: definition.moved_to(self.app.wanted.tree_folder(tree)),
            files: Some(UsedFiles { tree, built: true, watched: BTreeMap::new() }),
        }
    }
}

fn manager(arguments: &[&str]) -> Value {
    json!([&[MANAGER_PROGRAM, MANAGER_COMMAND], arguments].concat())
}

/// The types of the spec have their defaults only in their deserialisation.
fn typed<T: DeserializeOwned>(keys: Value) -> T {
    serde_json::from_value(keys).expect("the keys are those of the spec")
}

/// The ports of the nodes' etcd APIs.
fn store_ports(view: &View) -> BTreeSet<Ports> {
    let urls = view.control_nodes().flat_map(|(_, node)| &node.etcd);
    let ports = urls.filter_map(|url| url.rsplit_once(':')?.1.parse().ok());
    ports.chain([STORE_PORT]).map(Ports::only).collect()
}
