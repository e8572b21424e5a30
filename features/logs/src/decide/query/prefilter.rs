//! Conditions on raw bytes that every match of a term meets. Other lines may meet them too.

use super::{Comparison, Subject, Term, Test};
use crate::decide::index::Index;
use crate::decide::json;
use memchr::memmem::Finder;
use regex::Regex;

#[derive(Clone, Debug)]
pub(super) struct Prefilter {
    literal: Finder<'static>,
    kind: Kind,
}

/// The kind of a literal.
#[derive(Clone, Debug)]
enum Kind {
    /// Text anywhere in the line.
    Text,
    /// A key, followed by a value that begins with `prefix`, and has `words` as whole words.
    KeyOfValue { prefix: Vec<u8>, words: String },
    /// A key, followed by a number.
    KeyOfNumber { key: String, comparison: Comparison },
    /// A key, followed by a value that may match.
    KeyOfMatch(Regex),
    /// A key.
    Key,
}

impl Prefilter {
    pub(super) fn of(term: &Term) -> Option<Prefilter> {
        let (literal, kind) = match (&term.subject, &term.test) {
            _ if term.is_negated => return None,
            (Subject::Field(path), test) => {
                let key = path.rsplit('.').next().filter(|key| key.bytes().all(json::is_verbatim))?;
                (key.to_owned(), Kind::of_field(key, test))
            }
            (_, Test::Contains(text) | Test::Equals(text)) => (text.clone(), Kind::Text),
            (_, Test::Matches(_) | Test::Compares(_)) => return None,
        };
        Some(Prefilter { literal: Finder::new(&literal).into_owned(), kind })
    }

    /// Lower for a filter that fewer lines are likely to pass.
    pub(super) fn rank(&self) -> u8 {
        match &self.kind {
            Kind::Text => 0,
            Kind::KeyOfValue { prefix, .. } if !prefix.is_empty() => 1,
            Kind::KeyOfNumber { .. } => 2,
            Kind::KeyOfValue { .. } | Kind::KeyOfMatch(_) | Kind::Key => 3,
        }
    }

    pub(super) fn may_match(&self, index: &Index) -> bool {
        match &self.kind {
            Kind::Text | Kind::KeyOfMatch(_) | Kind::Key => true,
            Kind::KeyOfValue { words, .. } => index.may_have_words(words),
            Kind::KeyOfNumber { key, comparison } => index.may_have_number(key, |number| comparison.passes(number)),
        }
    }

    /// The first offset at which the condition is met.
    pub(super) fn find(&self, bytes: &[u8]) -> Option<usize> {
        self.literal.find_iter(bytes).find(|at| {
            let rest = &bytes[at + self.literal.needle().len()..];
            let value = || json::value_after_key(rest);
            match &self.kind {
                Kind::Text => true,
                Kind::Key => value().is_some(),
                Kind::KeyOfMatch(regex) => {
                    value().is_some() && json::string_after_key(rest).is_none_or(|text| regex.is_match(text))
                }
                Kind::KeyOfValue { prefix, .. } => value().is_some_and(|value| value.starts_with(prefix)),
                Kind::KeyOfNumber { comparison, .. } => {
                    value().and_then(json::leading_number).is_some_and(|number| comparison.passes(number))
                }
            }
        })
    }
}

impl Kind {
    fn of_field(key: &str, test: &Test) -> Kind {
        match test {
            Test::Equals(value) => Kind::KeyOfValue {
                prefix: value.bytes().take_while(|byte| json::is_verbatim(*byte)).collect(),
                // An escape such as `\n` or `\u00e9` runs into the word after it; `\/` does not.
                words: value
                    .bytes()
                    .take_while(|byte| json::is_verbatim(*byte) || b" ./:".contains(byte))
                    .map(char::from)
                    .collect(),
            },
            Test::Compares(comparison) => Kind::KeyOfNumber { key: key.to_owned(), comparison: *comparison },
            Test::Matches(regex) => Kind::KeyOfMatch(regex.clone()),
            Test::Contains(_) => Kind::Key,
        }
    }
}
