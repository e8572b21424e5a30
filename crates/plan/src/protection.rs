//! The settings of a cluster that a plan ends only with a confirmation.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A setting of the cluster whose end nobody would notice until it is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Protection {
    /// `backups.to`.
    OffSiteBackups,
    /// All targets of `notify`.
    Notifications,
    /// `access.ldap`.
    LdapLogins,
    /// `access.oidc`.
    OidcLogins,
    /// All targets of `logs`.
    LogShipping,
    /// `store.backup`.
    StoreBackups,
    /// `store.encrypt: all`.
    StoreEncryption,
}

impl fmt::Display for Protection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Protection::OffSiteBackups => "the off-site backups (`backups.to`)",
            Protection::Notifications => "all notifications (`notify`)",
            Protection::LdapLogins => "the logins by LDAP (`access.ldap`)",
            Protection::OidcLogins => "the logins by OpenID Connect (`access.oidc`)",
            Protection::LogShipping => "the shipping of logs (`logs`)",
            Protection::StoreBackups => "the backups of the store (`store.backup`)",
            Protection::StoreEncryption => "the encryption of the whole store (`store.encrypt`)",
        })
    }
}
