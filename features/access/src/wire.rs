//! The responses about logins.

use regrow_model::Time;
use regrow_model::access::Role;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The ways to log in, beside tokens.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Methods {
    /// With name and password.
    pub ldap: bool,
    /// At a provider.
    pub oidc: bool,
}

/// A login that has succeeded.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Session {
    /// Its token.
    pub token: String,
    /// The caller's name in the audit log.
    pub name: String,
    /// The caller's role.
    pub role: Role,
    /// Its permissions in words, such as `deployer of shop`.
    #[serde(default)]
    pub permissions: Option<String>,
    /// The time at which the login expires.
    pub expires: Time,
}
