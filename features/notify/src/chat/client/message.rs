//! Messages as Block Kit. Source: Slack, "Formatting text for app surfaces".

use crate::chat::decide::Choice;
use crate::client::code_block;
use regrow_model::Digest;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// A section has up to 3,000 characters, and the text of an edit up to 4,000.
const SECTION_BYTES_MAX: usize = 2_900;
const HEADING_BYTES_MAX: usize = 900;
/// Slack refuses a message whose blocks are much longer together.
const SECTIONS_MAX: usize = 4;

/// A message. Its texts never become mentions or labelled links.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Message {
    /// A sentence.
    pub heading: String,
    /// Preformatted text below it, or nothing.
    pub body: String,
    /// The plan that its buttons approve or cancel.
    pub approval: Option<Digest>,
}

impl Message {
    /// A message without buttons.
    pub(crate) fn new(heading: impl Into<String>, body: impl Into<String>) -> Message {
        Message { heading: heading.into(), body: body.into(), approval: None }
    }

    /// The arguments that `chat.postMessage` and `chat.update` share.
    pub(super) fn arguments(&self, channel: &str) -> Value {
        let mut arguments = self.content();
        arguments["channel"] = channel.into();
        arguments
    }

    /// All that an incoming webhook needs.
    pub(crate) fn content(&self) -> Value {
        let body = escaped(&self.body, SECTION_BYTES_MAX);
        let mut texts: Vec<String> = escaped(&self.heading, HEADING_BYTES_MAX).into_iter().take(1).collect();
        texts.extend(body.iter().take(SECTIONS_MAX).map(|part| code_block(part)));
        texts.extend((body.len() > SECTIONS_MAX).then(|| "The rest is too long for a message.".to_owned()));
        // Without `verbatim`, Slack makes a mention of `@channel`.
        let section = |text| json!({"type": "section", "text": {"type": "mrkdwn", "text": text, "verbatim": true}});
        let blocks: Vec<Value> = texts.iter().map(section).chain(self.approval.map(buttons)).collect();
        let preview = texts[..texts.len().min(2)].join("\n");
        json!({"text": preview, "blocks": blocks, "parse": "none"})
    }
}

fn buttons(plan: Digest) -> Value {
    let button = |choice: Choice, label, style| {
        let text = json!({"type": "plain_text", "text": label});
        json!({"type": "button", "action_id": choice, "value": plan, "text": text, "style": style})
    };
    let elements = [button(Choice::Approve, "Approve", "primary"), button(Choice::Cancel, "Cancel", "danger")];
    json!({"type": "actions", "elements": elements})
}

/// Escapes a text, and splits it into parts of at most `bytes_max`, between lines where it can.
fn escaped(text: &str, bytes_max: usize) -> Vec<String> {
    let text = regrow_text::without_colours(text).replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    let (mut rest, mut parts) = (text.trim_end(), Vec::new());
    while rest.len() > bytes_max {
        let head = &rest[..rest.floor_char_boundary(bytes_max)];
        let open_entity = || head.rfind('&').filter(|at| !head[*at..].contains(';'));
        let end = head.rfind('\n').map(|at| at + 1).or_else(open_entity).unwrap_or(head.len());
        parts.push(rest[..end].trim_end_matches('\n').to_owned());
        rest = &rest[end..];
    }
    parts.extend((!rest.is_empty()).then(|| rest.to_owned()));
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_split_between_lines_entities_and_characters() {
        for (text, parts) in [
            ("", &[][..]),
            ("one\ntwo three", &["one", "two three"]),
            ("\x1b[31mred\x1b[0m", &["red"]),
            ("<!here>", &["&lt;!here", "&gt;"]),
            ("aäääää", &["aääää", "ä"]),
        ] {
            assert_eq!(escaped(text, 10), parts, "{text}");
        }
    }
}
