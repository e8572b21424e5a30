//! Slack's payloads, which are the same over Socket Mode and the Events API.

use super::arguments::without_code_style;
use super::command::LINE_BYTES_MAX;
use super::{Input, Request};
use regrow_model::{Digest, Time};
use serde::Deserialize;
use serde_json::Value;

/// Reads a mention, a direct message, a slash command or a click; `None` for everything else.
pub fn request(payload: &Value, now: Time) -> Option<Request> {
    match payload["type"].as_str() {
        Some("event_callback") => message(&payload["event"], &payload["authorizations"][0], now),
        Some("block_actions") => click(payload, now),
        None => slash_command(payload, now),
        Some(_) => None,
    }
}

/// Whether a channel id is that of direct messages.
pub(super) fn is_direct(channel: &str) -> bool {
    channel.starts_with('D')
}

fn message(event: &Value, app: &Value, now: Time) -> Option<Request> {
    // Neither a bot's message nor the edit of an old command may start anything.
    if ["bot_id", "subtype", "edited"].iter().any(|key| !event[key].is_null()) {
        return None;
    }
    let text = event["text"].as_str()?.trim_start();
    let is_app = |user: &str| app["is_bot"] != true || app["user_id"].as_str() == user.split('|').next();
    let mention = text.strip_prefix("<@").and_then(|rest| rest.split_once('>'));
    let after_mention = mention.filter(|(user, _)| is_app(user)).map(|(_, rest)| rest);
    let text = match event["type"].as_str()? {
        // A mention within a sentence talks about the app, not to it.
        "app_mention" => after_mention?,
        "message" if event["channel_type"] == "im" => after_mention.unwrap_or(text),
        _ => return None,
    };
    let (channel, ts) = (string(&event["channel"])?, string(&event["ts"])?);
    let seconds: u64 = ts.split('.').next()?.parse().ok()?;
    Some(Request {
        // Not the event's id: one message can cause two events.
        id: Digest::of_json(&(&channel, &ts)),
        at: now.min(Time(seconds.saturating_mul(1_000))),
        user: string(&event["user"])?,
        channel,
        thread: string(&event["thread_ts"]).or(Some(ts)),
        input: Input::Text(as_typed(text.trim_start_matches([':', ',']))),
    })
}

fn slash_command(payload: &Value, now: Time) -> Option<Request> {
    Some(Request {
        id: Digest::of_json(&payload["trigger_id"].as_str()?),
        at: now,
        user: string(&payload["user_id"])?,
        channel: string(&payload["channel_id"])?,
        thread: None,
        input: Input::Text(as_typed(payload["text"].as_str()?)),
    })
}

fn click(payload: &Value, now: Time) -> Option<Request> {
    let (action, message) = (&payload["actions"][0], string(&payload["message"]["ts"])?);
    Some(Request {
        id: Digest::of_json(&payload["trigger_id"].as_str()?),
        at: now,
        user: string(&payload["user"]["id"])?,
        channel: string(&payload["channel"]["id"])?,
        thread: string(&payload["message"]["thread_ts"]).or_else(|| Some(message.clone())),
        input: Input::Click {
            choice: Deserialize::deserialize(&action["action_id"]).ok()?,
            proposal: Deserialize::deserialize(&action["value"]).ok()?,
            message,
        },
    })
}

/// Undoes what Slack and keyboards do to a line: links, entities, typographic quotes and spaces, and code style.
pub(super) fn as_typed(text: &str) -> String {
    let (mut plain, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once('<') {
        plain.push_str(before);
        let (shown, after) = link(after).unwrap_or(("<", after));
        plain.push_str(shown);
        rest = after;
    }
    let plain = (plain + rest).replace("&lt;", "<").replace("&gt;", ">").replace("&amp;", "&");
    let plain = plain.replace(['“', '”', '„'], "\"").replace(['‘', '’'], "'").replace(['\u{a0}', '\u{202f}'], " ");
    let line = without_code_style(plain.trim());
    // A truncated line is still too long, so it is refused and never run in part.
    line[..line.floor_char_boundary(2 * LINE_BYTES_MAX)].to_owned()
}

/// The label of a link, and the text after it. `text` begins after the `<`.
fn link(text: &str) -> Option<(&str, &str)> {
    let (inside, after) = text.split_once('>')?;
    let (url, label) = inside.split_once('|').unwrap_or((inside, inside));
    let is_url = url.contains("://") || url.starts_with("mailto:") || url.starts_with("tel:");
    (is_url && !url.contains(' ')).then_some((label, after))
}

fn string(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned)
}
