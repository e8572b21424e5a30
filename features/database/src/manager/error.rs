//! Why a manager cannot do its work.

use crate::decide::dump::DumpError;
use crate::decide::locale::LocaleError;
use crate::decide::row_security::RowSecurityError;
use regrow_model::InstanceId;
use regrow_sys::error::reason;
use std::io;
use std::path::Path;
use std::process::ExitStatus;

/// No message has a password.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ManagerError {
    #[error("the variable {0} is missing or wrong: this command is only for the sandbox of a database")]
    Variable(&'static str),
    #[error("cannot {action} {object}: {}", reason(error))]
    Io { action: &'static str, object: String, error: io::Error },
    #[error("the store: {0}")]
    Store(#[from] regrow_store::Error),
    #[error("the agent has not given it the addresses of the store; it needs a control node with `--etcd`")]
    NoStore,
    #[error("cannot read the key {key}: {error}")]
    Unreadable { key: String, error: serde_json::Error },
    #[error("the leader has not written the database's settings yet")]
    NoSettings,
    #[error("{program} has failed: {output}")]
    Program { program: String, output: String },
    #[error("{program} has ended with {status}")]
    Ended { program: &'static str, status: ExitStatus },
    #[error("{0} has not responded in time")]
    Timeout(&'static str),
    #[error("cannot reach Patroni: {0}")]
    Patroni(Box<dyn std::error::Error + Send + Sync>),
    #[error("cannot make a certificate: {0}")]
    Certificate(#[from] rcgen::Error),
    #[error("cannot read the output of {0}")]
    Output(&'static str),
    #[error("the programs of version {0} are not installed: run `regrow db upgrade --install {0}`")]
    NotInstalled(u32),
    #[error("only PostgreSQL has this command")]
    OnlyPostgres,
    #[error("only Valkey has this command")]
    OnlyValkey,
    #[error("the database has no primary: see `regrow status`")]
    NoPrimary,
    #[error(
        "the database has switched to the new data, but does not start on it: see `regrow logs` and `regrow db undo`"
    )]
    NotServing,
    #[error("{0} is no longer the primary: try again")]
    NotPrimary(InstanceId),
    #[error("{0} is the primary, or is starting as that; nothing was changed")]
    HasPrimary(InstanceId),
    #[error("no replica runs: see `regrow logs`, or use `regrow db restore --latest`")]
    NoReplica,
    #[error("no replica has taken over: {0}")]
    Switchover(String),
    #[error("{0} is under way: wait for its end")]
    Busy(String),
    #[error("the store was out of reach for too long")]
    LeaseLost,
    #[error("the disk of its node is nearly full; `regrow db prune` deletes the data from before restores and imports")]
    DiskFull,
    #[error("the new data needs {}, and no replica's node has so much room", regrow_text::size(*.needed))]
    NoRoom { needed: u64 },
    #[error("{0} has not stopped; all instances must respond")]
    NotStopped(InstanceId),
    #[error(
        "the replica {0} does not follow the primary; see `regrow explain instance/{0}`, and try again when it does"
    )]
    NotStreaming(InstanceId),
    #[error("the primary has not shut down cleanly")]
    UncleanStop,
    #[error("its data has version {has} already; `regrow db undo` returns to the data from before an upgrade")]
    NoUpgrade { has: u32 },
    #[error("the nodes have no earlier data of this database; `regrow db restore --at TIME` uses its backups")]
    NoWayBack,
    #[error("this database has no archive that runs")]
    NoArchive,
    #[error("the archive cannot restore that moment: `regrow db ls` shows the moments that it can restore")]
    NoBackup,
    #[error(
        "the archive's write-ahead log ends before that time: `regrow db ls` shows the moments that it can restore"
    )]
    LogEndsEarlier,
    #[error("the app's database had been dropped by then: name an earlier moment with `--at`")]
    Dropped,
    #[error("the database had no table `{}` at that moment", .0.escape_debug())]
    NoTable(String),
    #[error(
        "{table} had the column {earlier}, and has {present} now, so its rows may not fit: give it a column {earlier} for the restore, or use `regrow db export --at`"
    )]
    OtherColumns { table: String, earlier: String, present: String },
    #[error(
        "the earlier rows do not fit the present data: {0}\n  name each table that they refer to with `--table`, or read them with `regrow db export --at` and add them by hand"
    )]
    RowsRefused(String),
    #[error("the database does not start on the restored files: {0}")]
    UnusableCopy(Box<ManagerError>),
    #[error("they have no data")]
    EmptyCopy,
    #[error("the archive's write-ahead log has a gap")]
    Gap,
    #[error("its instances are empty, and it has had data: use `regrow db import` or `regrow db restore --empty`")]
    HistoryLost,
    #[error(transparent)]
    Dump(#[from] DumpError),
    #[error("the source is not a URL of this kind of database")]
    SourceUrl,
    #[error("the file is not an RDB file, as `regrow db export` and `redis-cli --rdb` write it")]
    NoRdb,
    #[error(
        "the source has a certificate that this node does not trust, as Heroku's servers do: add `--insecure` to accept it, or end the URL with `#insecure`"
    )]
    UntrustedSource,
    #[error(transparent)]
    Locale(#[from] LocaleError),
    #[error(transparent)]
    RowSecurity(#[from] RowSecurityError),
    #[error(
        "the source has version {source_version}, and Regrow's pg_dump reads up to {newest}: import a file from the source's own `pg_dump --create`"
    )]
    NewerSource { source_version: u32, newest: u32 },
    #[error(transparent)]
    Valkey(#[from] regrow_redis_client::connection::Error),
    #[error("{0}")]
    Migration(String),
    #[error("{0}\n  the database keeps its data")]
    Unchanged(Box<ManagerError>),
}

/// For `map_err`.
pub(crate) fn cannot(action: &'static str, object: impl AsRef<Path>) -> impl FnOnce(io::Error) -> ManagerError {
    move |error| ManagerError::Io { action, object: object.as_ref().display().to_string(), error }
}
