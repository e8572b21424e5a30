//! Rules of notification targets.

use super::super::diagnostic::Wrongs;
use super::super::tree::At;
use super::access::secret;
use super::field;
use regrow_model::spec::quoted::quoted;
use regrow_model::spec::{Destination, Email, NotifyTarget, Topic, is_loopback_url};

pub(super) fn check(target: &NotifyTarget, at: &At<'_>, wrong: &mut Wrongs) {
    field::span(&at.get("resolve_after"), target.resolve_after, wrong);
    if target.on.as_deref() == Some(&[Topic::Healed]) {
        wrong.value(&at.get("on"), "`healed` reports the end of the other topics", "write `[failed, healed]`");
    }
    if target.destinations().count() != 1 {
        let help = "write one of `slack`, `mattermost`, `teams`, `email`, `webhook`";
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
        }
    }
}
