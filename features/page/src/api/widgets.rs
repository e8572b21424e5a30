//! Small parts that several views have.

use maud::{Html, html};
use regrow_model::{Ref, Time};
use std::fmt::Display;

/// How something is. Each has a sign, so that the page can be read without colour.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Tone {
    Bad,
    Warning,
    Changing,
    Idle,
    Good,
}

impl Tone {
    /// By the word for the state of an instance, template, node or run.
    pub(super) fn of(state: &str) -> Tone {
        match state {
            "healthy" | "loaded" | "ready" | "alive" | "succeeded" | "current" => Tone::Good,
            "failing" | "backing off" | "exited" | "lost" | "unreachable" | "refused" | "failed" | "timed-out"
            | "expired" => Tone::Bad,
            "starting" | "changing" | "written" | "running" | "deploying" => Tone::Changing,
            _ => Tone::Idle,
        }
    }

    pub(super) fn class(self) -> &'static str {
        self.looks().0
    }

    pub(super) fn sign(self) -> &'static str {
        self.looks().1
    }

    fn looks(self) -> (&'static str, &'static str) {
        match self {
            Tone::Bad => ("bad", "✕"),
            Tone::Warning => ("warning", "!"),
            Tone::Changing => ("changing", "↻"),
            Tone::Idle => ("idle", "–"),
            Tone::Good => ("good", "✓"),
        }
    }
}

pub(super) fn badge(tone: Tone, text: &str) -> Html {
    html! { span class={ "badge " (tone.class()) } { (tone.sign()) " " (text) } }
}

pub(super) fn state(word: &str) -> Html {
    badge(Tone::of(word), word)
}

/// Whether nothing was rendered.
pub(super) fn is_blank(html: &Html) -> bool {
    html.clone().into_string().is_empty()
}

/// A link to the page of an object, with its name.
pub(super) fn link(kind: &str, name: impl Display) -> Html {
    html! { a href={ "/ui/" (kind) "/" (name) } { (name) } }
}

/// The same with its kind.
pub(super) fn object(object: &Ref) -> Html {
    html! { a href={ "/ui/" (object) } { (object) } }
}

pub(super) fn url<'a>(path: &str, query: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    format!("{path}?{}", form_urlencoded::Serializer::new(String::new()).extend_pairs(query).finish())
}

/// A time, which the browser shows in its own zone.
pub(super) fn clock(at: Time) -> Html {
    html! { time data-at=(at.0) { (at.utc()) } }
}

/// The same without seconds.
pub(super) fn minute(at: Time) -> Html {
    html! { time.minute data-at=(at.0) { (at.utc()) } }
}

/// The time since then. The browser counts it, so that the HTML stays the same.
pub(super) fn age(at: Time) -> Html {
    html! { time.age data-at=(at.0) { (at.utc()) } }
}

pub(super) fn card(title: &str, remark: Html, body: Html) -> Html {
    html! { section.card { h2 { (title) span { (remark) } } (body) } }
}

/// A card with a table; nothing if it has no rows.
pub(super) fn table(title: &str, heads: &[&str], rows: Html) -> Html {
    if is_blank(&rows) {
        return rows;
    }
    card(title, html! {}, rows_under(heads, rows))
}

/// A table that scrolls sideways on a narrow screen. An empty head is for a column of buttons.
pub(super) fn rows_under(heads: &[&str], rows: Html) -> Html {
    html! { div.scroll tabindex="0" { table {
        thead { tr { @for head in heads { @if head.is_empty() { td {} } @else { th { (head) } } } } }
        tbody { (rows) }
    } } }
}

/// A line in a card that says why it is empty.
pub(super) fn note(text: &str) -> Html {
    html! { div.padded.soft { (sentence(text)) } }
}

/// A card that says why there is nothing.
pub(super) fn empty(text: &str) -> Html {
    html! { section.card.padded.soft { (sentence(text)) } }
}

/// A message, with what it has in backticks as code.
pub(super) fn sentence(text: &str) -> Html {
    let is_paired = text.matches('`').count().is_multiple_of(2);
    html! {
        @for (number, part) in text.split(|c| is_paired && c == '`').enumerate() {
            @if number % 2 == 1 { code { (part) } } @else { (part) }
        }
    }
}

/// The value of a job's parameter, as people type it.
pub(super) fn parameter(value: &serde_json::Value) -> String {
    match value {
        serde_json::Value::String(text) => text.clone(),
        serde_json::Value::Array(items) => items.iter().map(parameter).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}
