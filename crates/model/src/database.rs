//! The databases that Regrow runs for apps. Design: `docs/design/0080-databases.md`.

use crate::spec::{Database, Engine};
use crate::{Digest, InstanceId, Name, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The PostgreSQL database of an app, and the role that owns all in it.
pub const APP_ROLE: &str = "app";
/// The hidden command of Regrow's binary that runs in the sandbox of a database.
pub const MANAGER_COMMAND: &str = "database-manager";
/// The keys of each database in the store begin with this and its name.
pub const KEYS: &str = "/databases/";
/// The name of a database's token begins with this.
pub const TOKEN_PREFIX: &str = "database-";
/// The exit code of a manager that could not open a restored copy. Other failures say nothing about that copy.
pub const UNUSABLE_COPY_CODE: u8 = 65;
/// The variables of a database's groups.
pub mod variable {
    /// Its full name.
    pub const NAME: &str = "REGROW_DATABASE";
    /// The secret that all its passwords and keys are derived from.
    pub const KEY: &str = "REGROW_DATABASE_KEY";
    /// The folder with the data of the instance.
    pub const DATA: &str = "REGROW_DATABASE_DATA";
}

/// A database in the settings of a release.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppDatabase {
    /// The full name of its record, and of the group and the service of its instances.
    pub name: Name,
    /// The entry of the spec, or the flags of `regrow db add`.
    pub declared: Database,
    /// Where it was declared.
    pub origin: DatabaseOrigin,
    /// The number of its instances.
    pub size: u32,
    /// The variable that gets its URL.
    pub variable: Option<String>,
    /// The number of the login in that URL, from 1. Each rotation makes a new login.
    pub login: u32,
    /// The first of its [`DatabasePorts`]; `None` until it has a record.
    pub port: Option<u16>,
    /// The major versions in its `runtime`. There are two from an upgrade on.
    pub versions: BTreeSet<u32>,
    /// The tree with its programs; `None` until they are installed.
    pub runtime: Option<Digest>,
    /// The digest of the list of files that `runtime` was made from. A later release of Regrow can have another list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipe: Option<Digest>,
}

/// The place where a database was declared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum DatabaseOrigin {
    /// `databases` in the app's spec. It is removed with that entry.
    Spec,
    /// `regrow db add` or `regrow deploy --db`. It stays until `regrow db rm`.
    Command,
}

/// A command's change of one database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum DatabaseChange {
    /// Add it, or give it these values.
    Declare(Database),
    /// Add it, unless the app has it.
    Require(Engine),
    /// Stop it. Its data stays.
    Remove,
    /// Give the app a new login.
    Rotate,
    /// Install the programs that this release of Regrow has for its version, and for this further one.
    Install(Option<u32>),
}

/// A database as long as it has data, also without its app: `/regrow/observed/database/<name>`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatabaseRecord {
    /// The name of its app's records.
    pub app: Name,
    /// Its program.
    pub engine: Engine,
    /// The first of its [`DatabasePorts`]. No other database has them.
    pub port: u16,
    /// The number of its newest login.
    pub login: u32,
    /// It belongs to a preview, so it has no backups and is forgotten with its app.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_temporary: bool,
    /// It has asked for PostGIS. Its data may need those programs from then on, whatever its `extensions` say.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_postgis: bool,
    /// How far the installation of its programs is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub installation: Option<InstallationStep>,
    /// The major version of its data. `None`: it has never had data, so it may start empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    /// Its instances were lost with their cluster, and its keys in the store are still theirs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_lost: bool,
    /// Its last known primary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub primary: Option<InstanceId>,
    /// How often another instance has become the primary, by a failover or a switchover.
    #[serde(default)]
    pub primary_changes: u32,
    /// The last figures from its instances.
    #[serde(default)]
    pub report: DatabaseReport,
}

/// The step that the installation of a database's programs is at.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum InstallationStep {
    /// The files are downloaded.
    Fetching {
        /// The size of those that are complete.
        done_bytes: u64,
        /// The size of all.
        total_bytes: u64,
    },
    /// A node has all files, and unpacks them.
    Unpacking,
}

/// Moments that a PostgreSQL can return to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RestorableSpan {
    /// The first of them.
    pub from: Time,
    /// The last of them. `None`: the present.
    pub until: Option<Time>,
}

/// The figures and the problems of a database.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct DatabaseReport {
    /// The size of its data on the primary.
    pub size_bytes: Option<u64>,
    /// How far each connected replica is behind the primary.
    pub lag_bytes: BTreeMap<InstanceId, u64>,
    /// The end of its oldest backup: the earliest moment that it can return to.
    pub oldest_backup: Option<Time>,
    /// All moments that it can return to, the oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub restorable: Vec<RestorableSpan>,
    /// The end of its newest backup.
    pub newest_backup: Option<Time>,
    /// When a test restore has last succeeded.
    pub verified: Option<Time>,
    /// The number of earlier generations of its data that are still on the nodes.
    pub former_generations: usize,
    /// When its present data has replaced the data that `regrow db undo` returns to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub switched_at: Option<Time>,
    /// One sentence for each.
    pub problems: BTreeMap<DatabaseProblem, String>,
}

