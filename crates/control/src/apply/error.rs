//! Why an order is refused.

use crate::features::machines;
use regrow_model::{InstanceId, Name, limits};

/// Why an order is refused. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OrderError {
    /// The registry refuses it.
    #[error(transparent)]
    Registry(#[from] crate::features::registry::RegistryError),
    /// It does not fit the data of instances.
    #[error(transparent)]
    Data(#[from] crate::features::data::DataError),
    /// It ends a protection of the cluster, and that is not confirmed.
    #[error(transparent)]
    Unprotected(#[from] super::DroppedProtections),
    /// The instances of an app would not see the same data.
    #[error(transparent)]
    Split(#[from] crate::features::app::SplitData),
    /// A deploy refuses it.
    #[error(transparent)]
    Deploy(#[from] crate::features::app::error::DeployError),
    /// It does not fit the databases of apps.
    #[error(transparent)]
    Database(#[from] crate::features::database::DatabaseError),
    /// It does not fit the secrets.
    #[error(transparent)]
    Secret(#[from] crate::features::secret::SecretError),
    /// A group of machines refuses it.
    #[error(transparent)]
    Machines(#[from] machines::MachineError),
    /// It does not fit the routes or certificates.
    #[error(transparent)]
    Route(#[from] crate::features::route::RouteError),
    /// It does not fit the network.
    #[error(transparent)]
    Network(#[from] crate::features::network::NetworkError),
    /// There is no canary to decide on.
    #[error(transparent)]
    Canary(#[from] crate::features::canary::CanaryError),
    /// A request about backups is refused.
    #[error(transparent)]
    Backup(#[from] crate::features::data_backup::BackupError),
    /// An address pool refuses it.
    #[error(transparent)]
    Pool(#[from] crate::features::pool::PoolError),
    /// It must wait for the end of an upgrade.
    #[error(transparent)]
    Upgrade(#[from] regrow_model::format::UnfinishedUpgrade),
    /// The command would write a record that this agent does not understand.
    #[error("cannot change the record {key}: {why}\n  ask an agent of the newer release, or upgrade this one")]
    UnknownRecord {
        /// Its key.
        key: String,
        /// The unknown fields, or that the record is unreadable.
        why: String,
    },
    /// There is no such group; the caller's fault.
    #[error("there is no group `{name}`{}", known(.groups))]
    NoGroup {
        /// The requested name.
        name: String,
        /// The existing groups.
        groups: Vec<String>,
    },
    /// There is no such instance; the caller's fault.
    #[error("there is no instance `{0}`: `regrow status` lists them")]
    NoInstance(InstanceId),
    /// There is no such node; the caller's fault.
    #[error("there is no node `{name}`: there are {}", .nodes.join(", "))]
    NoNode {
        /// The requested name.
        name: Name,
        /// The existing nodes.
        nodes: Vec<String>,
    },
    /// The tags of a worker cannot be set; the caller's fault.
    #[error("the tags of node {0} were not changed: {1}")]
    Tags(Name, String),
    /// The node cannot stop: the workers need it.
    #[error("node {0} is the last control node, and the workers need one\n  add another first, or remove the workers")]
    LastControlNode(Name),
    /// The node cannot stop: the others need it.
    #[error(
        "node {node} hosts the store that {others} other node{} use{}\n  move the store first (`regrow store move --help`), \
         or stop the whole cluster: regrow down --cluster {cluster}", if *.others == 1 { "" } else { "s" }, if *.others == 1 { "s" } else { "" }
    )]
    HostsStore {
        /// The node.
        node: Name,
        /// How many others there are.
        others: usize,
        /// The cluster's name.
        cluster: String,
    },
    /// The node cannot stop: too few members of the store would be left.
    #[error(
        "node {node} has a member of the store, and without it too few are left: the store would refuse writes\n  \
         `regrow store status` shows the members; `regrow store move --to hosted` moves the store to one node"
    )]
    KeepsStore {
        /// The node.
        node: Name,
    },
    /// Only instances with data are tied to a node.
    #[error(
        "{instance} has no `data` that ties it to a node: `placement` in the spec says where its group runs, and \
         `regrow node drain` moves instances away"
    )]
    NoData {
        /// The instance.
        instance: InstanceId,
    },
    /// This group runs once.
    #[error("group `{0}` runs once, and has no size; `regrow group replace {0}` runs it again")]
    Once(Name),
    /// The size follows the number of nodes.
    #[error("group `{group}` has `placement.per_node`, so its size follows the number of nodes")]
    PerNode {
        /// The group.
        group: Name,
    },
    /// Too many, or fewer than planned changes may leave.
    #[error("a group has 0 to {max} instances, not {size}", max = limits::GROUP_SIZE_MAX)]
    Size {
        /// The requested size.
        size: u32,
    },
    /// `min_healthy` is above the new size.
    #[error(
        "group `{group}` is to keep min_healthy = {floor} instances, so its size cannot be {size}: lower min_healthy in the spec first"
    )]
    Floor {
        /// The group.
        group: Name,
        /// Its `min_healthy`.
        floor: u32,
        /// The requested size.
        size: u32,
    },
    /// A fixed port serves one instance only.
    #[error(
        "group `{group}` has the fixed port {port}, so it cannot have {size} instances here: give it a range, as port: 21000-21999, \
         or one node for each, as placement: {{spread: node}}"
    )]
    FixedPort {
        /// The group.
        group: Name,
        /// Its port.
        port: u16,
        /// The requested size.
        size: u32,
    },
    /// The group keeps data as the agent's user, and its spec names no user. The unprivileged one may not get that data.
    #[error(
        "group/{0} keeps its data as root, and its spec names no `user`; nothing was changed\n  \
         add `user: root` to keep it so, or `user: unprivileged` to restart it as that user"
    )]
    DataOfRoot(Name),
    /// A fixed port is open to all hosts, and the spec does not say whether it should be.
    #[error(
        "any host can connect to port {port} of group/{group}, and its spec has no `public`; nothing was changed\n  \
         add `public: true` to keep it so, or `public: false` to admit only the nodes"
    )]
    OpenPort {
        /// The group.
        group: Name,
        /// Its port on the nodes.
        port: u16,
    },
    /// The spec is another cluster's: it would stop all that this one runs. The caller's fault, if it was not meant.
    #[error(
        "the spec is for cluster `{wanted}`, but this agent runs cluster `{cluster}`; nothing was changed\n  \
         applying it would stop and remove everything in `{cluster}` that the spec does not contain\n  \
         to run `{wanted}` as well, start another agent with its own --data; to replace `{cluster}`, add --replace-cluster {cluster}"
    )]
    OtherCluster {
        /// The one that is there.
        cluster: Name,
        /// The one in the spec.
        wanted: Name,
    },
    /// The store cannot have these members.
    #[error("cannot replicate the store: {0}")]
    Replication(String),
    /// There is no pause to end.
    #[error("planned changes are not paused")]
    NotPaused,
}

fn known(groups: &[String]) -> String {
    if groups.is_empty() {
        ": no applied spec has a group".to_owned()
    } else {
        format!(": there are {}", groups.join(", "))
    }
}
