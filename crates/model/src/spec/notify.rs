//! `notify:` — where incidents are reported.

use super::{Secret, TextOrSecret};
use crate::duration::Span;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

/// A place that gets one message for each incident. Exactly one of `slack`, `slack_webhook`, `mattermost`, `teams`,
/// `email`, `pagerduty`, `ntfy`, `webhook` and `heartbeat` says which.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NotifyTarget {
    /// A channel in Slack.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    slack: Option<SlackChannel>,
    /// A channel in Mattermost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    mattermost: Option<MattermostChannel>,
    /// A workflow in Microsoft Teams.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    teams: Option<TeamsWorkflow>,
    /// Recipients of e-mail.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    email: Option<Email>,
    /// A URL that gets signed JSON.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    webhook: Option<Webhook>,
    /// An incoming webhook of Slack.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    slack_webhook: Option<SlackWebhook>,
    /// A service in PagerDuty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pagerduty: Option<PagerDuty>,
    /// A topic of ntfy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ntfy: Option<NtfyTopic>,
    /// A monitor outside the cluster. It gets no incidents, but regular requests, and raises the alarm when they stop.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    heartbeat: Option<Heartbeat>,
    /// Reports an incident again while it lasts, at this interval of at least 1 min. Default: never.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remind_every: Option<Span>,
    /// What is reported. Default: everything but `deployed`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on: Option<Vec<Topic>>,
    /// How long an object must stay healthy before its incident is resolved. A failure within this time belongs to the same
    /// incident. Default 5 min.
    #[serde(default = "default_resolve_after")]
    pub resolve_after: Span,
    /// PEM file of the authority that signed the server's certificate. Default: those of the system.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
}

/// What a notification is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Topic {
    // An incident with several topics is named after the last one in this list.
    /// An incident is resolved.
    Healed,
    /// A commit or a release was deployed. It is reported only if `on` names it.
    Deployed,
    /// What a deploy from git runs was changed by hand.
    Drift,
    /// An instance, a check, a template, a pull, a backup, a commit, a fetch or Docker has failed.
    Failed,
    /// A change cannot go on.
    Held,
    /// A group or a template has returned to its last good version.
    RolledBack,
    /// A run of a job has failed, and has no retry left.
    JobFailed,
    /// The disk of a node is almost full, or the store refuses writes.
    DiskFull,
    /// A node has failed.
    NodeLost,
}

/// A channel in Slack.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SlackChannel {
    /// Where the bot token (`xoxb-…`) is, on each node.
    pub token: Secret,
    /// `#name`, or the channel's id.
    pub channel: String,
    /// Base URL of the Web API. Default `https://slack.com/api`.
    #[serde(default = "default_slack_url")]
    pub url: String,
}

/// A channel in Mattermost.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MattermostChannel {
    /// The server's URL, without `/api/v4`.
    pub url: String,
    /// Where the token of a bot account is, on each node.
    pub token: Secret,
    /// The channel's id.
    pub channel: String,
}

/// A workflow in Microsoft Teams that posts the cards it receives.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TeamsWorkflow {
    /// Where its URL is, on each node. The URL contains the credentials.
    pub url: Secret,
}

/// Recipients of e-mail, and the SMTP server that takes it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Email {
    /// The server's name or address.
    pub host: String,
    /// Its port. Default: 587 for `starttls`, 465 for `implicit`, 25 for `none`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65_535))]
    pub port: Option<u16>,
    /// How the connection is encrypted. Default `starttls`.
    #[serde(default)]
    pub tls: SmtpTls,
    /// The account at the server. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login: Option<SmtpLogin>,
    /// The sender: `regrow@example.com` or `Regrow <regrow@example.com>`.
    pub from: String,
    /// The recipients.
    pub to: Vec<String>,
}

