//! The states of members and of templates.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The state of a member of gossip.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum MemberState {
    /// It responds.
    Alive,
    /// It has left the cluster, or was removed.
    Left,
    /// Gossip does not reach it.
    Failed,
    /// It has failed, and its lease in the store has expired too.
    #[serde(rename = "dead")]
    Lost,
}

impl MemberState {
    /// The word for people.
    pub fn as_str(self) -> &'static str {
        match self {
            MemberState::Alive => "alive",
            MemberState::Left => "left",
            MemberState::Failed | MemberState::Lost => "failed",
        }
    }

    /// Whether it has stopped responding without leaving.
    pub fn has_failed(self) -> bool {
        matches!(self, MemberState::Failed | MemberState::Lost)
    }
}

impl fmt::Display for MemberState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// The state of a template on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum TemplateState {
    /// The program has loaded its files, and its inputs are the same.
    Loaded,
    /// Its inputs have changed since its files were loaded.
    Changing,
    /// Its files are written, and not loaded yet.
    Written,
    /// It has no files yet.
    Waiting,
    /// Its newest files were refused.
    Refused,
}

impl TemplateState {
    /// The word for people.
    pub fn as_str(self) -> &'static str {
        match self {
            TemplateState::Loaded => "loaded",
            TemplateState::Changing => "changing",
            TemplateState::Written => "written",
            TemplateState::Waiting => "waiting",
            TemplateState::Refused => "refused",
        }
    }
}

impl fmt::Display for TemplateState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}
