//! Why a request about a deploy is refused.

use regrow_database_planner::DatabaseError;
use regrow_model::app::{ReleaseId, Verdict};
use regrow_model::limits::{RELEASE_BYTES_MAX, RELEASES_KEPT, VARIABLES_BYTES_MAX};
use regrow_model::{Domain, Name, Ref};
use regrow_proxy_planner::RouteError;
use regrow_scheduler::network::NetworkError;
use regrow_scheduler::secret::SecretError;

/// Why a request is refused. It is the caller's fault, and nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the variants and their fields are")]
pub enum AppError {
    #[error("there is no deploy `{0}`: `regrow deploy ls` lists them")]
    NotFound(Name),
    #[error("`{digits}` does not name one commit of deploy {deploy}: `regrow deploy ls {deploy}` lists them")]
    NoCommit { deploy: Name, digits: String },
    #[error("deploy {0} has no earlier healthy commit to go back to")]
    NoEarlierCommit(Name),
    #[error("the rollback would orphan data; if that is intended, run `regrow rollback` with --orphan-data{0}")]
    OrphansData(regrow_plan::Unconfirmed),
    #[error(
        "cannot go back to commit {commit} ({}): it is not one of the last {RELEASES_KEPT} healthy releases; revert the change and deploy again",
        .verdict.as_str()
    )]
    NotKept { commit: ReleaseId, verdict: Verdict },
    #[error(
        "deploy {0} comes from git, by the section `deploy` of the cluster's spec; push a commit, or change that spec"
    )]
    FromGit(Name),
    #[error("deploy {0} comes from a folder; run `regrow deploy` there, or remove it with `regrow app rm {0}`")]
    FromFolder(Name),
    #[error("deploy {0} is another app, or a copy of another one; choose another name, or run `regrow app rm {0}`")]
    OtherApp(Name),
    #[error(
        "deploy {deploy} is a preview; it goes when its branch is deleted, or no longer matches `previews` of {parent}"
    )]
    Preview { deploy: Name, parent: Name },
    #[error("this is the spec of the app {0}; nothing was changed\n  run `regrow deploy` in its folder")]
    AppApplied(Name),
    #[error("deploy {deploy} is paused: {why}\n  `regrow deploy resume {deploy}` ends the pause")]
    Paused { deploy: Name, why: String },
    #[error(transparent)]
    Group(#[from] regrow_scheduler::resize::GroupError),
    #[error(transparent)]
    Secret(#[from] SecretError),
    #[error(transparent)]
    Split(#[from] super::SplitData),
    #[error(transparent)]
    Canary(#[from] regrow_scheduler::canary::CanaryError),
    #[error("{caller} calls {callee}, which would be removed; change {caller} first")]
    Called { caller: Ref, callee: Ref },
    #[error(
        "the app {app} calls group/{group} of another app; give that group `shared_with: [{app}]`, or remove the call"
    )]
    NotShared { app: Name, group: Name },
    #[error("{0}\n  nothing was changed; `--force` removes the app anyway")]
    StillNeeded(Box<AppError>),
    #[error("the secret `{secret}` belongs to deploy/{deploy}; choose another name for this app or copy")]
    ForeignSecret { secret: Name, deploy: Name },
    #[error(transparent)]
    Upgrade(#[from] regrow_model::format::UnfinishedUpgrade),
    #[error("the app {app} has no group `{name}`; it has {}", if known.is_empty() { "none".to_owned() } else { known.join(", ") })]
    NoGroup { app: Name, name: Name, known: Vec<String> },
    #[error(
        "each instance of group/{0} has data of its own, so a new one would start empty and a removed one would take its \
         data along; if that is intended, change `size` in the spec"
    )]
    ScalesData(Name),
    #[error("the app's spec or Compose file sets {0}, and that comes first; change or remove it there, and deploy")]
    VariableInSpec(String),
    #[error("the app has no group `web` with a check to serve {0}; give a group that `domain` in the spec")]
    NoWebGroup(Domain),
    #[error("{0} needs a certificate by DNS or your own; add it to `routes` in the spec")]
    Wildcard(Domain),
    #[error("the app {app} does not have the domain {domain}: `regrow domain ls` lists its domains")]
    NoDomain { app: Name, domain: Domain },
    #[error(
        "route/{0} would go with its last domain, and so would its settings, such as a password; add the new domain \
         first, or remove the route from the spec"
    )]
    LastDomain(Name),
    #[error(
        "the app {other} has the volume `{volume}` too, because the two apps' names begin alike; rename the volume"
    )]
    ForeignVolume { volume: String, other: Name },
    #[error(
        "the app {other} has the user id {id} too, because ids follow from names; choose another name for this app or its `user`"
    )]
    ForeignUserId { id: u32, other: Name },
    #[error("the app's variables would have more than {} KiB together, so no program could start; put large values into files", VARIABLES_BYTES_MAX >> 10)]
    LargeVariables,
    #[error("another deploy has brought the newer commit {0} meanwhile; to replace that, run the command again")]
    Overtaken(ReleaseId),
    #[error("the first release of {0} is under way; try again when it has ended")]
    FirstRelease(Name),
    #[error("too many releases of {0} are waiting; try again when they have ended")]
    QueueFull(Name),
    #[error("another app, or the data of a removed one, has the name {0}; choose another name")]
    NameTaken(Name),
    #[error("{0} is a copy, and follows the name of its app; rename that")]
    RenamesCopy(Name),
    #[error("that name is too long for the copy {0}")]
    LongName(Name),
    #[error(transparent)]
    Database(#[from] DatabaseError),
    #[error("deploy {0} is not paused")]
    NotPaused(Name),
    #[error("the newest commit of deploy {0} has not failed, so there is nothing to retry")]
    NotFailed(Name),
    #[error(
        "{object} belongs to deploy {deploy}; nothing was changed\n  \
         remove it from this spec; to change it by hand for a while, run `regrow deploy pause {deploy}` first"
    )]
    Owned { object: Ref, deploy: Name },
    #[error(
        "deploy {deploy} cannot move from {folder}, where the data of its services is; nothing was changed\n  \
         remove the deploy from the spec, which stops them, move the folder on each node, and add the deploy again"
    )]
    Moved { deploy: Name, folder: String },
}

