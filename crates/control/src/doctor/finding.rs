//! The result of one check.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A fact, or why it could not be read.
pub type Reading<T> = Result<T, String>;

/// The result of one check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Finding {
    /// How bad it is.
    pub severity: Severity,
    /// The description of the finding.
    pub text: String,
    /// The suggested fix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fix: Option<String>,
}

/// How bad a finding is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Severity {
    /// All is well.
    Ok,
    /// It works, and could be better.
    Note,
    /// Something does not work, or soon will not.
    Problem,
}

impl Finding {
    /// A finding with [`Severity::Ok`].
    pub fn ok(text: impl Into<String>) -> Finding {
        Finding { severity: Severity::Ok, text: text.into(), fix: None }
    }

    /// A finding with [`Severity::Note`].
    pub fn note(text: impl Into<String>) -> Finding {
        Finding { severity: Severity::Note, text: text.into(), fix: None }
    }

    /// A finding with [`Severity::Problem`].
    pub fn problem(text: impl Into<String>) -> Finding {
        Finding { severity: Severity::Problem, text: text.into(), fix: None }
    }

    /// Adds what to do about it.
    pub fn with_fix(self, fix: impl Into<String>) -> Finding {
        Finding { fix: Some(fix.into()), ..self }
    }

    pub(crate) fn unreadable(subject: &str, why: &str) -> Finding {
        Finding::note(format!("cannot check {subject}: {why}"))
    }
}
