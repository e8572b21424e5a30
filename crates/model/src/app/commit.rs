//! Commits and their verdicts.

use super::SettingsChange;
use crate::{CauseId, Digest, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The id of a release: 40 or 64 hexadecimal digits, displayed as its first 8. A release from git has the id of its commit.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String")]
pub struct ReleaseId(String);

/// A text that is no [`ReleaseId`].
#[derive(Debug, thiserror::Error)]
#[error("{0:?} is not the id of a release or a commit")]
pub struct BadReleaseId(String);

/// Where the releases of an app come from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "AppSource")]
pub enum Source {
    /// The commits of a branch.
    #[default]
    Git,
    /// The uploads of `regrow deploy`.
    #[serde(rename = "folder")]
    Upload,
}

/// The description of a commit, by git or by the one who uploaded it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CommitInfo {
    /// Its id.
    pub id: ReleaseId,
    /// Its author's name.
    pub author: String,
    /// The first line of its message, without control characters.
    pub subject: String,
    /// The tree of an upload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upload: Option<Digest>,
    /// Its change of the app's settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change: Option<Box<SettingsChange>>,
}

/// A commit of a deploy's branch.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Commit {
    /// Its id, author and subject.
    #[serde(flatten)]
    pub info: CommitInfo,
    /// What came of it.
    pub verdict: Verdict,
    /// Why, or what it changed. The first line stands alone.
    pub reason: String,
    /// When it got this verdict.
    pub at: Time,
    /// The chain of its events.
    pub cause: CauseId,
    /// Its release, if it was healthy and the store still has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<Digest>,
    /// For an amendment, the commit whose files it runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub based_on: Option<ReleaseId>,
    /// The deploy has gone back to an earlier commit. It returns to this one only if that is named.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub abandoned: bool,
    /// The forge does not have this verdict yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unreported: bool,
}

/// A commit that has left its deploy's state: `/regrow/observed/commit/<deploy>/<digest of its id>`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ArchivedCommit {
    /// Later commits of the history have higher numbers.
    pub number: u64,
    /// The commit with its verdict.
    pub commit: Commit,
}

/// What came of a commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// It waits for the commits before it.
    Queued,
    /// It is being rolled out.
    Deploying,
    /// It was applied and became healthy.
    Deployed,
    /// It changes nothing that runs.
    Unchanged,
    /// It cannot be applied, and nothing was changed.
    Refused,
    /// It was applied and did not become healthy.
    RolledBack,
    /// It was passed over, for example after a forced push.
    Skipped,
}

impl Source {
    /// Whether it is the default.
    pub fn is_git(&self) -> bool {
        *self == Source::Git
    }

    /// The word for people for one entry of the history.
    pub fn noun(self) -> &'static str {
        match self {
            Source::Git => "commit",
            Source::Upload => "release",
        }
    }
}

impl ReleaseId {
    /// An id for an upload. The same tree gets another one each time.
    pub fn of_upload(tree: Digest, cause: &CauseId) -> ReleaseId {
        ReleaseId(format!("{}{tree}", Digest::of_json(&(tree, cause))))
    }

    /// An id for an amendment.
    pub fn of_amendment(change: &SettingsChange, cause: &CauseId) -> ReleaseId {
        ReleaseId::of_upload(Digest::of_json(change), cause)
    }

    /// All its digits.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl TryFrom<String> for ReleaseId {
    type Error = BadReleaseId;
    fn try_from(text: String) -> Result<ReleaseId, BadReleaseId> {
        let is_id = matches!(text.len(), 40 | 64) && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        if is_id { Ok(ReleaseId(text)) } else { Err(BadReleaseId(text)) }
    }
}

impl fmt::Display for ReleaseId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0[..8])
    }
}

impl CommitInfo {
    /// The change of an amendment: a release that has the files of the current one, and other settings.
    pub fn amendment(&self) -> Option<&SettingsChange> {
        self.change.as_deref().filter(|_| self.upload.is_none())
    }
}

impl Commit {
    /// The verdict and the first line of its reason.
    pub fn summary(&self) -> String {
        match self.reason.lines().next() {
            Some(reason) => format!("{}: {reason}", self.verdict.as_str()),
            None => self.verdict.as_str().to_owned(),
        }
    }
}

impl Verdict {
    /// The word for people.
    pub fn as_str(self) -> &'static str {
        match self {
            Verdict::Queued => "queued",
            Verdict::Deploying => "deploying",
            Verdict::Deployed => "deployed",
            Verdict::Unchanged => "unchanged",
            Verdict::Refused => "refused",
            Verdict::RolledBack => "rolled back",
            Verdict::Skipped => "skipped",
        }
    }

    /// Whether the commit is tried again only on request.
    pub fn is_bad(self) -> bool {
        matches!(self, Verdict::Refused | Verdict::RolledBack)
    }

    /// Whether another verdict will follow.
    pub fn is_pending(self) -> bool {
        matches!(self, Verdict::Queued | Verdict::Deploying)
    }
}