/// Why a release does not fit into the cluster. Nothing was changed.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the variants and their fields are")]
pub enum ReleaseError {
    #[error(transparent)]
    Secret(SecretError),
    #[error("{error}, then `regrow deploy retry {deploy}`")]
    SecretOfCommit { error: SecretError, deploy: Name },
    #[error("{0} exists already; give the group that runs once another name")]
    CommandExists(Ref),
    #[error("{object} belongs to deploy/{other}; rename one of the two")]
    OfOtherApp { object: Ref, other: Name },
    #[error("{0} is in the cluster's own spec; rename one of the two")]
    OfCluster(Ref),
    #[error("{0} was applied by hand; rename it, or set `adopt: true` in the deploy to take it over")]
    NotAdopted(Ref),
    #[error(
        "the spec and its templates take {0} bytes, and the limit is {RELEASE_BYTES_MAX}; split them into several deploys"
    )]
    TooLarge(usize),
    #[error("{0}; to allow that to all branches, add `allow: [{names}]` to the deploy's `previews`", names = .0.names())]
    PrivilegedPreview(super::MissingPrivileges),
    #[error(transparent)]
    Split(#[from] super::SplitData),
    #[error("its release is not in the store")]
    Gone,
    #[error(transparent)]
    Route(#[from] RouteError),
    #[error(transparent)]
    Network(#[from] NetworkError),
    #[error(transparent)]
    Deploy(#[from] AppError),
}

/// An error of a task as the history keeps it. The first line stands alone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reason(pub String);

impl<E: std::error::Error> From<E> for Reason {
    fn from(error: E) -> Reason {
        Reason(error.to_string())
    }
}
