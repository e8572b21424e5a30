//! Output in, JSON lines out.

use crate::secrets::Mask;
use std::collections::VecDeque;
use std::sync::Arc;

/// A longer line is cut into pieces, each a line of its own marked `"more":true`.
pub(crate) const LINE_BYTES_MAX: usize = 16 << 10;

/// Cuts a stream into lines.
#[derive(Debug, Default)]
pub(crate) struct Splitter {
    /// The start of a line that has no end yet, less than [`LINE_BYTES_MAX`] bytes.
    begun: Vec<u8>,
    mask: Option<Arc<Mask>>,
}

impl Splitter {
    /// One that gives lines without the secrets of `mask`.
    pub(crate) fn masking(mask: Option<Arc<Mask>>) -> Splitter {
        Splitter { begun: Vec::new(), mask }
    }

    /// Takes output; gives each line that is complete to `line`, with whether more of the same line follows.
    pub(crate) fn add(&mut self, bytes: &[u8], line: impl FnMut(&[u8], bool)) {
        let mut line = masked(self.mask.as_deref(), line);
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            let (mut rest, ends) = match part {
                [text @ .., b'\n'] => (text, true),
                text => (text, false),
            };
            while self.begun.len() + rest.len() > LINE_BYTES_MAX {
                let (piece, behind) = rest.split_at(LINE_BYTES_MAX - self.begun.len());
                self.begun.extend_from_slice(piece);
                // A character that is cut in two could not be put together again.
                let whole = self.begun.len() - begun_character(&self.begun);
                // Half of a secret would not be recognised.
                let safe = self.mask.as_ref().and_then(|mask| mask.look(&self.begun[..whole]).safe_end());
                let whole = safe.filter(|safe| *safe > LINE_BYTES_MAX / 4).unwrap_or(whole);
                line(&self.begun[..whole], true);
                self.begun.drain(..whole);
                rest = behind;
            }
            match (ends, self.begun.is_empty()) {
                (true, true) => line(rest, false),
                (true, false) => {
                    self.begun.extend_from_slice(rest);
                    line(&self.begun, false);
                    self.begun.clear();
                }
                (false, _) => self.begun.extend_from_slice(rest),
            }
        }
    }

    /// The stream has ended: gives what is left as a line.
    pub(crate) fn end(&mut self, line: impl FnMut(&[u8], bool)) {
        let mut line = masked(self.mask.as_deref(), line);
        if !self.begun.is_empty() {
            line(&self.begun, false);
            self.begun.clear();
        }
    }
}

fn masked(mask: Option<&Mask>, mut line: impl FnMut(&[u8], bool)) -> impl FnMut(&[u8], bool) {
    move |text, more| match mask.filter(|mask| !mask.is_surely_clean(text)) {
        Some(mask) => line(mask.masked(String::from_utf8_lossy(text).into_owned()).as_bytes(), more),
        None => line(text, more),
    }
}

/// How many bytes at the end begin a character of UTF-8 that has not come whole.
fn begun_character(bytes: &[u8]) -> usize {
    for (behind, byte) in bytes.iter().rev().take(3).enumerate() {
        let length = match byte {
            0x80..0xc0 => continue,
            0xc0..0xe0 => 2,
            0xe0..0xf0 => 3,
            0xf0..0xf8 => 4,
            _ => 1,
        };
        return if length > behind + 1 { behind + 1 } else { 0 };
    }
    0
}

/// Appends `{"ts":…,"stream":…,"line":…}` and a line's end to `out`. Bytes that are no UTF-8 are replaced.
pub(crate) fn write(out: &mut Vec<u8>, ts: &str, stream: &str, line: &[u8], more: bool) {
    out.extend_from_slice(b"{\"ts\":\"");
    out.extend_from_slice(ts.as_bytes());
    out.extend_from_slice(b"\",\"stream\":\"");
    out.extend_from_slice(stream.as_bytes());
    out.extend_from_slice(b"\",\"line\":");
    let line = line.strip_suffix(b"\r").filter(|_| !more).unwrap_or(line);
    // `from_utf8` is several times faster than `from_utf8_lossy`.
    let text = str::from_utf8(line).map_or_else(|_| String::from_utf8_lossy(line), Into::into);
    // Writing a string to memory cannot fail.
    let _ = serde_json::to_writer(&mut *out, &text);
    if more {
        out.extend_from_slice(b",\"more\":true");
    }
    out.extend_from_slice(b"}\n");
}