/// How a connection to an SMTP server is encrypted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum SmtpTls {
    /// After STARTTLS. A server that does not offer it gets nothing.
    #[default]
    Starttls,
    /// From the first byte.
    Implicit,
    /// Not at all. A `login` then requires a server on loopback.
    None,
}

/// An account at an SMTP server.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SmtpLogin {
    /// Its name.
    pub user: String,
    /// Where its password is, on each node.
    pub password: Secret,
}

/// A receiver of Standard Webhooks.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Webhook {
    /// Its URL.
    pub url: String,
    /// Where the key of the signature is, on each node: `whsec_` and base64, or any other text.
    pub secret: Secret,
}

/// An incoming webhook of Slack.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SlackWebhook {
    /// Where its URL is, on each node. The URL contains the credentials.
    pub url: Secret,
}

/// A service in PagerDuty, with an integration of the Events API v2.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PagerDuty {
    /// Where the integration key is, on each node.
    pub routing_key: Secret,
    /// The severity of its alerts. Default `critical`.
    #[serde(default)]
    pub severity: Severity,
    /// The URL for events. Default `https://events.pagerduty.com/v2/enqueue`.
    #[serde(default = "default_pagerduty_url")]
    pub url: String,
}

/// The severity of an alert in PagerDuty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// The highest.
    #[default]
    Critical,
    /// Of high urgency too.
    Error,
    /// Of low urgency, if the service goes by severity.
    Warning,
    /// The lowest.
    Info,
}

/// A topic of ntfy.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NtfyTopic {
    /// The server, without the topic: `https://ntfy.sh`.
    pub url: String,
    /// Its name. Without a `token` it may be a secret, because everybody who knows it can read the topic.
    pub topic: TextOrSecret,
    /// Where an access token is, on each node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<Secret>,
}

/// A monitor that expects regular requests.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Heartbeat {
    /// Where its URL is, on each node. The URL contains the credentials.
    pub url: Secret,
    /// The time between two requests. Default 1 min.
    #[serde(default = "default_heartbeat_interval")]
    pub every: Span,
}

