//! `chat:` — commands in Slack, and who may give them where.

use super::Secret;
use super::notify::default_slack_url;
use crate::Name;
use crate::access::Role;
use crate::duration::Span;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The key in [`Chat::channels`] that stands for all direct messages.
pub const DIRECT_MESSAGES: &str = "direct";

/// Commands in chat.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Chat {
    /// The app that receives the commands.
    pub slack: SlackApp,
    /// Who may give commands, by member id (`U024BE7LH`). All others are refused.
    pub users: BTreeMap<String, ChatUser>,
    /// Where commands are accepted, by channel id (`C024BE91L`) or `direct` for direct messages. Default: everywhere.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub channels: Option<BTreeMap<String, ChatChannel>>,
    /// How jobs are typed and confirmed. A job that is not listed takes `NAME=VALUE` and starts at once.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub jobs: BTreeMap<Name, ChatJob>,
    /// The parameter of jobs that names their environment. The environment of all other changes is the cluster's name.
    /// Default `env`.
    #[serde(default = "default_environment_parameter")]
    pub environment_parameter: String,
    /// How long a plan can be approved. Default 5 min.
    #[serde(default = "default_confirm_within")]
    pub confirm_within: Span,
}

/// An app in Slack. Exactly one of `app_token` and `signing_secret` says how commands arrive.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SlackApp {
    /// Where the bot token (`xoxb-…`) is, on each node.
    pub token: Secret,
    /// For Socket Mode: where the app-level token (`xapp-…`) is, on each node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub app_token: Option<Secret>,
    /// For the Events API at `/api/chat/slack`: where the signing secret is, on each node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signing_secret: Option<Secret>,
    /// Base URL of the Web API. Default `https://slack.com/api`.
    #[serde(default = "default_slack_url")]
    pub url: String,
}

/// A person who may give commands.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChatUser {
    /// The name in the audit log.
    pub name: String,
    /// What the person may do, as with a token or a login.
    pub role: Role,
    /// The only environments that the person may change. Default: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub environments: Option<Vec<String>>,
    /// The only jobs that the person may run. Default: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jobs: Option<Vec<Name>>,
}

/// A channel in which commands are accepted.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChatChannel {
    /// The only environments that may be changed from here. Default: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub environments: Option<Vec<String>>,
}

/// A job as a command.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct ChatJob {
    /// The parameters that are typed without their names, in this order.
    pub arguments: Vec<String>,
    /// The parameter that takes the rest of the line.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rest: Option<String>,
    /// Show the plan and wait for approval. Default `false`.
    pub confirm: bool,
}

fn default_environment_parameter() -> String {
    "env".to_owned()
}

fn default_confirm_within() -> Span {
    Span::secs(300)
}
