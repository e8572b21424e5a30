//! A run's log: which output is kept, and how it is stored in the queue.
//!
//! **Form.** A piece of a log is lines of JSON. Most are a [`Line`] each, as readers get them. Lines of one stream that came
//! together are one [`LineBatch`], so that a short line takes its text and two bytes, not fifty; [`read`] takes them apart.
//!
//! **Bound.** Of each try's text the job's `output_mib` is kept: three quarters from the beginning, written as they
//! come, and the end, which is buffered until the output is complete. The limit counts the text, not the JSON around
//! it. Events are written as they come.

use crate::limits::{CHUNK_BYTES_MAX, LINE_BATCH_BYTES_MAX, LINE_BATCH_TIME_MAX, LINE_BYTES_MAX, READ_BYTES_MAX};
use crate::queue::Chunk;
use bytes::Bytes;
use regrow_model::Time;
use regrow_model::run::{Line, Stream};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// Lines of text from one place that came together.
#[derive(Debug, Serialize, Deserialize)]
struct LineBatch {
    /// With `\n` between them. First, so that such a line is known by its beginning.
    lines: String,
    at: Time,
    stream: Stream,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    host: Option<String>,
}

/// How a [`LineBatch`] begins, and no [`Line`].
const LINE_BATCH: &[u8] = b"{\"lines\":";

fn json(value: &impl Serialize) -> Vec<u8> {
    let mut json = serde_json::to_vec(value).expect("model types always serialise");
    json.push(b'\n');
    json
}

/// Writes lines one behind the other.
#[derive(Debug, Default)]
struct Writer {
    bytes: Vec<u8>,
    open: Option<LineBatch>,
}

impl Writer {
    fn add(&mut self, line: Line) {
        let Line { at, stream, host, line: Some(text), event: None } = line else {
            return self.add_alone(&line);
        };
        if text.contains('\n') {
            return self.add_alone(&Line { at, stream, host, line: Some(text), event: None });
        }
        let fits = |open: &LineBatch| {
            open.stream == stream
                && open.host == host
                && at.since(open.at) <= LINE_BATCH_TIME_MAX
                && open.lines.len() + text.len() < LINE_BATCH_BYTES_MAX
        };
        match self.open.as_mut().filter(|open| fits(open)) {
            Some(open) => {
                open.lines.push('\n');
                open.lines.push_str(&text);
            }
            None => {
                self.close();
                self.open = Some(LineBatch { lines: text, at, stream, host });
            }
        }
    }

    fn add_alone(&mut self, line: &Line) {
        self.close();
        self.bytes.extend(json(line));
    }

    fn close(&mut self) {
        if let Some(batch) = self.open.take() {
            self.bytes.extend(json(&batch));
        }
    }

    fn len(&self) -> usize {
        self.bytes.len() + self.open.as_ref().map_or(0, |open| open.lines.len())
    }

    /// Takes the written bytes and leaves the writer empty.
    fn take(&mut self) -> Bytes {
        self.close();
        std::mem::take(&mut self.bytes).into()
    }
}

/// Lines as readers get them.
fn read(lines: Bytes) -> Bytes {
    let all = || lines.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
    if !all().any(|line| line.starts_with(LINE_BATCH)) {
        return lines;
    }
    let mut out = Vec::with_capacity(2 * lines.len());
    for line in all() {
        let together = if line.starts_with(LINE_BATCH) { serde_json::from_slice::<LineBatch>(line).ok() } else { None };
        match together {
            Some(LineBatch { lines, at, stream, host }) => {
                for text in lines.split('\n') {
                    let line = Line { host: host.clone(), ..Line::text(at, stream, text) };
                    out.extend(json(&line));
                }
            }
            None => {
                out.extend_from_slice(line);
                out.push(b'\n');
            }
        }
    }
    out.into()
}

