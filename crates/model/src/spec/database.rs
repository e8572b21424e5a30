//! `databases:` — the servers that Regrow installs and runs for an app.

use super::NodeSelector;
use crate::Name;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

/// The extensions of PostGIS begin with this.
const POSTGIS: &str = "postgis";
/// The only major version for which Regrow installs PostGIS.
pub const POSTGIS_VERSION: u32 = 18;

/// The extensions of PostgreSQL: pgvector, PostGIS, and the usual ones of its own.
const POSTGRES_EXTENSIONS: [&str; 32] = [
    "amcheck",
    "bloom",
    "btree_gin",
    "btree_gist",
    "citext",
    "cube",
    "dblink",
    "dict_int",
    "earthdistance",
    "fuzzystrmatch",
    "hstore",
    "intarray",
    "isn",
    "lo",
    "ltree",
    "moddatetime",
    "pg_buffercache",
    "pg_prewarm",
    "pg_stat_statements",
    "pg_trgm",
    "pgcrypto",
    "pgstattuple",
    "postgis",
    "postgis_raster",
    "postgis_topology",
    "postgres_fdw",
    "seg",
    "tablefunc",
    "tsm_system_rows",
    "unaccent",
    "uuid-ossp",
    "vector",
];

/// A database that Regrow installs, replicates and backs up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Database {
    /// The program.
    pub engine: Engine,
    /// Its major version. Default: the one that its data has, or else the newest. Only `regrow db upgrade` changes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    /// The number of instances: 1, 3 or 5. Default: 3 from three nodes on, and 1 on fewer nodes and in a copy of the app.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<u32>,
    /// The extensions of PostgreSQL that are created in it, such as `vector` or `postgis`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub extensions: BTreeSet<String>,
    /// Use only these nodes, as `placement.nodes` of a group does.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<NodeSelector>,
}

/// The program of a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Engine {
    /// PostgreSQL, with Patroni and pgBackRest. The app gets `DATABASE_URL`.
    Postgres,
    /// Valkey, which speaks the protocol of Redis, with Sentinel. The app gets `REDIS_URL`.
    Valkey,
}

/// The schema of an entry of `databases`.
#[derive(JsonSchema)]
#[schemars(untagged, description = "A database, or only its engine.")]
#[expect(dead_code, reason = "only its schema is used")]
pub(super) enum AnyDatabase {
    Whole(Database),
    Short(Engine),
}

/// A value of a database that Regrow does not support. The user's fault.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the variants and their fields are")]
pub enum UnsupportedValue {
    #[error("`{0}` is not an engine: use postgres or valkey")]
    Engine(String),
    #[error("{engine} {version} is not supported: use {}", .engine.listed_versions())]
    Version { engine: Engine, version: u32 },
    #[error("a database cannot have {0} instances: use 1, 3 or 5")]
    Size(u32),
    #[error("{engine} has no extension `{}`", .extension.escape_debug())]
    Extension { engine: Engine, extension: String },
}

impl Database {
    /// Two instances cannot tell a lost partner from a cut link.
    const SIZES: [u32; 3] = [1, 3, 5];

    /// One with every default.
    pub fn of(engine: Engine) -> Database {
        Database { engine, version: None, size: None, extensions: BTreeSet::new(), nodes: Vec::new() }
    }

    /// All its values that are not supported.
    pub fn unsupported_values(&self) -> Vec<UnsupportedValue> {
        let engine = self.engine;
        let mut found = Vec::new();
        found.extend(self.version.and_then(|version| engine.check_version(version).err()));
        found.extend(self.size.filter(|size| !Database::SIZES.contains(size)).map(UnsupportedValue::Size));
        for extension in self.extensions.iter().filter(|extension| !engine.extensions().contains(&extension.as_str())) {
            found.push(UnsupportedValue::Extension { engine, extension: extension.clone() });
        }
        found
    }

    /// Whether one of its extensions is a part of PostGIS.
    pub fn needs_postgis(&self) -> bool {
        self.extensions.iter().any(|extension| extension.starts_with(POSTGIS))
    }

    /// The database whose URL `${variable}` stands for.
    pub fn named(variable: &str) -> Option<Name> {
        Name::new(variable.strip_prefix("database.")?).ok()
    }
}

impl Engine {
    /// Its name in a spec.
    pub fn as_str(self) -> &'static str {
        match self {
            Engine::Postgres => "postgres",
            Engine::Valkey => "valkey",
        }
    }

    /// The major version of a new database that names none.
    pub fn newest_version(self) -> u32 {
        *self.versions().end()
    }

    /// Errors: `Version`.
    pub fn check_version(self, version: u32) -> Result<(), UnsupportedValue> {
        if self.versions().contains(&version) {
            Ok(())
        } else {
            Err(UnsupportedValue::Version { engine: self, version })
        }
    }

    /// The names for `extensions`.
    pub fn extensions(self) -> &'static [&'static str] {
        match self {
            Engine::Postgres => &POSTGRES_EXTENSIONS,
            Engine::Valkey => &[],
        }
    }

    /// The variable that gets the URL of an app's first database with this engine.
    pub fn variable(self) -> &'static str {
        match self {
            Engine::Postgres => "DATABASE_URL",
            Engine::Valkey => "REDIS_URL",
        }
    }

    /// The name of a database that a command adds without one.
    pub fn default_name(self) -> Name {
        let name = match self {
            Engine::Postgres => "db",
            Engine::Valkey => "cache",
        };
        Name::new(name).expect("both are names")
    }

    /// The major versions that Regrow can install.
    pub fn versions(self) -> RangeInclusive<u32> {
        match self {
            Engine::Postgres => 15..=18,
            Engine::Valkey => 9..=9,
        }
    }

    fn listed_versions(self) -> String {
        Vec::from_iter(self.versions().map(|version| version.to_string())).join(", ")
    }
}

impl fmt::Display for Engine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl FromStr for Engine {
    type Err = UnsupportedValue;

    fn from_str(text: &str) -> Result<Engine, UnsupportedValue> {
        let known = [Engine::Postgres, Engine::Valkey].into_iter().find(|engine| engine.as_str() == text);
        known.ok_or_else(|| UnsupportedValue::Engine(text.to_owned()))
    }
}
