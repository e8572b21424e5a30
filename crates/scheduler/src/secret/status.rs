//! Secrets and master keys as `regrow secret ls` and `regrow status` show them.

use super::uses::users;
use regrow_model::spec::Encrypt;
use regrow_model::{Kind, Name, Ref, Time, View};
use regrow_plan::cluster_ref;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// All that can be shown.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SecretsStatus {
    /// The id of the master key; `None` while nothing is encrypted.
    pub master_key: Option<String>,
    /// How many data keys it seals.
    pub data_keys: usize,
    /// Whether all files of the store are encrypted.
    pub store_encrypted: bool,
    /// What is not as it should be.
    pub problems: Vec<KeyProblem>,
    /// By name.
    pub secrets: Vec<SecretStatus>,
}

/// A secret without its value.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SecretStatus {
    /// Its name.
    pub name: Name,
    /// Its newest version.
    pub version: u64,
    /// When that was set.
    pub at: Time,
    /// The objects that name it.
    pub used_by: Vec<Ref>,
}

/// A node that lacks the master key, or a store that is not encrypted as the spec says.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct KeyProblem {
    /// The node, or the cluster.
    pub object: Ref,
    /// For people.
    pub why: String,
}

/// Whether the spec has `store.encrypt: all`.
pub fn encrypts_store(view: &View) -> bool {
    view.cluster.as_ref().is_some_and(|cluster| cluster.store.encrypt == Encrypt::All)
}

/// The secrets and keys of a view.
pub fn status(view: &View) -> SecretsStatus {
    let mut users = users(view);
    let secrets = view.secrets.iter().map(|(name, secret)| {
        let used_by = users.remove(name).into_iter().flatten().collect();
        SecretStatus { name: name.clone(), version: secret.newest(), at: secret.at, used_by }
    });
    SecretsStatus {
        master_key: view.keyring.as_ref().map(|keyring| keyring.master.clone()),
        data_keys: view.keyring.as_ref().map_or(0, |keyring| keyring.data_keys.len()),
        store_encrypted: is_store_encrypted(view),
        problems: problems(view),
        secrets: secrets.collect(),
    }
}

/// What an operator must look after.
pub fn problems(view: &View) -> Vec<KeyProblem> {
    let present = view.node_keys.iter().filter(|(node, _)| view.nodes.contains_key(*node));
    let of_nodes = present
        .filter_map(|(node, keys)| Some(KeyProblem { object: Ref::new(Kind::Node, node), why: keys.error.clone()? }));
    let of_store = (encrypts_store(view) && !is_store_encrypted(view)).then(|| {
        let why = match view.nodes.values().any(|node| node.hosts_store) {
            true => "the store is not encrypted yet",
            false => "the store and its backups are not encrypted: `store.encrypt: all` has no effect on etcd",
        };
        KeyProblem { object: cluster_ref(view), why: why.to_owned() }
    });
    of_nodes.chain(of_store).collect()
}

fn is_store_encrypted(view: &View) -> bool {
    view.node_keys
        .iter()
        .any(|(node, keys)| keys.store_encrypted && view.nodes.get(node).is_some_and(|it| it.hosts_store))
}