/// The last lines of a stream within a bound.
#[derive(Debug, Default)]
pub(crate) struct Tail {
    lines: VecDeque<String>,
    bytes: usize,
}

impl Tail {
    /// Takes a line; the oldest go when there are more than `bytes_max` bytes.
    pub(crate) fn add(&mut self, line: &[u8], bytes_max: usize) {
        let line = regrow_text::truncated(&String::from_utf8_lossy(line), bytes_max.saturating_sub(1));
        self.bytes += line.len() + 1;
        self.lines.push_back(line);
        while self.bytes > bytes_max {
            let Some(oldest) = self.lines.pop_front() else { break };
            self.bytes -= oldest.len() + 1;
        }
    }

    /// The lines.
    pub(crate) fn text(&self) -> String {
        let lines: Vec<&str> = self.lines.iter().map(String::as_str).collect();
        lines.join("\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(pieces: &[&[u8]]) -> Vec<(String, bool)> {
        let mut splitter = Splitter::default();
        let mut out = Vec::new();
        let mut take = |line: &[u8], more| out.push((String::from_utf8_lossy(line).into_owned(), more));
        pieces.iter().for_each(|piece| splitter.add(piece, &mut take));
        splitter.end(&mut take);
        out
    }

    /// Shows that lines come out whole, however the reads cut them, and the last one without an end too.
    #[test]
    fn lines_come_out_whole() {
        let whole = |text: &str| (text.to_owned(), false);
        assert_eq!(lines(&[b"a\nb\n"]), [whole("a"), whole("b")]);
        assert_eq!(lines(&[b"a", b"b\n\nc"]), [whole("ab"), whole(""), whole("c")]);
        assert_eq!(lines(&[]), []);
    }

    /// Shows that a line of any length is cut at the limit and marked, and that nothing of it is lost.
    #[test]
    fn long_lines_are_cut() {
        let long = vec![b'x'; LINE_BYTES_MAX * 2 + 5];
        let cut = lines(&[&long, b"\n"]);
        let shape: Vec<(usize, bool)> = cut.iter().map(|(text, more)| (text.len(), *more)).collect();
        assert_eq!(shape, [(LINE_BYTES_MAX, true), (LINE_BYTES_MAX, true), (5, false)]);
        assert_eq!(lines(&[&long[..LINE_BYTES_MAX], b"\n"]).len(), 1, "a line of just the limit is whole");
    }

    /// Shows that the pieces of a long line together are the line, whatever its characters and however it was read.
    #[test]
    fn pieces_make_the_line() {
        for (first, character) in ["é", "日", "🦀"].iter().enumerate() {
            let long = "x".repeat(first + 1) + &character.repeat(LINE_BYTES_MAX);
            for size in [LINE_BYTES_MAX - 1, LINE_BYTES_MAX, 3 * LINE_BYTES_MAX + 2] {
                let reads: Vec<&[u8]> = long.as_bytes().chunks(size).chain([b"\n".as_slice()]).collect();
                let cut = lines(&reads);
                let text: String = cut.iter().map(|(text, _)| text.as_str()).collect();
                assert!(text == long, "{character} in reads of {size} bytes");
                assert!(cut.iter().rev().skip(1).all(|(_, more)| *more) && !cut[cut.len() - 1].1);
            }
        }
    }

    /// Shows that whatever a program prints becomes one line of JSON.
    #[test]
    fn any_bytes_become_json() {
        let mut out = Vec::new();
        write(&mut out, "2026-01-02T03:04:05.678Z", "stdout", b"\"q\" \x00\xff\r", false);
        assert_eq!(
            String::from_utf8(out).unwrap(),
            "{\"ts\":\"2026-01-02T03:04:05.678Z\",\"stream\":\"stdout\",\"line\":\"\\\"q\\\" \\u0000\u{fffd}\"}\n"
        );
    }

    /// Shows that the tail keeps the newest lines within its bound, and one too long line in part.
    #[test]
    fn tail_is_bounded() {
        let mut tail = Tail::default();
        ["one", "two", "three"].iter().for_each(|line| tail.add(line.as_bytes(), 10));
        assert_eq!(tail.text(), "two\nthree");
        tail.add(&[b'x'; 100], 10);
        assert_eq!(tail.text(), "xxxxxxxxx");
    }
}