/// Where the messages of a [`NotifyTarget`] go.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Destination<'a> {
    /// To Slack.
    Slack(&'a SlackChannel),
    /// To Mattermost.
    Mattermost(&'a MattermostChannel),
    /// To Teams.
    Teams(&'a TeamsWorkflow),
    /// To an SMTP server.
    Email(&'a Email),
    /// To a URL.
    Webhook(&'a Webhook),
    /// To Slack, without a bot.
    SlackWebhook(&'a SlackWebhook),
    /// To PagerDuty.
    PagerDuty(&'a PagerDuty),
    /// To ntfy.
    Ntfy(&'a NtfyTopic),
    /// To a monitor.
    Heartbeat(&'a Heartbeat),
}

impl NotifyTarget {
    /// Where its messages go; `None` only for a target that the rules would refuse.
    pub fn destination(&self) -> Option<Destination<'_>> {
        self.destinations().next()
    }

    /// Whether it reports a topic.
    pub fn wants(&self, topic: Topic) -> bool {
        // An alert in PagerDuty goes on paging until it is resolved.
        let is_required = self.pagerduty.is_some() && topic == Topic::Healed;
        let is_chosen = self.on.as_ref().map_or(topic != Topic::Deployed, |topics| topics.contains(&topic));
        self.heartbeat.is_none() && (is_required || is_chosen)
    }

    /// The destinations that the file names. The rules accept a target that names one.
    pub fn destinations(&self) -> impl Iterator<Item = Destination<'_>> {
        let NotifyTarget {
            slack,
            mattermost,
            teams,
            email,
            webhook,
            slack_webhook,
            pagerduty,
            ntfy,
            heartbeat,
            remind_every: _,
            on: _,
            resolve_after: _,
            ca: _,
        } = self;
        let all = [
            slack.as_ref().map(Destination::Slack),
            mattermost.as_ref().map(Destination::Mattermost),
            teams.as_ref().map(Destination::Teams),
            email.as_ref().map(Destination::Email),
            webhook.as_ref().map(Destination::Webhook),
            slack_webhook.as_ref().map(Destination::SlackWebhook),
            pagerduty.as_ref().map(Destination::PagerDuty),
            ntfy.as_ref().map(Destination::Ntfy),
            heartbeat.as_ref().map(Destination::Heartbeat),
        ];
        all.into_iter().flatten()
    }
}

impl<'a> Destination<'a> {
    /// The key that names it.
    pub fn key(self) -> &'static str {
        match self {
            Destination::Slack(_) => "slack",
            Destination::Mattermost(_) => "mattermost",
            Destination::Teams(_) => "teams",
            Destination::Email(_) => "email",
            Destination::Webhook(_) => "webhook",
            Destination::SlackWebhook(_) => "slack_webhook",
            Destination::PagerDuty(_) => "pagerduty",
            Destination::Ntfy(_) => "ntfy",
            Destination::Heartbeat(_) => "heartbeat",
        }
    }

    /// Identifies who gets the messages. It contains no secret.
    pub fn address(self) -> String {
        match self {
            Destination::Slack(SlackChannel { url, channel, .. })
            | Destination::Mattermost(MattermostChannel { url, channel, .. }) => format!("{url} {channel}"),
            Destination::Teams(TeamsWorkflow { url }) => url.file.iter().chain(&url.env).cloned().collect(),
            Destination::Email(email) => format!("{} {}", email.host, email.to.join(",")),
            Destination::Webhook(webhook) => webhook.url.clone(),
            Destination::SlackWebhook(SlackWebhook { url }) | Destination::Heartbeat(Heartbeat { url, .. }) => {
                json!(url).to_string()
            }
            Destination::PagerDuty(PagerDuty { url, routing_key, .. }) => json!([url, routing_key]).to_string(),
            Destination::Ntfy(NtfyTopic { url, topic, .. }) => json!([url, topic]).to_string(),
        }
    }

    /// Where its credentials are.
    pub fn secret(self) -> Option<&'a Secret> {
        match self {
            Destination::Slack(slack) => Some(&slack.token),
            Destination::Mattermost(mattermost) => Some(&mattermost.token),
            Destination::Teams(teams) => Some(&teams.url),
            Destination::Email(email) => email.login.as_ref().map(|login| &login.password),
            Destination::Webhook(webhook) => Some(&webhook.secret),
            Destination::SlackWebhook(SlackWebhook { url }) | Destination::Heartbeat(Heartbeat { url, .. }) => {
                Some(url)
            }
            Destination::PagerDuty(service) => Some(&service.routing_key),
            Destination::Ntfy(ntfy) => ntfy.topic.secret().or(ntfy.token.as_ref()),
        }
    }

    /// Whether a message there can be edited, and has a thread.
    pub fn can_edit(self) -> bool {
        match self {
            Destination::Slack(_) | Destination::Mattermost(_) => true,
            Destination::Teams(_)
            | Destination::Email(_)
            | Destination::Webhook(_)
            | Destination::SlackWebhook(_)
            | Destination::PagerDuty(_)
            | Destination::Ntfy(_)
            | Destination::Heartbeat(_) => false,
        }
    }
}

impl Email {
    /// Whether the password would cross a network unencrypted.
    pub fn exposes_password(&self) -> bool {
        let is_local = self.host == "localhost" || self.host.parse().is_ok_and(|ip: std::net::IpAddr| ip.is_loopback());
        self.login.is_some() && self.tls == SmtpTls::None && !is_local
    }
}

pub(super) fn default_slack_url() -> String {
    "https://slack.com/api".to_owned()
}

fn default_pagerduty_url() -> String {
    "https://events.pagerduty.com/v2/enqueue".to_owned()
}

fn default_heartbeat_interval() -> Span {
    Span::secs(60)
}

fn default_resolve_after() -> Span {
    Span::secs(300)
}
