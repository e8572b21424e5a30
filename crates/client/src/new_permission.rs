//! Permissions that release 0.1.0 did not grant, and that `regrow node confirm` turns on.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The version that ignored these settings.
pub const IGNORED_BY: &str = "0.1.0";

/// A setting that had no effect in release 0.1.0, and now grants something.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, clap::ValueEnum, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum NewPermission {
    /// The primary group of an LDAP account gives its role
    PrimaryGroups,
    /// The `watches` in the folder of --services run their handlers
    Watches,
}

impl NewPermission {
    /// Its name on the command line.
    pub fn as_str(self) -> &'static str {
        match self {
            NewPermission::PrimaryGroups => "primary-groups",
            NewPermission::Watches => "watches",
        }
    }

    /// One line that says what is off, and how to turn it on.
    pub fn notice(self) -> String {
        let effect = match self {
            NewPermission::PrimaryGroups => "LDAP primary groups give no role",
            NewPermission::Watches => "the `watches` of Consul's settings do not run",
        };
        format!("{effect}, as in release {IGNORED_BY}, until `regrow node confirm {}`", self.as_str())
    }
}
