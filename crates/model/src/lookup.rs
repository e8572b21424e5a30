//! What a template asks its node while it is rendered. The renderer only notes the questions; the node answers them.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// Time after which a question is asked again.
pub const INTERVAL: Duration = Duration::from_secs(10);

/// Most questions of one rendering.
pub const LOOKUPS_MAX: usize = 1_000;

/// The last answer to each question, or why there has been none yet.
pub type Answers = BTreeMap<Lookup, Result<Answer, String>>;

/// A question.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Lookup {
    /// The addresses of a host name.
    Ip(String),
    /// The SRV records of a name.
    Srv(String),
    /// Whether an absolute path exists.
    File(String),
    /// The plain text of a value that confd's `crypt` has encrypted. Agents never ask this.
    Decrypt(String),
}

/// The answer to the [`Lookup`] of the same name. Lists are sorted, and empty for a name that does not exist.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[expect(missing_docs, reason = "the questions say what they are")]
pub enum Answer {
    Ip(Vec<String>),
    Srv(Vec<SrvRecord>),
    File(bool),
    Decrypt(String),
}

/// Source: RFC 2782.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct SrvRecord {
    /// A host name with a dot at its end.
    pub target: String,
    /// Its port.
    pub port: u16,
    /// Lower is preferred.
    pub priority: u16,
    /// Its share among those of the same priority.
    pub weight: u16,
}
