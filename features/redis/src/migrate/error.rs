//! Migration errors.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use regrow_redis_client::connection;

use crate::disk::DiskError;
use crate::proxy::AdminClientError;
use crate::rdb::{Fault, RdbError};
use crate::replication::ReplicationError;

use super::progress::shown;

/// Why a migration stopped. Whatever it is, the journal is kept, and the same command goes on from it.
#[derive(Debug, thiserror::Error)]
pub enum MigrateError {
    /// A server failed us in a way that waiting does not help, or refused.
    #[error(transparent)]
    Server(#[from] connection::Error),
    /// The source's stream ended in a way that attaching again does not help.
    #[error(transparent)]
    Replication(#[from] ReplicationError),
    /// The source's snapshot is damaged, or of a kind that cannot be read. The target was not touched because of it.
    #[error("the source's snapshot is of no use")]
    Snapshot(#[from] RdbError),
    /// The state folder.
    #[error("cannot use {path}")]
    Disk {
        /// The file or folder.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// The journal is of another migration, or no journal.
    #[error("{path}: {why}")]
    Journal {
        /// The file.
        path: PathBuf,
        /// The problem with the file.
        why: String,
    },
    /// It would lose data, or cannot be done. Nothing was changed on the target because of it.
    #[error("{why}")]
    Refused {
        /// Why.
        why: String,
        /// The suggested fix.
        hint: String,
    },
    /// A server stayed unusable for longer than the timeout.
    #[error("given up after {after:?}: {why}")]
    Patience {
        /// How long it was tried.
        after: Duration,
        /// The last reason.
        why: String,
    },
    /// A part of the target came back with less than it had confirmed.
    #[error("the target has lost writes that it had confirmed")]
    TargetLost,
    /// A fail-over on the target lost writes that were not yet confirmed: what came after the last confirmed position is
    /// applied again. Handled inside.
    #[error("a part of the target is behind")]
    Behind,
    /// The proxy that switches.
    #[error(transparent)]
    Proxy(#[from] AdminClientError),
    /// A switch of the endpoint failed. The source serves on, and the migration can go on.
    #[error("the endpoint was not switched: {0}")]
    Switch(String),
    /// Whether the endpoint was switched is not known: the proxy does not answer any more.
    #[error("it is not known whether the endpoint was switched: {0}")]
    SwitchUnknown(String),
    /// It was told to stop.
    #[error("stopped")]
    Stopped,
}

impl From<DiskError> for MigrateError {
    fn from(DiskError { path, source }: DiskError) -> Self {
        Self::Disk { path, source }
    }
}

impl MigrateError {
    /// An error of the state folder.
    pub(super) fn disk(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| Self::Disk { path, source }
    }

    /// A value that cannot be written for the target.
    pub(super) fn unfit(key: &[u8], error: RdbError) -> Self {
        match error.fault {
            Fault::Unsupported(_) => Self::fields_expire(key),
            _ => Self::Snapshot(RdbError { key: Some(Bytes::copy_from_slice(key)), ..error }),
        }
    }

    /// A hash whose fields expire, for a target that has no such.
    pub(super) fn fields_expire(key: &[u8]) -> Self {
        Self::refused(
            format!("fields of hash \"{}\" expire, and the target has no such expiries", shown(key)),
            "use a target of Redis 7.4, Valkey 9 or newer, or take the expiries away (HPERSIST)",
        )
    }

    /// A refusal.
    pub(super) fn refused(why: impl Into<String>, hint: impl Into<String>) -> Self {
        Self::Refused { why: why.into(), hint: hint.into() }
    }
}
