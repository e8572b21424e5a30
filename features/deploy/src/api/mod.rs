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

use regrow_control::apply::Difference;
use regrow_model::deploy::CommitId;
use serde::{Deserialize, Serialize};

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

/// The changes that a commit would make.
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
