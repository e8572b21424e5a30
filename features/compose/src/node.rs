//! The values of a Compose file. Each records whether it was read, and the notes about it.

use crate::note::{self, Note, Severity};
use crate::variables::{EXPANDED_BYTES_MAX, TOO_LARGE, interpolate};
use crate::{Error, Variables};
use serde_json::Value;
use std::cell::{Cell, RefCell};
use std::time::Duration;

/// An interpolated text, a list, a map, or null.
#[derive(Default)]
pub(crate) struct Node {
    /// Such as `services.web.ports[0]`.
    pub(crate) path: String,
    /// Its key in a map; empty in a list.
    pub(crate) key: String,
    pub(crate) is_null: bool,
    text: Option<String>,
    /// The text before interpolation, if that has changed it.
    written: Option<String>,
    items: Vec<Node>,
    entries: Vec<Node>,
    state: Cell<State>,
    notes: RefCell<Vec<(Severity, String)>>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum State {
    #[default]
    Unread,
    /// The key is known, but its value was not understood.
    Found,
    /// The values inside it have their own states.
    Read,
    /// The values inside it do not matter.
    Skipped,
}

impl Node {
    pub(crate) fn new(value: &Value, path: String, key: &str, variables: &Variables) -> Result<Node, Error> {
        Node::counted(value, path, key, variables, &mut 0)
    }

    /// `bytes`: of the texts and paths of all nodes so far.
    fn counted(
        value: &Value,
        path: String,
        key: &str,
        variables: &Variables,
        bytes: &mut usize,
    ) -> Result<Node, Error> {
        let mut node = Node { path, key: key.to_owned(), is_null: value.is_null(), ..Node::default() };
        if let Some(text) = value.as_str() {
            let mut unset = Vec::new();
            node.text = Some(interpolate(text, &[variables], &mut unset).map_err(|why| node.invalid(&why))?);
            node.written = (node.text.as_deref() != Some(text)).then(|| text.to_owned());
            for name in unset {
                // A name without braces may be the end of a password with a dollar sign.
                let which = if text.contains(&format!("${{{name}}}")) { &format!("`{name}`") } else { "after `$`" };
                let advice =
                    format!("The variable {which} is not set. Set it, or write `${{NAME:-}}`, or `$$` for `$`.");
                node.note(Severity::Doubtful, &advice);
            }
        }
        *bytes += node.path.len() + node.text.as_ref().map_or(0, String::len);
        if *bytes > EXPANDED_BYTES_MAX {
            return Err(node.invalid(TOO_LARGE));
        }
        for (index, item) in value.as_array().into_iter().flatten().enumerate() {
            node.items.push(Node::counted(item, format!("{}[{index}]", node.path), "", variables, bytes)?);
        }
        for (key, value) in value.as_object().into_iter().flatten() {
            let dot = if node.path.is_empty() { "" } else { "." };
            let path = format!("{}{dot}{}", node.path, key.escape_debug());
            node.entries.push(Node::counted(value, path, key, variables, bytes)?);
        }
        Ok(node)
    }

    /// Whether it, or a value inside it, has used a variable other than these.
    pub(crate) fn needs_more_than(&self, variables: &Variables) -> bool {
        let differs = |written: &String| interpolate(written, &[variables], &mut Vec::new()).ok() != self.text;
        self.written.as_ref().is_some_and(differs)
            || self.items.iter().chain(&self.entries).any(|inner| inner.needs_more_than(variables))
    }

    /// The value at a path of keys, such as `deploy.replicas`.
    pub(crate) fn get(&self, path: &str) -> Option<&Node> {
        path.split('.').try_fold(self, Node::entry)
    }

    /// The value of one key, which may contain dots.
    pub(crate) fn entry(&self, key: &str) -> Option<&Node> {
        self.entries().iter().find(|node| node.key == key).inspect(|node| node.mark(State::Found))
    }

    pub(crate) fn entries(&self) -> &[Node] {
        self.mark(if self.entries.is_empty() { State::Found } else { State::Read });
        &self.entries
    }

