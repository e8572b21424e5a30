//! The answer of `regrow explain`.

use regrow_model::event::EventKind;
use regrow_model::{CauseId, Ref, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Why an object is as it is. [`std::fmt::Display`] writes it for people.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Explanation {
    /// The object that is explained.
    pub object: Ref,
    /// The answer in one sentence without a full stop.
    pub summary: String,
    /// Its current state, one fact a line.
    pub now: Vec<String>,
    /// Events that led to this, oldest first.
    pub chain: Vec<Step>,
    /// The next actions that are held back, each with the rule that holds it.
    pub waiting: Vec<String>,
}

impl Explanation {
    /// Whether there is no such object, and nothing is known of one that was there.
    pub fn is_unknown(&self) -> bool {
        self.now.is_empty() && self.chain.is_empty() && self.waiting.is_empty()
    }
}

/// One event of a chain.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExplanationStep")]
pub struct Step {
    /// When.
    pub at: Time,
    /// The affected object.
    pub object: Ref,
    /// The kind of event.
    pub kind: EventKind,
    /// The event's message.
    pub message: String,
    /// Output or text that shows more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// The chain that it belongs to.
    pub cause: CauseId,
}
