//! Deploys from git over HTTP.
//!
//! | request | response |
//! |---|---|
//! | `GET /api/deploys`, `GET /api/deploys/{name}` | [`DeployDetails`] |
//! | `POST /api/deploys/{name}/diff` with [`Revision`] | [`Diff`] |
//! | `POST /api/deploys/{name}/back/plan` with [`Revision`] | [`Diff`] |
//! | `POST /api/deploys/{name}/back` with [`Revision`], `/pause` with [`Pause`], `/resume`, `/sync`, `/retry` | as for `/api/apply` |
//! | `POST /api/deploy-hooks/{name}`, signed by a forge | 202 |

pub mod http;
pub mod webhook;

use crate::Answer;
use regrow_control::apply::Difference;
use regrow_control::features::deploy::DeployDetails;
use regrow_model::Name;
use regrow_model::deploy::CommitId;
use regrow_text::Secret;
use serde::{Deserialize, Serialize};

/// Reads deploys. Changes go through [`crate::Agent::command`]. Errors: `NotFound`, there is no such deploy or commit.
pub trait Deploys: Send + Sync + 'static {
    /// All of them.
    fn list(&self) -> Answer<'_, Vec<DeployDetails>>;

    /// What deploying a revision would change. Default: the head of the branch. `Unavailable`: it cannot be fetched.
    fn diff(&self, name: Name, revision: Revision) -> Answer<'_, Diff>;

    /// What going back would change.
    fn plan_back(&self, name: Name, revision: Revision) -> Answer<'_, Diff>;

    /// The secret of a deploy's webhook; `None` if it has none, or does not exist.
    fn webhook(&self, name: Name) -> Answer<'_, Option<Secret>>;
}

/// Which commit is meant.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Revision {
    /// The first digits of a commit of the history. For a diff also a branch, a tag or a full id.
    pub revision: Option<String>,
}

/// The body of a pause.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Pause {
    /// The reason, for others.
    pub why: String,
}

/// What a commit would change.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Diff {
    /// The commit.
    pub commit: CommitId,
    /// Object by object.
    pub differences: Vec<Difference>,
    /// Why it would be refused.
    pub refused: Option<String>,
}

impl Diff {
    /// From the differences, or the reason of a refusal.
    pub fn new(commit: CommitId, result: Result<Vec<Difference>, String>) -> Diff {
        Diff { commit, refused: result.as_ref().err().cloned(), differences: result.unwrap_or_default() }
    }
}
