//! The files in a backup of the cluster. Later releases must read them.

use regrow_backup_planner::recovery::ClusterSummary;
use regrow_model::access::Revoked;
use serde::{Deserialize, Serialize};

/// The folder with all but the releases.
pub(super) const CLUSTER: &str = "cluster";
pub(super) const MANIFEST: &str = "cluster/manifest.json";
/// The snapshot of the store.
pub const STORE: &str = "cluster/store.db";
/// The master keys.
pub const MASTER_KEY: &str = "cluster/master.key";
/// The folder of the certificate authority.
pub const KEYS: &str = "cluster/keys";
/// The files of the releases. A node's data folder has them under the same name.
pub const UPLOADS: &str = "uploads";

/// The start of the tag of each snapshot. The generation of its cluster follows, and is 0 without a tag.
pub(super) const GENERATION_TAG: &str = "generation-";

pub(crate) fn generation_tag(generation: u32) -> String {
    format!("{GENERATION_TAG}{generation}")
}

/// The description of a backup. It has no secret.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ClusterManifest {
    /// The version of Regrow that has made it.
    pub version: String,
    /// The cluster's `ca.pem`; empty without keys.
    pub authority: String,
    /// Whether the backup has the key of that authority.
    pub has_authority_key: bool,
    /// The nodes and the data.
    pub cluster: ClusterSummary,
    /// By their ids. They stay revoked when an earlier backup is restored.
    pub revoked_tokens: Vec<(String, Revoked)>,
}
