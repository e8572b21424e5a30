//! The sources of log lines.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A source of log lines. As text, and as the name of its folder: `instance.web-0`, `job.backup`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String", into = "String")]
#[schemars(rename = "LogSource")]
pub enum Source {
    /// An instance, through all its restarts: `GROUP-SLOT`.
    Instance(String),
    /// All runs of a job.
    Job(String),
}

impl Source {
    /// The name of the instance or the job.
    pub fn name(&self) -> &str {
        match self {
            Source::Instance(name) | Source::Job(name) => name,
        }
    }

    /// The kind and the name of its object in the spec: `("group", "web")`, `("job", "backup")`.
    pub fn owner(&self) -> (&'static str, &str) {
        match self {
            Source::Instance(id) => ("group", id.rsplit_once('-').map_or(id, |(group, _)| group)),
            Source::Job(name) => ("job", name),
        }
    }

    /// `group` and `instance`, or `job`.
    pub fn labels(&self) -> Vec<(&'static str, &str)> {
        match self {
            Source::Instance(id) => vec![self.owner(), ("instance", id)],
            Source::Job(_) => vec![self.owner()],
        }
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Source::Instance(id) => write!(f, "instance.{id}"),
            Source::Job(name) => write!(f, "job.{name}"),
        }
    }
}

impl From<Source> for String {
    fn from(source: Source) -> String {
        source.to_string()
    }
}

impl TryFrom<String> for Source {
    type Error = String;
    fn try_from(text: String) -> Result<Source, String> {
        match text.split_once('.') {
            Some(("instance", id)) => Ok(Source::Instance(id.to_owned())),
            Some(("job", name)) => Ok(Source::Job(name.to_owned())),
            _ => Err(format!("`{text}` is neither `instance.NAME` nor `job.NAME`")),
        }
    }
}