/// A kind of problem that does not show in the health of the instances.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum DatabaseProblem {
    /// It has no data, and cannot get any by itself.
    Founding,
    /// Its logins or its extensions cannot be created.
    Setup,
    /// Its write-ahead log does not reach the archive.
    Archiving,
    /// A backup fails, or is late.
    Backup,
    /// A test restore fails, or a backup has found damaged pages.
    Verification,
    /// A Valkey is near the limit at which it refuses writes.
    Memory,
    /// The app's database was dropped.
    Missing,
    /// All connections that the app may have are in use.
    Connections,
    /// A replica has not followed the primary for some time.
    Replicas,
    /// Acknowledged commits are lost, or may be. Nothing can repair that, so it is reported for a day.
    Loss,
}

impl DatabaseProblem {
    /// Whether the database is in trouble now.
    pub fn affects_health(self) -> bool {
        self != DatabaseProblem::Loss
    }
}

impl DatabaseReport {
    /// Whether a problem affects the database's health.
    pub fn is_degraded(&self) -> bool {
        self.problems.keys().any(|problem| problem.affects_health())
    }

    /// The text with which the command and the page ask for consent to an undo.
    pub fn effect_of_undo(&self) -> String {
        let moment = self.switched_at.map(|at| format!(", at {}", at.utc())).unwrap_or_default();
        format!(
            "The data from before the last import, upgrade, undo or whole restore{moment} serves again. \
             The app will not see the commits since then."
        )
    }
}

impl fmt::Display for InstallationStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            InstallationStep::Fetching { done_bytes, total_bytes } => {
                write!(f, "{} of {} MiB fetched", done_bytes >> 20, total_bytes >> 20)
            }
            InstallationStep::Unpacking => f.write_str("unpacking"),
        }
    }
}

impl fmt::Display for RestorableSpan {
    /// In whole seconds, which both lie inside the span.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let from = Time(self.from.0.next_multiple_of(1_000)).utc();
        match self.until {
            Some(until) => write!(f, "from {from} to {}", until.utc()),
            None => write!(f, "since {from}"),
        }
    }
}

/// The ports of a database. They are the same on all nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DatabasePorts {
    /// PostgreSQL's or Valkey's.
    pub server: u16,
    /// Patroni's API, or Sentinel.
    pub failover: u16,
    /// pgBackRest's server beside each PostgreSQL.
    pub backup: u16,
    /// pgBackRest's server in the archive.
    pub archive: u16,
}

impl DatabasePorts {
    /// The number of ports of one database.
    pub const COUNT: u16 = 4;

    /// Those from `first` on.
    pub fn starting_at(first: u16) -> DatabasePorts {
        DatabasePorts { server: first, failover: first + 1, backup: first + 2, archive: first + 3 }
    }
}

impl AppDatabase {
    /// Its program.
    pub fn engine(&self) -> Engine {
        self.declared.engine
    }

    /// Its URL as the text of a variable.
    pub fn url(&self) -> String {
        let password = format!("${{secret.{}}}", login_secret(&self.name, self.login));
        let host = format!("${{service.{}}}", self.name);
        match self.engine() {
            // SQLAlchemy refuses the scheme `postgres`.
            Engine::Postgres => format!("postgresql://{}:{password}@{host}/{APP_ROLE}", login_role(self.login)),
            // Older clients cannot send the name of a user.
            Engine::Valkey => format!("redis://:{password}@{host}"),
        }
    }

    /// The stored secrets that it and its app run with.
    pub fn secrets(&self) -> [Name; 2] {
        [key_secret(&self.name), login_secret(&self.name, self.login)]
    }
}

/// The group that keeps the backups and the write-ahead log of a PostgreSQL.
pub fn archive_group(database: &Name) -> Name {
    derived_name(database, "archive")
}

/// The job that moves the primary of a database.
pub fn switchover_job(database: &Name) -> Name {
    derived_name(database, "switchover")
}

/// The stored secret for [`variable::KEY`].
pub fn key_secret(database: &Name) -> Name {
    derived_name(database, "internal-key")
}

/// The stored secret with the password of a login.
pub fn login_secret(database: &Name, login: u32) -> Name {
    derived_name(database, &format!("login-{login}"))
}

/// The role of a login in PostgreSQL.
pub fn login_role(login: u32) -> String {
    format!("{APP_ROLE}_{login}")
}

fn derived_name(database: &Name, suffix: &str) -> Name {
    Name::shortened(&format!("{database}-{suffix}")).expect("both parts have only the characters of names")
}
