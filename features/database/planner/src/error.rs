//! Why a change of a database is refused.

use regrow_model::Name;
use regrow_model::spec::{Engine, POSTGIS_VERSION, UnsupportedValue};

/// Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the variants and their fields are")]
pub enum DatabaseError {
    #[error(transparent)]
    Secret(#[from] regrow_scheduler::secret::SecretError),
    #[error(transparent)]
    Unsupported(#[from] UnsupportedValue),
    #[error("the app has no database `{0}`: `regrow db ls` lists them, and `regrow db add` adds one")]
    NotFound(Name),
    #[error("the database {0} is in the app's spec: change it there, and deploy")]
    InSpec(Name),
    #[error("the name {0} is too long for a database: choose a shorter one")]
    LongName(String),
    #[error("the database needs the name {0}, which is in use: choose another name for one of the two")]
    NameTaken(Name),
    #[error("the database {name} has data of {engine}: choose another name")]
    OtherEngine { name: Name, engine: Engine },
    #[error(
        "the database {name} has data of version {has}, and a release does not change that: write `version: {has}`, or first run `regrow db upgrade {name} --to {wanted}`"
    )]
    NewerVersion { name: Name, has: u32, wanted: u32 },
    #[error(
        "the database {name} has data of version {has}, which version {wanted} cannot read: write `version: {has}`"
    )]
    OlderVersion { name: Name, has: u32, wanted: u32 },
    #[error(
        "the database {name} has version {has}, and PostGIS needs {POSTGIS_VERSION}: change its `version`, or first run `regrow db upgrade {name} --to {POSTGIS_VERSION}`"
    )]
    NoPostgis { name: Name, has: u32 },
    #[error("the database {name} needs a node for each of its {size} instances, and has {nodes}: add nodes first")]
    TooFewNodes { name: Name, size: u32, nodes: u32 },
    #[error(
        "the app has its own {variable}, so it would not use the new database\n  to switch now, remove that variable, or run \
         `regrow db add {engine} --replace-variable`; to import the data first, use --keep-variable"
    )]
    Hidden { variable: String, engine: Engine },
    #[error("all ports for databases are in use: remove a database, and run `regrow data forget` for its instances")]
    NoPorts,
}
