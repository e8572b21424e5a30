//! The result of one check.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt::Display;

/// A fact, or why it could not be read.
pub type Reading<T> = Result<T, Unreadable>;

/// Why a fact about a machine could not be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unreadable {
    /// In the words of the system or of a program.
    #[error("{0}")]
    Failed(String),
    /// After this many seconds.
    #[error("no answer within {0} s")]
    Timeout(u64),
    /// With the file or the program that was asked.
    #[error("{0}: {1}")]
    At(String, Box<Unreadable>),
    /// A file of the kernel lacks a field.
    #[error("{file} has no {field}")]
    NoField {
        /// Its path.
        file: &'static str,
        /// The field's name.
        field: String,
    },
}

impl Unreadable {
    /// From an error of the system.
    pub fn failed(error: impl Display) -> Unreadable {
        Unreadable::Failed(error.to_string())
    }

    /// Names the file or the program that was asked.
    pub fn at(self, source: &str) -> Unreadable {
        Unreadable::At(source.to_owned(), Box::new(self))
    }
}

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

    pub(crate) fn unreadable(subject: &str, why: impl Display) -> Finding {
        Finding::note(format!("cannot check {subject}: {why}"))
    }
}