/// Pieces of a log with their cursors, as readers get them: as many as [`READ_BYTES_MAX`] lets, and one in any case.
pub(crate) fn chunks(pieces: impl Iterator<Item = (String, Bytes)>) -> Vec<Chunk> {
    let mut bytes = 0;
    let mut chunks = Vec::new();
    for (cursor, lines) in pieces {
        let lines = read(lines);
        bytes += lines.len();
        chunks.push(Chunk { cursor, lines });
        if bytes >= READ_BYTES_MAX {
            break;
        }
    }
    chunks
}

/// The retained output of one try.
#[derive(Debug)]
pub(crate) struct Log {
    /// Most text, bytes.
    bound: usize,
    /// Of that what was written.
    text: usize,
    /// Of events.
    events: usize,
    /// The output to write now.
    now: Writer,
    /// The end, as far as it is known, once there is more than is written as it comes.
    end: Option<End>,
}

#[derive(Debug, Default)]
struct End {
    writer: Writer,
    /// Of what is in the writer.
    size: Size,
    pieces: VecDeque<(Bytes, Size)>,
    /// Of all pieces.
    whole: Size,
    left_out: usize,
}

#[derive(Clone, Copy, Debug, Default)]
struct Size {
    text: usize,
    lines: usize,
}

impl Log {
    /// `bound`: most text that is kept, bytes.
    pub(crate) fn new(bound: usize) -> Log {
        Log { bound, text: 0, events: 0, now: Writer::default(), end: None }
    }

    /// Takes a line; one that is too long is cut.
    pub(crate) fn add(&mut self, mut line: Line) {
        if let Some(text) = line.line.as_mut().filter(|text| text.len() > LINE_BYTES_MAX) {
            text.truncate(text.floor_char_boundary(LINE_BYTES_MAX));
            text.push_str(" […]");
        }
        if line.stream == Stream::Event {
            // Events are few, bounded each, and what tells how far a run came.
            let bytes = json(&line).len();
            if self.events + self.text + bytes < 2 * self.bound {
                self.events += bytes;
                self.now.add(line);
            }
            return;
        }
        let size = size(line.line.as_deref().unwrap_or_default());
        if self.end.is_none() && self.text + size <= self.bound - self.bound / 4 {
            self.text += size;
            return self.now.add(line);
        }
        let end = self.end.get_or_insert_with(|| {
            let notice = "[much output: the rest is shown when the run has ended]";
            self.now.add(Line::text(line.at, Stream::Regrow, notice));
            End::default()
        });
        end.size.text += size;
        end.size.lines += 1;
        end.writer.add(line);
        if end.writer.len() >= CHUNK_BYTES_MAX / 4 {
            end.keep(self.bound / 4);
        }
    }

    /// Bytes that wait to be written.
    pub(crate) fn waiting(&self) -> usize {
        self.now.len()
    }

    /// Takes the output to write now.
    pub(crate) fn take(&mut self) -> Bytes {
        self.now.take()
    }

    /// The remaining output to write when no more comes.
    pub(crate) fn end(mut self, now: Time) -> Vec<Bytes> {
        let Some(mut end) = self.end.take() else { return vec![self.now.take()] };
        end.keep(self.bound / 4);
        if end.left_out > 0 {
            let text = format!(
                "[the output has more than {} MiB: {} lines are left out here]",
                self.bound >> 20,
                end.left_out
            );
            self.now.add(Line::text(now, Stream::Regrow, text));
        }
        let pieces = end.pieces.into_iter().map(|(piece, _)| piece);
        std::iter::once(self.now.take()).chain(pieces).collect()
    }
}

impl End {
    /// Puts what was written behind the rest, of which no more than `most` is kept.
    fn keep(&mut self, most: usize) {
        let size = std::mem::take(&mut self.size);
        self.pieces.push_back((self.writer.take(), size));
        self.whole.text += size.text;
        while self.whole.text > most && self.pieces.len() > 1 {
            let Some((_, first)) = self.pieces.pop_front() else { break };
            self.whole.text -= first.text;
            self.left_out += first.lines;
        }
    }
}

