//! The syntax of a query.
//!
//! ```text
//! query    = term, separated by white space
//! term     = ["!"] [[field] operator] value
//! operator = "=" | "!=" | "~" | "!~" | "<" | "<=" | ">" | ">="
//! value    = text without white space | text in double quotes, with \" for a quote
//! ```

use super::{Comparison, Subject, Term, Test};
use regex::RegexBuilder;
use std::cmp::Ordering;

/// Limits the time that one line takes.
const TERMS_MAX: usize = 32;
/// Longest regular expression. Parsing one takes a hundred times its length, before any other limit applies.
const REGEX_TEXT_BYTES_MAX: usize = 64 << 10;
/// Largest compiled regular expression.
const REGEX_BYTES_MAX: usize = 1 << 20;

/// Why a query cannot be read; the caller's fault.
#[derive(Debug, thiserror::Error)]
pub enum QueryError {
    /// A quote has no end.
    #[error("the quote in `{0}` is not closed")]
    OpenQuote(String),
    /// A term lacks its field or its value.
    #[error("`{0}` is incomplete: write a term without spaces, as in status>=500, or put text in double quotes")]
    Incomplete(String),
    /// Signs that are no operator.
    #[error("`{0}` is not an operator: use =, !=, ~, !~, <, <=, > or >=, or put text in double quotes")]
    Operator(String),
    /// A word of other query languages, which would silently be searched for as text.
    #[error("`{0}` is not supported: all terms must hold, ! negates one, and level~\"warn|error\" gives a choice")]
    Keyword(String),
    /// `<` or `>` with text.
    #[error("`{0}` is not a number: only numbers can be compared with < and >")]
    Number(String),
    /// A regular expression is wrong or too large.
    #[error("`{0}` cannot be searched for: {1}")]
    Regex(String, regex::Error),
    /// A regular expression is too long to be read.
    #[error("a regular expression may have {REGEX_TEXT_BYTES_MAX} bytes")]
    RegexTooLong,
    /// `_stream` is compared with something that no line has.
    #[error("there is no stream `{0}`: there are stdout, stderr and regrow")]
    Stream(String),
    /// Too many terms.
    #[error("a query may have {TERMS_MAX} terms")]
    TooLong,
}

pub(super) fn terms(query: &str) -> Result<Vec<Term>, QueryError> {
    let (mut rest, mut terms) = (query.trim_start(), Vec::new());
    while !rest.is_empty() {
        if terms.len() == TERMS_MAX {
            return Err(QueryError::TooLong);
        }
        let (term, after) = term(rest)?;
        terms.push(term);
        rest = after.trim_start();
    }
    Ok(terms)
}

pub(super) fn regex(pattern: &str) -> Result<Test, QueryError> {
    if pattern.len() > REGEX_TEXT_BYTES_MAX {
        return Err(QueryError::RegexTooLong);
    }
    let regex = RegexBuilder::new(pattern).size_limit(REGEX_BYTES_MAX).build();
    regex.map(Test::Matches).map_err(|error| QueryError::Regex(pattern.to_owned(), error))
}

/// The first term, and the text after it.
fn term(text: &str) -> Result<(Term, &str), QueryError> {
    let word = split_while(text, |c| !c.is_whitespace()).0;
    if matches!(word, "AND" | "OR" | "NOT") {
        return Err(QueryError::Keyword(word.to_owned()));
    }
    let (is_negated, text) = text.strip_prefix('!').map_or((false, text), |text| (true, text));
    let (field, rest) = split_while(text, |c| c.is_alphanumeric() || "_-.@".contains(c));
    let (field, operator, rest) = match split_while(rest, |c| "!=~<>".contains(c)) {
        ("" | "!", _) => ("", "", text),
        (operator, rest) => (field, operator, rest),
    };
    if rest.chars().next().is_none_or(char::is_whitespace) || (field.is_empty() && !matches!(operator, "" | "~")) {
        return Err(QueryError::Incomplete(word.to_owned()));
    }
    let subject = match field {
        "" => Subject::Text,
        "_stream" => Subject::Stream,
        "_run" => Subject::Run,
        "_host" => Subject::Host,
        path => Subject::Field(path.to_owned()),
    };
    let (value, rest) = value(rest)?;
    if field == "_stream" && operator.ends_with('=') && !matches!(value.as_str(), "stdout" | "stderr" | "regrow") {
        return Err(QueryError::Stream(value));
    }
    Ok((Term { subject, test: test(operator, value)?, is_negated: is_negated != operator.starts_with('!') }, rest))
}

fn test(operator: &str, value: String) -> Result<Test, QueryError> {
    let accepts = match operator {
        "" => return Ok(Test::Contains(value)),
        "=" | "!=" => return Ok(Test::Equals(value)),
        "~" | "!~" => return regex(&value),
        "<" => Ordering::is_lt,
        "<=" => Ordering::is_le,
        ">" => Ordering::is_gt,
        ">=" => Ordering::is_ge,
        other => return Err(QueryError::Operator(other.to_owned())),
    };
    let bound = crate::decide::json::number(&value).ok_or(QueryError::Number(value))?;
    Ok(Test::Compares(Comparison { accepts, bound }))
}

/// Backslashes stay, except before a quote, so that a regular expression needs no second level of escapes.
fn value(text: &str) -> Result<(String, &str), QueryError> {
    let Some(quoted) = text.strip_prefix('"') else {
        let (value, rest) = split_while(text, |c| !c.is_whitespace());
        return Ok((value.to_owned(), rest));
    };
    let mut characters = quoted.char_indices();
    while let Some((at, character)) = characters.next() {
        match character {
            '"' => return Ok((quoted[..at].replace("\\\"", "\""), characters.as_str())),
            '\\' => _ = characters.next(),
            _ => {}
        }
    }
    Err(QueryError::OpenQuote(text.to_owned()))
}

fn split_while(text: &str, belongs: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|c| !belongs(c)).unwrap_or(text.len()))
}
