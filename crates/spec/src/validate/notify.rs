//! Rules of notification targets.

use super::super::diagnostic::Wrongs;
use super::super::tree::At;
use super::access::secret;
use super::field;
use regrow_model::spec::quoted::quoted;
use regrow_model::spec::{Destination, Email, NotifyTarget, NtfyTopic, TextOrSecret, Topic, is_loopback_url};

const REMIND_SECONDS_MIN: u64 = 60;
/// Source: ntfy's documentation, "Publishing".
const NTFY_TOPIC_BYTES_MAX: usize = 64;

pub(super) fn check(target: &NotifyTarget, at: &At<'_>, wrong: &mut Wrongs) {
    field::span(&at.get("resolve_after"), target.resolve_after, wrong);
    if target.on.as_deref() == Some(&[Topic::Healed]) {
        wrong.value(&at.get("on"), "`healed` reports the end of the other topics", "write `[failed, healed]`");
    }
    if let Some(interval) = target.remind_every {
        field::span(&at.get("remind_every"), interval, wrong);
        if interval.0.as_secs() < REMIND_SECONDS_MIN {
            wrong.value(&at.get("remind_every"), "reminders are at least 1 min apart", "for example `4h`");
        }
    }
    if matches!(target.destination(), Some(Destination::Heartbeat(_)))
        && (target.on.is_some() || target.remind_every.is_some())
    {
        wrong.key(at, "a heartbeat reports no incidents", "remove `on` and `remind_every`");
    }
    if matches!(target.destination(), Some(Destination::PagerDuty(_))) && target.wants(Topic::Deployed) {
        wrong.value(&at.get("on"), "PagerDuty gets only incidents", "remove `deployed`");
    }
    if target.destinations().count() != 1 {
        let help = "write one of `slack`, `slack_webhook`, `mattermost`, `teams`, `email`, `pagerduty`, `ntfy`, \
                    `webhook`, `heartbeat`";
        wrong.key(at, "a target has exactly one destination", help);
    }
    for destination in target.destinations() {
        let at = at.get(destination.key());
        match destination {
            Destination::Slack(slack) => {
                api_url(&slack.url, &at.get("url"), wrong);
                secret(&slack.token, &at.get("token"), wrong);
                if slack.channel.strip_prefix('#').map_or(!is_slack_id(&slack.channel), str::is_empty) {
                    let help = "write `\"#ops\"`, with the quotes, or an id such as `C024BE91L`";
                    wrong.value(&at.get("channel"), format!("{} is not a channel", quoted(&slack.channel)), help);
                }
            }
            Destination::Mattermost(mattermost) => {
                api_url(&mattermost.url, &at.get("url"), wrong);
                secret(&mattermost.token, &at.get("token"), wrong);
                if mattermost.channel.len() != 26 || !mattermost.channel.bytes().all(|b| b.is_ascii_alphanumeric()) {
                    let help = "View Info in the channel's menu shows it: 26 letters and digits";
                    wrong.value(&at.get("channel"), "`channel` is not the id of a channel", help);
                }
            }
            Destination::Teams(teams) => secret(&teams.url, &at.get("url"), wrong),
            Destination::SlackWebhook(webhook) => secret(&webhook.url, &at.get("url"), wrong),
            Destination::PagerDuty(service) => {
                api_url(&service.url, &at.get("url"), wrong);
                secret(&service.routing_key, &at.get("routing_key"), wrong);
            }
            Destination::Ntfy(settings) => ntfy(settings, &at, wrong),
            Destination::Heartbeat(heartbeat) => {
                secret(&heartbeat.url, &at.get("url"), wrong);
                field::positive(&at.get("every"), heartbeat.every, wrong);
            }
            Destination::Email(settings) => email(settings, &at, wrong),
            Destination::Webhook(webhook) => {
                field::url(&at.get("url"), &webhook.url, "not a URL", "https://alerts.example.com/regrow", wrong);
                secret(&webhook.secret, &at.get("secret"), wrong);
            }
        }
    }
}

/// A URL that a token is sent to.
pub(super) fn api_url(url: &str, at: &At<'_>, wrong: &mut Wrongs) {
    field::url(at, url, "not a URL", "https://chat.example.com", wrong);
    if url.starts_with("http://") && !is_loopback_url(url) {
        wrong.value(at, "the token would be sent unencrypted", "use https://");
    }
}

pub(super) fn is_slack_id(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|b| b.is_ascii_uppercase() || b.is_ascii_digit())
}

fn ntfy(ntfy: &NtfyTopic, at: &At<'_>, wrong: &mut Wrongs) {
    match Destination::Ntfy(ntfy).secret() {
        Some(_) => api_url(&ntfy.url, &at.get("url"), wrong),
        None => field::url(&at.get("url"), &ntfy.url, "not a URL", "https://ntfy.sh", wrong),
    }
    // The server would take the path for the topic, and publish the request there as text.
    if ntfy.url.trim_end_matches('/').matches('/').count() > 2 {
        wrong.value(&at.get("url"), "`url` is only the server", "put the rest into `topic`");
    }
    ntfy.token.iter().for_each(|token| secret(token, &at.get("token"), wrong));
    let at = at.get("topic");
    match &ntfy.topic {
        TextOrSecret::Secret(_) if ntfy.token.is_some() => {
            wrong.key(&at, "with a `token`, the topic is no secret", "write its name");
        }
        TextOrSecret::Secret(topic) => secret(topic, &at, wrong),
        TextOrSecret::Text(topic) => {
            let is_plain = topic.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b));
            if !is_plain || !(1..=NTFY_TOPIC_BYTES_MAX).contains(&topic.len()) {
                wrong.value(
                    &at,
                    format!("{} is not a topic", quoted(topic)),
                    "use up to 64 letters, digits, `-` and `_`",
                );
            }
        }
    }
}

fn email(email: &Email, at: &At<'_>, wrong: &mut Wrongs) {
    if let Some(login) = &email.login {
        secret(&login.password, &at.get("login").get("password"), wrong);
    }
    if email.exposes_password() {
        wrong.value(&at.get("tls"), "the password would be sent unencrypted", "use `starttls` or `implicit`");
    }
    if email.to.is_empty() {
        wrong.value(&at.get("to"), "there are no recipients", "for example `[ops@example.com]`");
    }
    let recipients = email.to.iter().enumerate().map(|(index, address)| (address, at.get("to").index(index)));
    for (address, at) in recipients.chain([(&email.from, at.get("from"))]) {
        if !address.contains('@') || address.contains(char::is_control) {
            wrong.value(&at, format!("{} is not an e-mail address", quoted(address)), "for example `ops@example.com`");
        } else if address.split('"').step_by(2).flat_map(|unquoted| unquoted.matches('@')).count() > 1 {
            let help = "write each by itself: `[a@example.com, b@example.com]`";
            wrong.value(&at, format!("{} has several addresses", quoted(address)), help);
        }
    }
}
