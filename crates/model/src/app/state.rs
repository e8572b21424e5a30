//! How far a deploy is.

use super::{AppSettings, Commit, Project, ReleaseId, SiteRequest};
use crate::{CauseId, Digest, Name, Ref, Time};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The state of a deploy: `/regrow/observed/deploy/<name>`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct AppState {
    /// The branch's newest commit at the last fetch.
    pub head: Option<ReleaseId>,
    /// Each once, in the order in which they are applied. With the older ones, which are each an
    /// [`super::ArchivedCommit`], at most [`crate::limits::COMMITS_KEPT`].
    pub commits: Vec<Commit>,
    /// The last commit that became healthy.
    pub current: Option<Current>,
    /// The commit that is being rolled out or back.
    pub rollout: Option<Rollout>,
    /// The commit that `regrow rollback` asked for, until its rollout starts.
    pub back: Option<Current>,
    /// Why no commit is applied and no drift is reverted.
    pub paused: Option<String>,
    /// The last commit that was rolled back since `current` was deployed, and its [`super::Release::effect`].
    pub failed: Option<(ReleaseId, Digest)>,
    /// The new groups of the last rollout that failed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failed_groups: Vec<Name>,
    /// The commit that was refused because it would remove all groups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unconfirmed: Option<ReleaseId>,
    /// The commit that may do so, because a person has retried it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub confirmed: Option<ReleaseId>,
    /// The last commit that was refused because it would drop written files, with the paths that its verdict names.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub would_drop: Option<(ReleaseId, BTreeSet<String>)>,
    /// The commit that may drop all written files, until it is current.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub may_drop: Option<ReleaseId>,
    /// The paths whose written files a person has given up, also for later releases.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub disposable: BTreeSet<String>,
    /// For an app from a folder, the project of its current release, or else of its last upload.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub project: Option<Project>,
    /// The last upload and its project, which replaces `project` if that upload becomes current.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_project: Option<(ReleaseId, Project)>,
    /// The name from `regrow app rename`. Its records, objects and folders keep the first one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renamed: Option<Name>,
    /// The sizes from `regrow scale`, by group. They outlast releases, until one has another size in its spec.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub sizes: BTreeMap<Name, u32>,
    /// Its settings until a release is healthy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_settings: Option<AppSettings>,
    /// Grows with each request to fetch at once.
    pub fetches_asked: u64,
    /// What `fetches_asked` was when the last fetch began.
    pub fetches_done: u64,
    /// Why the last fetch failed.
    pub fetch_error: Option<String>,
    /// The number of matching branches that have no preview.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub without_preview: Option<usize>,
    /// Why the forge did not take the last status.
    pub status_error: Option<String>,
    /// By route, the sites whose first page was an error at the last request, and what that error was.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub failing_sites: BTreeMap<Name, String>,
    /// Since when each object differs from `current`. Edited files are listed under the deploy itself.
    pub drift: BTreeMap<Ref, Time>,
    /// Grows with each order to the nodes to restore edited files.
    pub restores: u64,
}

/// A commit that became healthy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Current {
    /// The commit.
    pub commit: ReleaseId,
    /// Its release.
    pub release: Digest,
}

/// The rollout of a commit.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Rollout {
    /// The commit.
    pub commit: ReleaseId,
    /// Its release.
    pub release: Digest,
    /// It returns to an earlier release, whose commands do not run again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_return: bool,
    /// By service, the requests that its new instances must respond to: the current release has, or the site is new in git.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub requests: BTreeMap<Name, SiteRequest>,
    /// How far it is.
    pub phase: Phase,
    /// When the time of this phase began to count. `None` while the cluster is paused or stopped.
    pub since: Option<Time>,
    /// The chain of its events.
    pub cause: CauseId,
}

/// The phases of a rollout.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    /// The nodes check out its files. Nothing has changed yet.
    CheckingOut,
    /// Its release commands run. Nothing that was there has changed.
    Releasing {
        /// The commands, the objects that they wait for and that were new or had lost their files, and the new groups
        /// that take over a domain.
        created: BTreeSet<Ref>,
    },
    /// It is applied, and must become healthy.
    Applied {
        /// A release with the objects that it changed or removed, as they were before.
        undo: Digest,
        /// Since when all that it changed is healthy.
        healthy_since: Option<Time>,
    },
    /// It is undone. The next commit waits until the old objects are healthy again.
    RollingBack,
}

/// The files of a deploy on a node: `/regrow/observed/checkout/<deploy>/<node>`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Checkout {
    /// The needed trees that are complete there.
    pub trees: BTreeSet<Digest>,
    /// Why others are not.
    pub errors: BTreeMap<Digest, String>,
    /// The first files that were changed or removed there.
    pub edited: BTreeSet<String>,
    /// The last [`AppState::restores`] that the node has carried out.
    pub restores: u64,
    /// The node's last search for files that the app has written.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub search: Option<FileSearch>,
}

/// The files on a node that an app has written outside its data, and that a rollout would drop.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileSearch {
    /// The cause of that rollout.
    pub rollout: CauseId,
    /// The first of their paths.
    pub paths: BTreeSet<String>,
}

impl AppState {
    /// A commit of the history.
    pub fn commit(&self, id: &ReleaseId) -> Option<&Commit> {
        self.commits.iter().find(|commit| commit.info.id == *id)
    }
}
