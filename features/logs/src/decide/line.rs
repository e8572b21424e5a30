//! Lines as they are stored: `TIME STREAM RUN HOST TEXT`, with tabs between.
//!
//! The text is not escaped, so a search finds in a chunk the very bytes that the program wrote.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::io::Write;

/// Where a line was written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "LogStream")]
pub enum Stream {
    /// Standard output.
    #[default]
    Stdout,
    /// Standard error.
    Stderr,
    /// Regrow's own notes: starts, exits, missing lines.
    Regrow,
}

/// One line of output.
#[derive(Clone, Copy, Debug, Default)]
pub struct Line<'a> {
    /// When it was written.
    pub time: u64,
    /// Where.
    pub stream: Stream,
    /// The run of a job; otherwise empty.
    pub run: &'a str,
    /// The host of a job that works on other hosts; otherwise empty.
    pub host: &'a str,
    /// Without its line end.
    pub text: &'a str,
}

/// Lines to be appended together.
#[derive(Debug, Default)]
pub struct Lines {
    pub(crate) bytes: Vec<u8>,
    pub(crate) span: Span,
}

/// The numbers and times of consecutive lines.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Span {
    pub first: u64,
    pub count: u64,
    pub oldest: u64,
    pub newest: u64,
}

impl Stream {
    /// Its name in queries and in JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            Stream::Stdout => "stdout",
            Stream::Stderr => "stderr",
            Stream::Regrow => "regrow",
        }
    }
}

impl<'a> Line<'a> {
    pub(crate) fn parse(stored: &'a [u8]) -> Option<Line<'a>> {
        let mut text = std::str::from_utf8(stored).ok()?;
        // The columns are so short that a plain loop is faster than `split`.
        let mut column = || {
            let (column, rest) = text.split_at(text.bytes().position(|byte| byte == b'\t')?);
            text = &rest[1..];
            Some(column)
        };
        let (time, name, run, host) = (column()?.parse().ok()?, column()?, column()?, column()?);
        let stream = [Stream::Stdout, Stream::Stderr, Stream::Regrow].into_iter().find(|it| it.as_str() == name)?;
        Some(Line { time, stream, run, host, text })
    }
}

impl Lines {
    /// Adds a line. A text with line ends in it becomes several.
    pub fn push(&mut self, Line { time, stream, run, host, text }: Line<'_>) {
        let host = host.replace(['\t', '\n'], " ");
        for text in text.split('\n') {
            // Writing to memory cannot fail.
            let _ = writeln!(self.bytes, "{time}\t{}\t{run}\t{host}\t{text}", stream.as_str());
            self.span.extend(Span { first: 0, count: 1, oldest: time, newest: time });
        }
    }
}

impl Span {
    /// No lines; the next one has this number.
    pub(crate) fn at(first: u64) -> Span {
        Span { first, ..Span::default() }
    }

    /// The number of the line after it.
    pub(crate) fn end(self) -> u64 {
        self.first + self.count
    }

    pub(crate) fn extend(&mut self, next: Span) {
        if next.count > 0 {
            self.oldest = if self.count == 0 { next.oldest } else { self.oldest.min(next.oldest) };
            self.newest = self.newest.max(next.newest);
            self.count += next.count;
        }
    }
}

/// Whether stored lines may have codes for a terminal.
pub(crate) fn has_colours(lines: &[u8]) -> bool {
    memchr::memchr(0x1b, lines).is_some()
}

/// A time as `2026-01-02T03:04:05.678Z`.
pub fn rfc3339(time: u64) -> String {
    format!("{:.3}", jiff::Timestamp::from_millisecond(time.cast_signed()).unwrap_or_default())
}
