//! The refusals of requests about backups.

use regrow_model::{InstanceId, Name};

/// Why a request is refused. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the variants and their fields are")]
pub enum BackupError {
    #[error("no instance has data here: name its folders in `data`, or see `regrow data ls`")]
    NoData,
    #[error("there is no app or group `{0}`, and no backup of one: `regrow backup ls` lists all backups")]
    NotFound(Name),
    #[error("only backups are left of this data: deploy its app again first, or restore with `--to FOLDER`")]
    NotDeployed,
    #[error("there is no such backup: `regrow backup ls` lists the ids and the times of all")]
    NoBackup,
    #[error("all this data is in the database {0}: `regrow db restore --at TIME` restores it")]
    OnlyDatabase(Name),
    #[error("name the data to restore, with `--app NAME` or `--group NAME`")]
    NothingSelected,
    #[error("none of this data is on a lost node, so nothing was changed; to return to a backup, leave out --lost")]
    NothingLost,
    #[error(
        "the data of {0} is being restored or moved: see `regrow backup ls`; if that restore is stuck, restore all its data again"
    )]
    Restoring(InstanceId),
    #[error("the backup of {instance} is on {node}, which does not respond: start it, or choose another with --backup")]
    BackupUnreachable { instance: InstanceId, node: Name },
    #[error("the data of {instance} is on {node}, which does not respond: try again when it is back or has failed")]
    DataUnreachable { instance: InstanceId, node: Name },
    #[error("no node can take {0}: it needs a ready one within its `placement`, and a control node for a dump")]
    NoNode(InstanceId),
    #[error("the data of {0} is not restored yet: run `regrow backup restore --lost` for its app")]
    AwaitsRestore(InstanceId),
    #[error("{0}")]
    NoReleaseFiles(String),
    #[error("{copy} is no deployed copy of {original}: deploy one first, with `regrow deploy --as NAME`")]
    NoCopy { copy: Name, original: Name },
    #[error(
        "{0} would not be restored, so replication would undo this restore: `--at TIME` takes a backup of each instance"
    )]
    ReplicaLeftOut(InstanceId),
    #[error("the cluster is paused")]
    Paused,
    #[error("a deploy of {0} is running")]
    Deploying(Name),
    #[error("{0} has no data that Regrow can move: `regrow data ls` lists all data")]
    NothingToMove(InstanceId),
    #[error(
        "the data of {instance} is on {node}, which does not respond: start it, or use `regrow backup restore --lost`"
    )]
    SourceUnreachable { instance: InstanceId, node: Name },
    #[error(
        "{instance} and {group} have a `placement` on the same node, and {group} has no data to move with: remove that `placement` first, or deploy a Compose file with --spread"
    )]
    PinnedTogether { instance: InstanceId, group: Name },
    #[error("there is no node `{0}`: `regrow node ls` lists the nodes")]
    NoSuchNode(Name),
    #[error("no node can take the data of {instance}: {reasons}")]
    NoTarget { instance: InstanceId, reasons: String },
    #[error("{0} is not healthy")]
    Unhealthy(InstanceId),
    #[error("the backups or the nodes have changed since the plan was shown: run the command again")]
    PlanChanged,
}
