//! Which lines are wanted.
//!
//! A query is applied in three stages, each dearer than the one before: the index rules out chunks, a [`Prefilter`] finds
//! candidates in the bytes of a chunk, and only those are parsed as JSON or logfmt.

mod parse;
mod prefilter;

pub use parse::QueryError;

use super::counts::Counts;
use super::index::Index;
use super::{fields, json};
use crate::decide::line::{Line, has_colours};
use prefilter::Prefilter;
use regex::Regex;
use std::cell::LazyCell;
use std::cmp::Ordering;

/// So many terms share one pass over a line's JSON.
const TERMS_PER_PASS: usize = 4;

/// Terms that must all hold, such as `status>=500 path~"^/api" !timeout`. The empty query matches every line.
#[derive(Clone, Debug, Default)]
pub struct Query {
    terms: Vec<Term>,
    /// The most selective first.
    prefilters: Vec<Prefilter>,
}

#[derive(Clone, Debug)]
struct Term {
    subject: Subject,
    test: Test,
    is_negated: bool,
}

#[derive(Clone, Debug, PartialEq)]
enum Subject {
    Text,
    Stream,
    Run,
    Host,
    Field(String),
}

#[derive(Clone, Debug)]
enum Test {
    Contains(String),
    Equals(String),
    Matches(Regex),
    Compares(Comparison),
}

#[derive(Clone, Copy, Debug)]
struct Comparison {
    accepts: fn(Ordering) -> bool,
    bound: f64,
}

impl Query {
    /// Reads a query. `grep`: a regular expression that the whole line must match too.
    pub fn parse(text: &str, grep: Option<&str>) -> Result<Query, QueryError> {
        let mut terms = parse::terms(text)?;
        if let Some(pattern) = grep {
            terms.push(Term { subject: Subject::Text, test: parse::regex(pattern)?, is_negated: false });
        }
        let mut prefilters: Vec<_> = terms.iter().filter_map(Prefilter::of).collect();
        prefilters.sort_by_key(Prefilter::rank);
        Ok(Query { terms, prefilters })
    }

    /// Whether a line is wanted.
    pub fn matches(&self, line: &Line<'_>) -> bool {
        let line = &Line { text: &regrow_text::without_colours(line.text), ..*line };
        self.terms.chunks(TERMS_PER_PASS).all(|terms| {
            let paths = || std::array::from_fn::<_, TERMS_PER_PASS, _>(|index| terms.get(index)?.path());
            let values = LazyCell::new(|| fields::at(line.text, paths()));
            terms.iter().enumerate().all(|(index, term)| term.holds(line, || values[index]))
        })
    }

    /// Whether a chunk can have a match.
    pub(crate) fn may_match(&self, index: &Index) -> bool {
        self.prefilters.iter().all(|prefilter| prefilter.may_match(index))
    }

    /// The number of matches in a chunk. `None`: only a scan can tell, as for terms about different fields.
    pub(crate) fn count(&self, counts: &Counts) -> Option<u64> {
        let Some(first) = self.terms.first() else { return Some(counts.lines) };
        match &first.subject {
            Subject::Field(key) if self.terms.iter().all(|term| term.subject == first.subject) => {
                counts.sum(key, |value| self.terms.iter().all(|term| term.holds_for(value)))
            }
            Subject::Field(_) | Subject::Text | Subject::Stream | Subject::Run | Subject::Host => None,
        }
    }

    /// The stored lines that pass the prefilters, with their numbers. `number`: that of the first of `lines`.
    pub(crate) fn candidates<'a>(&self, mut lines: &'a [u8], mut number: u64) -> impl Iterator<Item = (u64, Line<'a>)> {
        // Escapes and colours can stand in the middle of what a prefilter looks for.
        let is_disguised = || json::needless_escapes(lines).next().is_some() || has_colours(lines);
        let prefilters = if self.prefilters.is_empty() || is_disguised() { &[] } else { &self.prefilters[..] };
        let found = std::iter::from_fn(move || {
            let at = prefilters.first().map_or(Some(0), |prefilter| prefilter.find(lines))?;
            let start = memchr::memrchr(b'\n', &lines[..at]).map_or(0, |end| end + 1);
            let end = at + memchr::memchr(b'\n', &lines[at..])?;
            let found = (number + memchr::memchr_iter(b'\n', &lines[..start]).count() as u64, &lines[start..end]);
            (number, lines) = (found.0 + 1, &lines[end + 1..]);
            Some(found)
        });
        found
            .filter(move |(_, line)| prefilters.iter().skip(1).all(|prefilter| prefilter.find(line).is_some()))
            .filter_map(|(number, line)| Some((number, Line::parse(line)?)))
    }
}

impl Term {
    fn path(&self) -> Option<&str> {
        match &self.subject {
            Subject::Field(path) => Some(path),
            Subject::Text | Subject::Stream | Subject::Run | Subject::Host => None,
        }
    }

    /// `field`: gives the value at the term's path, as written.
    fn holds<'a>(&self, line: &Line<'a>, field: impl FnOnce() -> Option<&'a str>) -> bool {
        let value = match &self.subject {
            Subject::Text => Some(line.text.into()),
            Subject::Stream => Some(line.stream.as_str().into()),
            Subject::Run => Some(line.run.into()),
            Subject::Host => Some(line.host.into()),
            Subject::Field(_) => field().map(fields::text_of),
        };
        self.holds_for(value.as_deref())
    }

    fn holds_for(&self, value: Option<&str>) -> bool {
        let passes = value.is_some_and(|value| match &self.test {
            Test::Contains(text) => value.contains(text),
            Test::Equals(text) => value == text,
            Test::Matches(regex) => regex.is_match(value),
            Test::Compares(comparison) => json::number(value).is_some_and(|number| comparison.passes(number)),
        });
        passes != self.is_negated
    }
}

impl Comparison {
    fn passes(self, number: f64) -> bool {
        number.partial_cmp(&self.bound).is_some_and(self.accepts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_term_judges_its_own_field() {
        let line = Line { text: r#"{"a":1,"b":2,"c":3,"d":4,"e":5,"f":"six"}"#, ..Line::default() };
        let terms = ["e=5", "six", "b>1", "!c=4", "a=1", "f~^s", "_stream=stdout", "d<=4", "!g=1"];
        let matches = |terms: &[&str]| Query::parse(&terms.join(" "), None).unwrap().matches(&line);
        assert!(matches(&terms));
        for position in 0..terms.len() {
            let mut terms = terms;
            terms[position] = "d=5";
            assert!(!matches(&terms), "{terms:?}");
        }
    }

    #[test]
    fn escaped_letters_and_digits_are_found() {
        let texts = [r#"{"level":"\u0065rror","st\u0061tus":503,"ms":"\u00312"}"#, r#"{"level":"\\u0065rror"} \u00"#];
        let lines = texts.map(|text| format!("1\tstdout\t\t\t{text}\n")).concat().into_bytes();
        for text in ["level=error", "status=503", "status>=500 level~err", "ms>11"] {
            let query = Query::parse(text, None).unwrap();
            assert!(query.may_match(&Index::of(&lines)), "{text}");
            assert_eq!(query.candidates(&lines, 0).filter(|(_, line)| query.matches(line)).count(), 1, "{text}");
        }
    }
}
