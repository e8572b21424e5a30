//! The files of an app, and the ways in which the languages search them.

use crate::DetectError;
use regex::Regex;
use serde_json::Value;
use std::cell::RefCell;
use std::collections::BTreeSet;

/// Files that one search returns.
const FOUND_MAX: usize = 500;
/// Folders whose code does not show how the app starts.
const FOREIGN_FOLDERS: [&str; 10] =
    ["node_modules", "vendor", "venv", "site-packages", "test", "tests", "testdata", "fixtures", "examples", "docs"];

/// Returns the text of a file, or why it has none.
type ReadText<'a> = &'a dyn Fn(&str) -> std::io::Result<String>;

/// The files that are deployed.
pub struct Source<'a> {
    paths: &'a BTreeSet<String>,
    read: ReadText<'a>,
    /// The folder of the workspace's package that is deployed; empty for the top.
    pub(crate) member: &'a str,
    /// The first manifest that could not be read. The languages take it for empty, and the caller gets this error.
    unreadable: RefCell<Option<DetectError>>,
}

impl<'a> Source<'a> {
    /// `paths` are those of files, from the top of the app. `member`: the folder of a workspace's package, or empty.
    pub fn new(paths: &'a BTreeSet<String>, read: ReadText<'a>, member: &'a str) -> Source<'a> {
        Source { paths, read, member, unreadable: RefCell::default() }
    }

    pub(crate) fn has(&self, path: &str) -> bool {
        self.paths.contains(path)
    }

    pub(crate) fn first_of<'n>(&self, names: &[&'n str]) -> Option<&'n str> {
        names.iter().copied().find(|name| self.has(name))
    }

    pub(crate) fn paths(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        self.paths.iter().map(String::as_str)
    }

    /// The app's own files with a matching name, those nearest to the top first.
    pub(crate) fn find(&self, is_wanted: impl Fn(&str) -> bool) -> Vec<&'a str> {
        let is_foreign =
            |path: &str| path.split('/').any(|part| part.starts_with('.') || FOREIGN_FOLDERS.contains(&part));
        let mut found = Vec::from_iter(self.paths().filter(|path| is_wanted(file_name(path)) && !is_foreign(path)));
        found.sort_by_key(|path| path.matches('/').count());
        found.truncate(FOUND_MAX);
        found
    }

    /// Source code; empty if it is missing or no text.
    pub(crate) fn code(&self, path: &str) -> String {
        if self.has(path) { (self.read)(path).unwrap_or_default() } else { String::new() }
    }

    /// A manifest; empty if it is missing.
    pub(crate) fn text(&self, path: &str) -> String {
        if self.has(path) { self.or_empty(path, (self.read)(path)) } else { String::new() }
    }

    /// A manifest; null if it is missing.
    pub(crate) fn json(&self, path: &str) -> Value {
        if self.has(path) { self.or_empty(path, serde_json::from_str(&self.text(path))) } else { Value::Null }
    }

    /// A manifest; empty if it is missing. An error does not quote its line, which can have a registry's password.
    pub(crate) fn toml(&self, path: &str) -> Value {
        let text = self.text(path);
        let parsed = toml::from_str(&text).map_err(|error| {
            let before = text.bytes().take(error.span().unwrap_or_default().start);
            format!("line {}: {}", 1 + before.filter(|byte| *byte == b'\n').count(), error.message())
        });
        self.or_empty(path, parsed)
    }

    /// The result of a detection, unless it rests on a manifest that could not be read.
    pub(crate) fn checked<T>(&self, result: Result<T, DetectError>) -> Result<T, DetectError> {
        self.unreadable.take().map_or(result, Err)
    }

    fn or_empty<T: Default>(&self, path: &str, result: Result<T, impl ToString>) -> T {
        result.unwrap_or_else(|why| {
            let error = DetectError::Unreadable { file: path.to_owned(), why: why.to_string() };
            self.unreadable.borrow_mut().get_or_insert(error);
            T::default()
        })
    }
}

pub(crate) fn file_name(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}

/// Empty for a file at the top.
pub(crate) fn folder_of(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(folder, _)| folder)
}

pub(crate) fn path_in(folder: &str, name: &str) -> String {
    if folder.is_empty() { name.to_owned() } else { format!("{folder}/{name}") }
}

/// A pattern of this crate, in which `^` and `$` stand for the ends of a line.
pub(crate) fn regex(pattern: &str) -> Regex {
    Regex::new(&format!("(?m){pattern}")).expect("the pattern is valid")
}

/// The first group of the first match.
pub(crate) fn capture(pattern: &str, text: &str) -> Option<String> {
    Some(regex(pattern).captures(text)?.get(1)?.as_str().to_owned())
}

/// The texts of a list in a manifest.
pub(crate) fn texts(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str)
}

/// The keys of a map in a manifest.
pub(crate) fn keys(map: &Value) -> impl Iterator<Item = &str> {
    map.as_object().into_iter().flatten().map(|(key, _)| key.as_str())
}
