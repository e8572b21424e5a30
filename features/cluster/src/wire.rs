//! The routes, requests and responses. Those with keys or tokens have no `Debug`.

use regrow_api::AgentError;
use regrow_backup::cluster::{BackupSearch, BackupSource, ClusterSnapshot};
use regrow_model::{Name, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::net::IpAddr;

pub(crate) const AUTHORITY: &str = "/api/cluster/authority";
pub(crate) const HOLDERS: &str = "/api/cluster/authority/holders";
pub(crate) const REACH: &str = "/api/cluster/reach";
pub(crate) const ETCD_VERSION: &str = "/api/cluster/etcd-version";
pub(crate) const JOIN: &str = "/api/cluster/join";
pub(crate) const TOKENS: &str = "/api/cluster/join-tokens";
pub(crate) const AUTHORITY_KEYS: &str = "/api/cluster/keys/authority";
pub(crate) const MASTER_KEYS: &str = "/api/cluster/keys/master";
pub(crate) const RETIRE: &str = "/api/cluster/retire";
pub(crate) const NODE_TOKENS: &str = "/api/cluster/node-tokens";
pub(crate) const EXPEL: &str = "/api/cluster/expel";

/// The public files of the authority: `ca.pem` and `ca.crl`.
#[derive(Serialize, Deserialize, JsonSchema)]
pub(crate) struct PublicAuthority {
    pub(crate) certificates: String,
    pub(crate) revocations: Option<String>,
}

/// `ca.key` and `ca-old.key`.
#[derive(Serialize, Deserialize)]
pub(crate) struct AuthorityKeys {
    pub(crate) keys: Vec<String>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "JoinTokenRequest")]
pub(crate) struct TokenRequest {
    pub(crate) seconds: u64,
    pub(crate) uses: usize,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) worker: bool,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "CreatedJoinToken")]
pub(crate) struct CreatedToken {
    pub(crate) token: String,
    #[serde(flatten)]
    pub(crate) line: TokenLine,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "JoinTokenLine")]
pub(crate) struct TokenLine {
    pub(crate) id: Name,
    pub(crate) expires: Time,
    pub(crate) uses_left: usize,
    pub(crate) created_by: String,
    #[serde(default)]
    pub(crate) worker: bool,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct JoinRequest {
    pub(crate) token: String,
    pub(crate) node: Name,
    pub(crate) address: IpAddr,
    pub(crate) signing_request: String,
    /// Its release can be a worker.
    #[serde(default)]
    pub(crate) can_be_worker: bool,
}

/// All that a new node needs beside its private key.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Admission {
    pub(crate) certificate: String,
    pub(crate) gossip_key: Option<String>,
    /// Empty unless the cluster shares its keys.
    pub(crate) master_keys: Vec<String>,
    pub(crate) shares_keys: bool,
    pub(crate) store: Vec<String>,
    /// The control nodes of a worker, which gets nothing else beside its certificate.
    #[serde(default)]
    pub(crate) control: Vec<String>,
}

/// The node that is retired or expelled.
#[derive(Serialize, Deserialize)]
pub(crate) struct Removal {
    pub(crate) node: Name,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Expelled {
    /// The number of its certificates, which are all revoked.
    pub(crate) certificates: usize,
    /// The tokens that have ended with it.
    pub(crate) tokens: Vec<String>,
    /// It was a worker, and had none of the cluster's keys.
    #[serde(default)]
    pub(crate) worker: bool,
}

/// The query of a request that an agent passes on to a node with the authority's key. It is not passed on again.
#[derive(Deserialize)]
pub(crate) struct Hop {
    #[serde(default)]
    pub(crate) forwarded: bool,
}

/// The cluster that the first machine is to found. It has secrets, so it has no `Debug`.
#[derive(Serialize, Deserialize)]
pub(crate) struct ClusterRestore {
    pub(crate) source: BackupSource,
    pub(crate) backup: ClusterSnapshot,
    /// Those of the newest backup, if `backup` is an earlier one.
    pub(crate) revoked_tokens: Vec<(String, regrow_model::access::Revoked)>,
    /// For a drill. With another name, it refuses the spec of the real cluster, and so the real target.
    pub(crate) new_name: Option<Name>,
}

/// The backups of a lost cluster, and what is left of it. `find-backup` prints this.
#[derive(Serialize, Deserialize)]
pub(crate) struct LostCluster {
    pub(crate) search: BackupSearch,
    /// The nodes in those backups whose agents still respond.
    pub(crate) running: BTreeSet<Name>,
}

/// The refusal after which a caller may try again.
pub(crate) fn unavailable(why: impl ToString) -> AgentError {
    AgentError::Unavailable(why.to_string())
}
