//! Requests that arrive from chat.

use regrow_model::{Digest, Time};
use serde::{Deserialize, Serialize};

/// A command or a click.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Request {
    /// The same each time that it is delivered.
    pub id: Digest,
    /// When it was sent.
    pub at: Time,
    /// The sender's member id.
    pub user: String,
    /// The channel's id.
    pub channel: String,
    /// The thread for the reply; `None` for a slash command, which leaves no message.
    pub thread: Option<String>,
    /// The user's input.
    pub input: Input,
}

/// A user's input.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Input {
    /// Typed this, after the mention or the slash command.
    Text(String),
    /// Clicked a button below a plan.
    Click {
        /// Which button.
        choice: Choice,
        /// The id of the request that the plan answers.
        proposal: Digest,
        /// The message with the button.
        message: String,
    },
}

/// The buttons below a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Choice {
    /// Carries it out.
    Approve,
    /// Discards it.
    Cancel,
}