/// The size that a line counts for: its text and its line end, and at least half of its size in JSON, so that a text of
/// only control characters is bounded as well.
fn size(text: &str) -> usize {
    let escaped: usize = text
        .bytes()
        .map(|byte| match byte {
            b'"' | b'\\' => 2,
            0..0x20 => 6,
            _ => 1,
        })
        .sum();
    (text.len() + 1).max(escaped / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(at: u64, text: &str) -> Line {
        Line::text(Time(at), Stream::Stdout, text)
    }

    /// Everything that a log writes, as readers get it.
    fn told(mut log: Log, lines: impl Iterator<Item = Line>) -> (Vec<Line>, usize) {
        let (mut pieces, mut stored) = (Vec::new(), 0);
        for line in lines {
            log.add(line);
            if log.waiting() >= CHUNK_BYTES_MAX {
                pieces.push(log.take());
            }
        }
        pieces.extend(log.end(Time(9)));
        let mut out = Vec::new();
        for piece in pieces {
            assert!(piece.len() < 4 * CHUNK_BYTES_MAX, "{}", piece.len());
            stored += piece.len();
            let lines = read(piece);
            out.extend(
                lines
                    .split(|byte| *byte == b'\n')
                    .filter(|line| !line.is_empty())
                    .map(|line| serde_json::from_slice::<Line>(line).expect("a line")),
            );
        }
        (out, stored)
    }

    /// Shows that lines come back as they were, whatever is in them and whoever wrote them, and old pieces too.
    #[test]
    fn lines_come_back() {
        let host = |host: &str, line: Line| Line { host: Some(host.into()), ..line };
        let lines = vec![
            text(1, "one"),
            text(1, ""),
            text(1, "{\"lines\":\"x\"}"),
            host("a", text(1, "two")),
            host("b", text(1, "three \u{1b}[0m")),
            Line::text(Time(1), Stream::Stderr, "four\r"),
            Line::text(Time(1), Stream::Regrow, "five\nsix"),
            text(9_000, "seven"),
        ];
        assert_eq!(told(Log::new(1 << 20), lines.clone().into_iter()).0, lines);
        let old: Bytes = lines.iter().flat_map(json).collect::<Vec<u8>>().into();
        assert_eq!(read(old.clone()), old);
    }

    /// Shows that the text counts, not its JSON: 20,000 short lines are kept whole, and take little more than their text.
    #[test]
    fn short_lines() {
        let (lines, stored) = told(Log::new(1 << 20), (0..20_000).map(|n| text(n / 1_000, &n.to_string())));
        assert_eq!(lines.len(), 20_000);
        assert!(stored < 140_000, "{stored}");
    }

    /// Shows that of more than the bound the beginning and the end are kept, with a notice of what is not between them; and
    /// that no text takes more than twice its bound.
    #[test]
    fn long_output() {
        for filling in ["x".repeat(100), "\u{1b}\u{1}\u{2}\u{3}".repeat(25)] {
            let (lines, stored) = told(Log::new(1 << 20), (0..12_000).map(|n| text(n, &format!("{n} {filling}"))));
            let shown = |line: &Line| line.line.clone().unwrap_or_default();
            assert_eq!(
                (shown(&lines[0]), shown(&lines[lines.len() - 1])),
                (format!("0 {filling}"), format!("11999 {filling}"))
            );
            let kept: usize = lines.iter().map(|line| shown(line).len() + 1).sum();
            assert!((900 << 10..(1 << 20) + 200).contains(&kept) || filling.starts_with('\u{1b}'), "{kept}");
            assert!(stored < 5 << 19, "{stored}");
            let notice = lines.iter().map(shown).find(|line| line.contains("are left out here")).expect("a notice");
            let left_out: usize =
                notice.split(' ').find_map(|word| word.parse().ok().filter(|n| *n > 1)).expect("how many");
            assert_eq!(left_out + lines.len() - 2, 12_000);
        }
    }
}
