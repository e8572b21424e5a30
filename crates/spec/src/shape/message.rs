//! Error messages for a value that does not fit.

use super::super::diagnostic::Wrong;
use super::super::tree::{Position, Scalar, Value};
use super::{Here, Wanted};
use regrow_model::Name;
use regrow_model::duration::Span;
use regrow_model::spec::quoted::{clipped, quoted};
use serde_json::Value as Json;

/// The description of the expected type, for messages.
pub(super) fn wording(wanted: &Wanted<'_>) -> &'static str {
    match wanted {
        Wanted::Name => "a name",
        Wanted::Span => "a duration with its unit",
        Wanted::Ref => "an object as kind/name",
        Wanted::Ports => "a port or a range of ports",
        Wanted::Text | Wanted::Form(_) => "text",
        Wanted::Choice(_) => "a word",
        Wanted::Flag => "`true` or `false`",
        Wanted::Whole { .. } => "a whole number",
        Wanted::Real { .. } => "a number",
        Wanted::List(_) => "a list",
        Wanted::Named(_) | Wanted::Free(_) | Wanted::Object(_) => "a map",
        Wanted::Anything => "a value",
    }
}

/// How a value is written: its default where that says something, else an example of its type.
pub(super) fn example(wanted: &Wanted<'_>, schema: &Json) -> String {
    match &schema["default"] {
        Json::String(text) => return text.clone(),
        default @ (Json::Number(_) | Json::Bool(_)) => return default.to_string(),
        _ => {}
    }
    match wanted {
        Wanted::Name => "web",
        Wanted::Span => "10s",
        Wanted::Ref => "template/haproxy",
        Wanted::Ports => "8080",
        Wanted::Text | Wanted::Form(_) => "\"text\"",
        Wanted::Choice(choices) => choices.first().copied().unwrap_or("\"\""),
        Wanted::Flag => "true",
        Wanted::Whole { .. } => "3",
        Wanted::Real { .. } => "0.5",
        Wanted::List(_) => "[first, second]",
        Wanted::Named(_) | Wanted::Free(_) | Wanted::Object(_) => "{key: value}",
        Wanted::Anything => "1",
    }
    .to_owned()
}

pub(super) fn mismatch(wanted: &Wanted<'_>, schema: &Json, here: Here<'_>) -> Wrong {
    let Here { node, path, key } = here;
    if let (Wanted::Object(object), Value::Scalar(..)) = (wanted, &node.value)
        && ["file", "env", "secret"].iter().all(|source| !object["properties"][source].is_null())
        && last(path) != "password"
    {
        let message = format!("`{}` is a secret, which a spec only names", last(path));
        let help = "write `{secret: NAME}` after `regrow secret set NAME`, or `{file: PATH}` or `{env: NAME}`";
        return Wrong::new(key, message).path(path).help(help);
    }
    let message = match last(path) {
        "password" => format!("`password` must be {}", wording(wanted)),
        name => format!("`{name}` must be {}, found {}", wording(wanted), node.found()),
    };
    let help = match (wanted, &node.value) {
        (Wanted::Text, Value::Map(members)) if members.len() == 1 && members[0].node.is_nothing() => {
            format!("text that begins with `{{` must be quoted: \"{{{}}}\"", clipped(&members[0].key))
        }
        (Wanted::Flag, Value::Scalar(text, _)) => match text.to_ascii_lowercase().as_str() {
            "yes" | "y" | "on" | "true" => "write `true`, without quotes".to_owned(),
            "no" | "n" | "off" | "false" => "write `false`, without quotes".to_owned(),
            _ => "write `true` or `false`".to_owned(),
        },
        (Wanted::Whole { .. } | Wanted::Real { .. }, Value::Scalar(text, Scalar::Text))
            if matches!(Scalar::plain(text), Scalar::Whole(_) | Scalar::Real(_)) =>
        {
            "write it without quotes".to_owned()
        }
        (Wanted::List(_), Value::Scalar(text, scalar)) if *scalar != Scalar::Nothing => {
            let words: Vec<&str> = text.split_whitespace().collect();
            format!("write `[{}]`", clipped(&words.join(", ")))
        }
        (Wanted::List(_), Value::Map(_)) => "begin each entry with `- `".to_owned(),
        (Wanted::Named(_) | Wanted::Object(_), Value::List(_)) => {
            "leave out the `- `: each entry has a key of its own".to_owned()
        }
        (Wanted::Object(_), Value::Scalar(_, Scalar::Flag(true))) if !last(path).contains('[') => {
            format!("write `{}: {{}}`, with its options between the braces", last(path))
        }
        (Wanted::Object(_), Value::Scalar(..)) if last(path) == "password" => {
            "a spec holds no passwords: write `password: {file: PATH}` or `password: {env: NAME}`".to_owned()
        }
        _ if last(path).contains('[') => format!("for example `{}`", example(wanted, schema)),
        _ => format!("for example `{}: {}`", last(path), example(wanted, schema)),
    };
    let place = if node.place.start < node.place.end { node.place } else { key };
    Wrong::new(place, message).path(path).help(help)
}

/// A key that should be a name and is none.
pub(crate) fn no_name(key: &str, place: Position, path: &str) -> Wrong {
    let (message, help) = bad_name(key);
    Wrong { help, ..Wrong::new(place, message).path(path) }
}

pub(super) fn bad_name(text: &str) -> (String, Option<String>) {
    let message = format!("{} is not a name", quoted(text));
    let repaired: String = text.trim().to_lowercase().replace([' ', '.', '/'], "-");
    let help = match Name::new(&repaired) {
        Ok(name) => format!("`{name}` is one: names have 1 to 63 of a-z, 0-9, - and _, the first a letter or digit"),
        Err(_) => "names have 1 to 63 of a-z, 0-9, - and _, the first a letter or digit".to_owned(),
    };
    (message, Some(help))
}

pub(super) fn bad_span(text: &str) -> Option<(String, Option<String>)> {
    let read: Result<Span, serde_json::Error> = serde_json::from_value(Json::String(text.to_owned()));
    if read.is_ok() {
        return None;
    }
    let help = match Scalar::plain(text) {
        Scalar::Whole(_) => format!("write it with its unit: `{0}s` or `{0}ms`", clipped(text)),
        _ => "write it with its unit, as `500ms`, `10s` or `2m`".to_owned(),
    };
    Some((format!("{} is not a duration", quoted(text)), Some(help)))
}

/// The last part of a path: the word that the user wrote.
pub(super) fn last(path: &str) -> &str {
    path.rsplit('.').next().unwrap_or(path)
}
