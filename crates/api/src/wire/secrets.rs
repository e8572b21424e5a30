//! The requests and responses about secrets.

use regrow_model::{Name, Ref};
use regrow_text::Secret;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// New values.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SetSecrets {
    /// By name: text of 1 byte to 64 KiB.
    #[serde(deserialize_with = "secret_values")]
    #[schemars(with = "BTreeMap<Name, String>")]
    pub values: BTreeMap<Name, Secret>,
    /// Only say what would change.
    #[serde(default)]
    pub dry_run: bool,
}

/// The earlier value that a secret is to have again.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RestoreSecret {
    /// One of the kept versions.
    pub version: u64,
    /// Only say what would change.
    #[serde(default)]
    pub dry_run: bool,
}

/// The result of setting one secret.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct SetSecret {
    /// Its name.
    pub name: Name,
    /// Its newest version.
    pub version: u64,
    /// `false`: it had this value already.
    pub changed: bool,
    /// The objects that name it.
    pub used_by: Vec<Ref>,
}

/// The options of a rotation.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Rotate {
    /// Also add a data key for the values that are set from now on.
    pub data_key: bool,
    /// Only check that all nodes have the key.
    pub dry_run: bool,
}

/// The result of a rotation.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Rotated {
    /// The id of the master key before.
    pub from: String,
    /// The id of the one in use now.
    pub to: String,
    /// Nodes that were not asked, because they are down. They need the key before they return.
    pub absent: Vec<Name>,
}

fn secret_values<'de, D: serde::Deserializer<'de>>(from: D) -> Result<BTreeMap<Name, Secret>, D::Error> {
    Ok(BTreeMap::<Name, String>::deserialize(from)?.into_iter().map(|(name, text)| (name, Secret::new(text))).collect())
}
