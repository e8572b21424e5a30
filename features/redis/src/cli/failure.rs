//! Exit codes and errors of the commands.

use regrow_redis_client::connection;

use crate::admin::AdminError;
use crate::backup::BackupError;
use crate::disk::DiskError;
use crate::drill::{DrillError, FaultCommandError};
use crate::migrate::MigrateError;
use crate::plan::{CreateError, MovesError};
use crate::proxy::{AdminClientError, StartError};
use crate::rdb::Fault;
use crate::upgrade::UpgradeError;

/// Exit codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Exit {
    /// 0: success.
    Done = 0,
    /// 1: the operation failed, or a check found problems.
    Failed = 1,
    /// 2: the arguments are not valid together.
    Usage = 2,
    /// 3: not confirmed, or refused because it would do harm.
    Refused = 3,
    /// 4: an object does not exist.
    NotFound = 4,
    /// 5: the servers cannot be reached.
    Unreachable = 5,
    /// 6: timed out.
    TimedOut = 6,
}

impl Exit {
    /// The exit code as a number.
    pub fn code(self) -> u8 {
        self as u8
    }
}

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// Administration of the cluster.
    #[error(transparent)]
    Admin(#[from] AdminError),
    /// A drill was aborted.
    #[error(transparent)]
    Drill(#[from] DrillError),
    /// An upgrade could not start, or stopped.
    #[error(transparent)]
    Upgrade(#[from] UpgradeError),
    /// A backup or a restore failed.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// A file or folder that cannot be used.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// A migration stopped.
    #[error(transparent)]
    Migrate(#[from] MigrateError),
    /// These servers cannot form a cluster.
    #[error(transparent)]
    Create(#[from] CreateError),
    /// The slots cannot be moved this way.
    #[error(transparent)]
    Moves(#[from] MovesError),
    /// No node, or more than one, matches.
    #[error("{} {text:?}", if .fits.is_empty() { "no node that answers matches".to_owned() } else { format!("{} nodes match", .fits.len()) })]
    Node {
        /// The text that the user gave.
        text: String,
        /// The matching nodes.
        fits: Vec<String>,
    },
    /// Refused, because it would do harm or does not apply.
    #[error("{why}")]
    Refused {
        /// The reason.
        why: String,
        /// The suggested alternative.
        hint: String,
    },
    /// A proxy could not start.
    #[error(transparent)]
    Proxy(#[from] StartError),
    /// A running proxy could not be controlled.
    #[error(transparent)]
    AdminClient(#[from] AdminClientError),
    /// A file could not be read.
    #[error(transparent)]
    File(#[from] regrow_text::FileError),
    /// The user did not confirm.
    #[error("not confirmed; nothing was changed")]
    NotConfirmed,
    /// The output could not be written.
    #[error("cannot write the output")]
    Output(#[from] std::io::Error),
    /// The output could not be written as JSON.
    #[error("cannot write the output as JSON")]
    Json(#[from] serde_json::Error),
}

impl Failure {
    /// The exit code for this failure.
    pub fn exit(&self) -> Exit {
        match self {
            Self::Admin(AdminError::Unreachable(_)) => Exit::Unreachable,
            Self::Admin(AdminError::Server(error)) if error.unreachable() => Exit::Unreachable,
            Self::Admin(
                AdminError::Server(connection::Error::TimedOut { .. })
                | AdminError::NotSettled { .. }
                | AdminError::Apart { .. }
                | AdminError::NotInStep { .. },
            ) => Exit::TimedOut,
            Self::Admin(AdminError::Unfit(_) | AdminError::NoDatabase { .. })
            | Self::Refused { .. }
            | Self::NotConfirmed => Exit::Refused,
            Self::Drill(DrillError::NotWhole(_) | DrillError::Command(FaultCommandError::Missing { .. })) => {
                Exit::Refused
            }
            Self::Upgrade(UpgradeError::NotWhole(_) | UpgradeError::NoReplica(_) | UpgradeError::State { .. }) => {
                Exit::Refused
            }
            Self::Upgrade(UpgradeError::Admin(AdminError::Server(error))) if error.unreachable() => Exit::Unreachable,
            Self::Upgrade(UpgradeError::Admin(AdminError::Unreachable(_))) => Exit::Unreachable,
            Self::Backup(BackupError::Refused { .. }) => Exit::Refused,
            Self::Backup(BackupError::Server(error)) if error.unreachable() => Exit::Unreachable,
            Self::Backup(BackupError::Carry(MigrateError::Patience { .. })) => Exit::TimedOut,
            Self::Migrate(MigrateError::Refused { .. }) => Exit::Refused,
            Self::Migrate(MigrateError::Patience { .. }) => Exit::TimedOut,
            Self::Migrate(MigrateError::Server(error)) if error.unreachable() => Exit::Unreachable,
            Self::Create(_) => Exit::Usage,
            Self::Moves(MovesError::NotMaster(_)) | Self::Node { .. } | Self::Admin(AdminError::NoNode(_)) => {
                Exit::NotFound
            }
            Self::Moves(_) => Exit::Refused,
            Self::Proxy(StartError::Open(_)) | Self::AdminClient(AdminClientError::Refused(_)) => Exit::Refused,
            Self::Proxy(StartError::Backend(_)) | Self::AdminClient(AdminClientError::Unreachable { .. }) => {
                Exit::Unreachable
            }
            Self::Proxy(_) | Self::AdminClient(_) | Self::File(_) | Self::Disk(_) | Self::Backup(_) => Exit::Failed,
            Self::Admin(_) | Self::Drill(_) | Self::Upgrade(_) | Self::Migrate(_) | Self::Output(_) | Self::Json(_) => {
                Exit::Failed
            }
        }
    }

    /// A hint what to do, if there is one.
    pub fn hint(&self) -> Option<String> {
        Some(match self {
            Self::Admin(AdminError::Unreachable(_)) => "check that the server is running and the address is correct".to_owned(),
            Self::Admin(AdminError::Server(error)) if matches!(error.code(), Some("NOAUTH" | "WRONGPASS")) => {
                "give the password in REGROW_REDIS_PASSWORD, and the user with --user".to_owned()
            }
            Self::Admin(AdminError::Server(error))
                if error.code() == Some("ERR") && error.to_string().contains("cluster support disabled") =>
            {
                "this server is not part of a cluster: its setting cluster-enabled is off".to_owned()
            }
            Self::Admin(AdminError::NotSettled { .. } | AdminError::Stuck { .. }) => {
                "to see the problem, run `regrow redis check`; to repair it, `regrow redis fix`".to_owned()
            }
            Self::Admin(AdminError::Apart { .. }) => {
                "the nodes also need to reach each other's cluster bus port, by default the client port plus 10000: open it in the firewalls \
                                 between them, and check that each node announces an address that the others can reach (cluster-announce-ip)"
                    .to_owned()
            }
            Self::Admin(AdminError::NoDatabase { to, db, .. }) => {
                format!("set `cluster-databases` to more than {db} on {to}, and restart it")
            }
            Self::Admin(AdminError::NotInStep { .. }) => {
                "check the log of the replica; it may still be loading data".to_owned()
            }
            Self::Drill(DrillError::Command(FaultCommandError::Missing { .. })) => {
                "give --kill-with, --pause-with, --resume-with or --start-with".to_owned()
            }
            Self::Drill(DrillError::NotWhole(_)) => "to see the problem, run `regrow redis check`; to repair it, `regrow redis fix`".to_owned(),
            Self::Drill(_) => "the node may still be stopped or paused: run `regrow redis check`, then start or resume it".to_owned(),
            Self::Backup(BackupError::Server(error)) if matches!(error.code(), Some("NOAUTH" | "WRONGPASS")) => {
                "give the password in REGROW_REDIS_PASSWORD, and the user with --user; for sentinels, use REGROW_REDIS_SENTINEL_PASSWORD".to_owned()
            }
            Self::Backup(error) => return error.hint(),
            Self::Upgrade(UpgradeError::NotWhole(_)) => "to see the problem, run `regrow redis check`; to repair it, `regrow redis fix`".to_owned(),
            Self::Upgrade(UpgradeError::NoReplica(_)) => {
                "add a replica with `regrow redis add-node --replica-of`, or accept the downtime with --allow-downtime".to_owned()
            }
            Self::Upgrade(UpgradeError::State { hint, .. }) => (*hint).to_owned(),
            Self::Upgrade(UpgradeError::Stopped { source, .. }) => source.hint().to_owned(),
            Self::Proxy(StartError::Open(_)) => {
                "give --client-password-file or REGROW_PROXY_PASSWORD, or listen on 127.0.0.1".to_owned()
            }
            Self::Proxy(StartError::Backend(_)) => {
                "check that the backend is running, and that the URL and the password in REGROW_REDIS_PASSWORD are correct".to_owned()
            }
            Self::AdminClient(AdminClientError::Unreachable { .. }) => {
                "check that the proxy is running as this user, with --admin and this path".to_owned()
            }
            Self::AdminClient(AdminClientError::Refused(_)) => {
                "the proxy still uses the old backend; its /status shows details".to_owned()
            }
            Self::Node { fits, .. } if !fits.is_empty() => {
                format!("give more characters of the ID: {}", fits.join(", "))
            }
            Self::Node { .. } => {
                "`regrow redis status` lists the nodes; give an address, or at least four characters of an ID".to_owned()
            }
            Self::Refused { hint, .. } | Self::Migrate(MigrateError::Refused { hint, .. }) => hint.clone(),
            Self::Migrate(MigrateError::Server(error)) if matches!(error.code(), Some("NOAUTH" | "WRONGPASS")) => {
                "give the password in REGROW_REDIS_PASSWORD or in the URL; for sentinels, use REGROW_REDIS_SENTINEL_PASSWORD".to_owned()
            }
            Self::Migrate(MigrateError::SwitchUnknown(_)) => {
                "check that the proxy is running with the same --admin socket, then run the same command again to continue".to_owned()
            }
            Self::Migrate(MigrateError::Snapshot(error)) if matches!(error.fault, Fault::Unsupported(_)) => {
                "use --by scan and another --state: then values are copied without being parsed".to_owned()
            }
            Self::Migrate(MigrateError::Snapshot(_)) => {
                "check the log of the source, then run the same command again".to_owned()
            }
            Self::NotConfirmed => "answer yes, or use --yes".to_owned(),
            _ => return None,
        })
    }

    /// The error and its causes on one line.
    pub fn message(&self) -> String {
        regrow_sys::error::with_causes(self)
    }
}
