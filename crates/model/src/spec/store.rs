//! `store:` — what Regrow does for the store that holds the cluster's records and users' keys.

use crate::duration::Span;
use crate::limits;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The store's settings.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Store {
    /// Regular backups. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<Backup>,
    /// What is encrypted with the master key: `secrets`, which is the default, or `all`.
    #[serde(default, skip_serializing_if = "Encrypt::is_default")]
    pub encrypt: Encrypt,
}

/// What is encrypted with the master key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Encrypt {
    /// The values of `regrow secret set`.
    #[default]
    Secrets,
    /// Also all files of the embedded store, its snapshots and its backups.
    All,
}

impl Encrypt {
    fn is_default(&self) -> bool {
        *self == Encrypt::default()
    }
}

impl Store {
    /// Whether nothing is set.
    pub fn is_default(&self) -> bool {
        *self == Store::default()
    }
}

/// Regular backups of the store, on three nodes, or on all if there are fewer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Backup {
    /// Time between two backups on a node: 1 s to 7 d. Default 1 h.
    #[serde(default = "default_every")]
    pub every: Span,
    /// Backups that each node keeps: 1 to 10,000. Default 48. Older ones are deleted after each success.
    #[serde(default = "default_keep")]
    #[schemars(range(min = 1, max = limits::BACKUPS_KEPT_MAX))]
    pub keep: u32,
    /// Folder on each of these nodes. It is created if it is missing.
    pub to: String,
}

fn default_every() -> Span {
    Span::secs(3_600)
}

fn default_keep() -> u32 {
    48
}
