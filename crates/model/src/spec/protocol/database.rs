//! Options of the `redis`, `postgres`, `mysql` and `galera` checks.

use super::{validate_name, validate_tls};
use crate::spec::Secret;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A `PING` to Redis or Valkey.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Redis {
    /// The ACL user to log in as. Needs `password`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Where the password is: a `file` on the endpoint's node, or `env`, a variable of its agent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<Secret>,
    /// The role that the server must have. Default: any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<ReplicationRole>,
    /// `true`: connect with TLS. The system must trust the certificate.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tls: bool,
    /// `true`: accept any certificate.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skip_verify: bool,
}

/// A connection to PostgreSQL. It logs in only with `password` or `role`; otherwise it works like `pg_isready`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Postgres {
    /// The user to connect as. Default `postgres`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Where the password is: a `file` on the endpoint's node, or `env`, a variable of its agent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<Secret>,
    /// The database to connect to. Default `postgres`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub database: Option<String>,
    /// The role that the server must have. Default: any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<ReplicationRole>,
    /// `true`: require TLS. The system must trust the certificate of a server on another machine.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub encrypt: bool,
    /// `true`: accept any certificate.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skip_verify: bool,
}

/// A connection to MySQL or MariaDB.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Mysql {
    /// The user to log in as. Default: a denied login passes, as with `mysqladmin ping`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Where the password is: a `file` on the endpoint's node, or `env`, a variable of its agent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<Secret>,
    /// `true`: require TLS. The system must trust the certificate of a server on another machine.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub encrypt: bool,
    /// `true`: accept any certificate.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skip_verify: bool,
}

/// The state of a node of a Galera cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Galera {
    /// The user to log in as. It needs no privileges.
    pub user: String,
    /// Where the password is: a `file` on the endpoint's node, or `env`, a variable of its agent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<Secret>,
    /// The fewest nodes that the cluster must have. Default: any number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub min_size: Option<u32>,
    /// `true`: a node in the state `Donor/Desynced` passes too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub donor: bool,
    /// `true`: require TLS. The system must trust the certificate of a server on another machine.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub encrypt: bool,
    /// `true`: accept any certificate.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skip_verify: bool,
}

/// The role of a database server in replication.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ReplicationRole {
    /// It accepts writes.
    Primary,
    /// It follows a primary.
    Replica,
}

impl Redis {
    /// The rules that its type cannot express.
    pub fn validate(&self) -> Result<(), String> {
        if self.user.is_some() && self.password.is_none() {
            return Err("`user` needs `password`".into());
        }
        validate_name("user", self.user.as_deref())?;
        validate_tls(self.tls, self.skip_verify)
    }
}

impl Postgres {
    /// The rules that its type cannot express.
    pub fn validate(&self) -> Result<(), String> {
        validate_name("user", self.user.as_deref())?;
        validate_name("database", self.database.as_deref())
    }
}

impl Mysql {
    /// The rules that its type cannot express.
    pub fn validate(&self) -> Result<(), String> {
        if self.password.is_some() && self.user.is_none() {
            return Err("`password` needs `user`".into());
        }
        validate_name("user", self.user.as_deref())
    }
}

impl Galera {
    /// The rules that its type cannot express.
    pub fn validate(&self) -> Result<(), String> {
        if self.min_size == Some(0) {
            return Err("`min_size` must be at least 1".into());
        }
        validate_name("user", Some(&self.user))
    }
}

impl ReplicationRole {
    /// Its name in the spec.
    pub fn as_str(self) -> &'static str {
        match self {
            ReplicationRole::Primary => "primary",
            ReplicationRole::Replica => "replica",
        }
    }
}
