//! Reads the records of an output file, and joins the pieces of long lines.

use crate::{Line, Lines, Stream};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// A longer line becomes several.
const LINE_BYTES_MAX: usize = 1 << 20;
/// A line without an end, such as a progress bar, is ended by lines that are so many milliseconds newer.
const OPEN_MS_MAX: u64 = 10_000;

/// The lines that have begun: at most one for each stream.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Pieces(Vec<Begun>);

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Begun {
    time: u64,
    stream: Stream,
    text: String,
}

#[derive(Deserialize)]
struct Record<'a> {
    ts: &'a str,
    stream: Stream,
    #[serde(borrow)]
    line: Cow<'a, str>,
    #[serde(default)]
    more: bool,
}

impl Pieces {
    /// Takes whole records. Damaged ones are kept as notes. `now`: the time of lines that have none.
    pub(super) fn add(&mut self, records: &[u8], now: u64, lines: &mut Lines) {
        let records = std::str::from_utf8(records).map_or_else(|_| String::from_utf8_lossy(records), Cow::Borrowed);
        let mut last = ("", now);
        for text in records.lines() {
            // A power cut leaves zeros or half a record, and the next record follows on the same line.
            let record = serde_json::from_str(text).ok().or_else(|| {
                let (damaged, rest) = text.split_at(text.rfind(r#"{"ts":""#).unwrap_or(0));
                let record = serde_json::from_str::<Record<'_>>(rest).ok();
                let damaged = if record.is_some() { damaged } else { text };
                self.note(last.1, &format!("damaged output: {}", damaged.trim_matches('\0')), lines);
                record
            });
            let Some(record) = record else { continue };
            if record.ts != last.0 {
                last = (record.ts, time(record.ts).unwrap_or(now));
            }
            self.add_record(last.1, record, lines);
        }
    }

    /// Adds a line of Regrow's own. No line goes on after a restart or a loss, so it ends those that have begun.
    pub(super) fn note(&mut self, time: u64, text: &str, lines: &mut Lines) {
        self.flush(u64::MAX, lines);
        lines.push(Line { time, stream: Stream::Regrow, text, ..Line::default() });
    }

    /// Ends the lines that began before a time.
    pub(super) fn flush(&mut self, before: u64, lines: &mut Lines) {
        for Begun { time, stream, text } in self.0.extract_if(.., |begun| begun.time < before) {
            lines.push(Line { time, stream, text: &text, ..Line::default() });
        }
    }

    fn add_record(&mut self, now: u64, Record { stream, line, more, .. }: Record<'_>, lines: &mut Lines) {
        if stream == Stream::Regrow {
            return self.note(now, &line, lines);
        }
        let begun = self.0.extract_if(.., |begun| begun.stream == stream).next();
        self.flush(now.saturating_sub(OPEN_MS_MAX), lines);
        let (time, text) = match begun {
            Some(begun) => (begun.time, Cow::Owned(begun.text + &line)),
            None => (now, line),
        };
        if more && text.len() < LINE_BYTES_MAX {
            self.0.push(Begun { time, stream, text: text.into_owned() });
        } else {
            lines.push(Line { time, stream, text: &text, ..Line::default() });
        }
    }
}

pub(super) fn time(text: &str) -> Option<u64> {
    text.parse::<jiff::Timestamp>().ok()?.as_millisecond().try_into().ok()
}
