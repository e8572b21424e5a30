//! Why an order is refused.

use crate::workers::TagsError;
use regrow_app_planner::AppError;
use regrow_backup_planner::BackupError;
use regrow_ec2_planner::machines;
use regrow_ec2_planner::pool::PoolError;
use regrow_model::{InstanceId, Name};
use regrow_scheduler::data::DataError;
use regrow_scheduler::node_goal::NodeError;
use regrow_scheduler::registry::RegistryError;
use regrow_scheduler::resize::GroupError;
use regrow_scheduler::secret::SecretError;

/// Why an order is refused. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OrderError {
    /// A group refuses it.
    #[error(transparent)]
    Group(#[from] GroupError),
    /// A node refuses it.
    #[error(transparent)]
    Node(#[from] NodeError),
    /// The tags of a worker cannot be set.
    #[error(transparent)]
    Tags(#[from] TagsError),
    /// The registry refuses it.
    #[error(transparent)]
    Registry(#[from] RegistryError),
    /// It does not fit the data of instances.
    #[error(transparent)]
    Data(#[from] DataError),
    /// It ends a protection of the cluster, and that is not confirmed.
    #[error(transparent)]
    Unprotected(#[from] super::DroppedProtections),
    /// A deploy refuses it.
    #[error(transparent)]
    Deploy(#[from] AppError),
    /// It does not fit the databases of apps.
    #[error(transparent)]
    Database(#[from] regrow_database_planner::DatabaseError),
    /// It does not fit the secrets.
    #[error(transparent)]
    Secret(#[from] SecretError),
    /// A group of machines refuses it.
    #[error(transparent)]
    Machines(#[from] machines::MachineError),
    /// It does not fit the routes or certificates.
    #[error(transparent)]
    Route(#[from] regrow_proxy_planner::RouteError),
    /// It does not fit the network.
    #[error(transparent)]
    Network(#[from] regrow_scheduler::network::NetworkError),
    /// There is no canary to decide on.
    #[error(transparent)]
    Canary(#[from] regrow_scheduler::canary::CanaryError),
    /// A request about backups is refused.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// An address pool refuses it.
    #[error(transparent)]
    Pool(#[from] PoolError),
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
    /// There is no such instance; the caller's fault.
    #[error("there is no instance `{0}`: `regrow status` lists them")]
    NoInstance(InstanceId),
    /// Only instances with data are tied to a node.
    #[error(
        "{instance} has no `data` that ties it to a node: `placement` in the spec says where its group runs, and \
         `regrow node drain` moves instances away"
    )]
    NoData {
        /// The instance.
        instance: InstanceId,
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

impl OrderError {
    /// Whether the order names something that does not exist.
    pub fn is_not_found(&self) -> bool {
        matches!(
            self,
            OrderError::Group(GroupError::NoGroup { .. })
                | OrderError::NoInstance(_)
                | OrderError::Node(NodeError::NoNode { .. })
                | OrderError::Tags(TagsError::Node(NodeError::NoNode { .. }))
                | OrderError::Data(DataError::NotFound(_))
                | OrderError::Deploy(
                    AppError::NotFound(_)
                        | AppError::NoCommit { .. }
                        | AppError::NoGroup { .. }
                        | AppError::NoDomain { .. }
                        | AppError::Group(GroupError::NoGroup { .. })
                )
                | OrderError::Backup(
                    BackupError::NotFound(_) | BackupError::NoSuchNode(_) | BackupError::NoData | BackupError::NoBackup
                )
                | OrderError::Pool(PoolError::NotFound(_))
                | OrderError::Secret(SecretError::NotFound(_))
                | OrderError::Registry(RegistryError::NotFound(_))
        )
    }

    /// Whether the same order can succeed a little later.
    pub fn is_retryable(&self) -> bool {
        matches!(self, OrderError::Backup(BackupError::NoReleaseFiles(_)))
    }
}