    /// The items of a list. A text counts as a list of one.
    pub(crate) fn items(&self) -> &[Node] {
        self.mark(if self.items.is_empty() { State::Found } else { State::Read });
        if self.text.is_some() { std::slice::from_ref(self) } else { &self.items }
    }

    pub(crate) fn list(&self, path: &str) -> &[Node] {
        self.get(path).map_or(&[], Node::items)
    }

    /// The texts of a list or the keys of a map: Compose accepts both in many places.
    pub(crate) fn names(&self, path: &str) -> Vec<(&str, &Node)> {
        let listed = self.list(path).iter().filter_map(|item| Some((item.as_text()?, item)));
        let entries = self.get(path).into_iter().flat_map(Node::entries).inspect(|entry| entry.mark(State::Found));
        listed.chain(entries.map(|entry| (entry.key.as_str(), entry))).collect()
    }

    pub(crate) fn as_text(&self) -> Option<&str> {
        self.text.as_deref().inspect(|_| self.mark(State::Read))
    }

    /// Converts a text. It counts as read only if that succeeds.
    pub(crate) fn parse<T>(&self, path: &str, parse: impl Fn(&str) -> Option<T>) -> Option<T> {
        let node = self.get(path)?;
        parse(node.text.as_deref()?).inspect(|_| node.mark(State::Read))
    }

    /// A text that is not empty.
    pub(crate) fn text(&self, path: &str) -> Option<&str> {
        self.get(path)?.as_text().filter(|text| !text.is_empty())
    }

    pub(crate) fn number(&self, path: &str) -> Option<u32> {
        self.parse(path, |text| text.parse().ok())
    }

    pub(crate) fn duration(&self, path: &str) -> Option<Duration> {
        self.parse(path, |text| humantime::parse_duration(text).ok())
    }

    pub(crate) fn flag(&self, path: &str) -> Option<bool> {
        self.parse(path, |text| match text.to_ascii_lowercase().as_str() {
            "true" | "yes" | "y" | "on" => Some(true),
            "false" | "no" | "n" | "off" => Some(false),
            _ => None,
        })
    }

    /// Accepts a key if it has the value that Regrow uses anyway.
    pub(crate) fn accept(&self, path: &str, value: &str) {
        self.parse(path, |text| (text == value).then_some(()));
    }

    pub(crate) fn is_unread(&self) -> bool {
        self.state.get() == State::Unread
    }

    /// Leaves out a value that has no effect.
    pub(crate) fn skip(&self) {
        self.mark(State::Skipped);
    }

    /// Notes that the whole value is not carried over.
    pub(crate) fn lose(&self, advice: &str) {
        self.skip();
        self.note(Severity::Lost, advice);
    }

    pub(crate) fn differs(&self, advice: &str) {
        self.note(Severity::Differs, advice);
    }

    pub(crate) fn note(&self, severity: Severity, advice: &str) {
        self.notes.borrow_mut().push((severity, advice.to_owned()));
    }

    pub(crate) fn invalid(&self, why: &str) -> Error {
        Error::invalid(&self.path, why)
    }

    /// Adds all notes in the order of the file, and one for each value that was not read.
    pub(crate) fn collect(&self, notes: &mut Vec<Note>) {
        let state = self.state.get();
        if state == State::Unread && self.key.starts_with("x-") {
            return;
        }
        for (severity, advice) in self.notes.take() {
            note::add(notes, severity, &self.path, &advice);
        }
        match state {
            State::Skipped => {}
            State::Read => self.items.iter().chain(&self.entries).for_each(|node| node.collect(notes)),
            State::Found if self.text.is_none() && self.items.is_empty() && self.entries.is_empty() => {}
            State::Found => note::add(notes, Severity::Lost, &self.path, note::UNSUPPORTED_VALUE),
            State::Unread => note::add(notes, Severity::Lost, &self.path, note::advice(&self.key)),
        }
    }

    fn mark(&self, state: State) {
        self.state.set(self.state.get().max(state));
    }
}
