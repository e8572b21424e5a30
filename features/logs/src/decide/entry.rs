//! Entries: a line, or all lines of a stack trace.
//!
//! Only the forms that run-times print are joined. Indentation alone is not enough, because tables and banners have it too.

use super::json;
use super::line::{Line, Stream};
use regrow_text::without_colours;

/// Most lines and bytes of a trace. A longer one becomes several entries, so that every server takes it.
pub(crate) const LINES_MAX: u64 = 1_000;
const BYTES_MAX: usize = 64 << 10;
/// Longest pause within a trace, in milliseconds.
const PAUSE_MS_MAX: u64 = 1_000;
/// Time in which a line gets into the archive, in milliseconds.
const ARCHIVING_MS: u64 = 1_000;

/// Consecutive lines of one log.
#[derive(Debug)]
pub(crate) struct Entry {
    /// Of its first line.
    pub(crate) number: u64,
    pub(crate) lines: u64,
    pub(crate) time: u64,
    pub(crate) stream: Stream,
    pub(crate) run: String,
    pub(crate) host: String,
    /// Without colours.
    pub(crate) text: String,
    last_time: u64,
    state: State,
}

/// The kind of an entry's last line, which decides what can follow.
#[derive(Clone, Copy, Debug, PartialEq)]
enum State {
    Complete,
    /// It may be the message of an exception.
    Text,
    /// It names an exception, whose message may have more lines.
    Message,
    /// Of Java, Node, .NET, Ruby, PHP or Rust.
    Frames,
    PythonFrames,
    /// Python prints the exception last, and may chain another traceback to it.
    PythonException,
    PythonChain,
    GoPanic,
    /// Its message is in the next line.
    RustPanic,
}

impl Entry {
    pub(crate) fn new(number: u64, Line { time, stream, run, host, text }: Line<'_>) -> Entry {
        let text = without_colours(text).into_owned();
        let state = if stream == Stream::Regrow { State::Complete } else { State::first(&text) };
        Entry { number, lines: 1, time, stream, run: run.into(), host: host.into(), text, last_time: time, state }
    }

    /// Adds a line if it belongs to the entry.
    pub(crate) fn extend(&mut self, number: u64, line: Line<'_>) -> bool {
        let is_next = number == self.end() && line.time.abs_diff(self.last_time) <= PAUSE_MS_MAX;
        // Byte by byte: `memcmp` is slow for an empty string, whose address is not mapped.
        let is_same_writer = line.stream == self.stream
            && line.run.bytes().eq(self.run.bytes())
            && line.host.bytes().eq(self.host.bytes());
        let fits = self.lines < LINES_MAX && self.text.len() + line.text.len() < BYTES_MAX;
        if self.is_complete() || !(is_next && is_same_writer && fits) {
            return false;
        }
        let text = without_colours(line.text);
        let Some(state) = self.state.next(&text) else { return false };
        self.text.extend(["\n", &text]);
        (self.lines, self.last_time, self.state) = (self.lines + 1, line.time, state);
        true
    }

    /// The number of the line after it.
    pub(crate) fn end(&self) -> u64 {
        self.number + self.lines
    }

    /// Whether no line can belong with it.
    pub(crate) fn is_complete(&self) -> bool {
        self.state == State::Complete
    }

    /// Whether more of it may be on its way to the archive.
    pub(crate) fn may_grow(&self, now: u64) -> bool {
        !self.is_complete() && now.abs_diff(self.last_time) < PAUSE_MS_MAX + ARCHIVING_MS
    }
}

impl State {
    const TRACEBACK: &str = "Traceback (most recent call last):";

    fn first(line: &str) -> State {
        if json::begins_object(line) {
            State::Complete
        } else if line.trim_start().starts_with("+ Exception Group ") {
            State::Frames
        } else if line.trim_end().ends_with(State::TRACEBACK) {
            State::PythonFrames
        } else if starts_with_any(line, &["panic: ", "fatal error: "])
            || is_goroutine(line)
            || line.contains("http: panic serving ")
        {
            State::GoPanic
        } else if line.starts_with("thread '") && line.contains(" panicked at ") && line.ends_with(':') {
            State::RustPanic
        } else if ["Exception: ", "Error: ", "Error)"].iter().any(|it| line.contains(it)) {
            State::Message
        } else {
            State::Text
        }
    }

    /// `None`: the line begins another entry.
    fn next(self, line: &str) -> Option<State> {
        const CHAINS: [&str; 2] =
            ["During handling of the above exception", "The above exception was the direct cause"];
        let (is_indented, is_blank) = (line.starts_with([' ', '\t']), line.trim().is_empty());
        match self {
            _ if json::begins_object(line) && !is_indented => None,
            State::Complete => None,
            State::Text => is_frame(line).then_some(State::Frames),
            State::Message if is_frame(line) => Some(State::Frames),
            State::Message => {
                (is_indented || starts_with_any(line, &["Require stack:", "- /", "Did you mean?"])).then_some(self)
            }
            State::Frames => (is_indented || is_frame(line) || line == "}").then_some(self),
            State::PythonFrames => Some(if is_indented { self } else { State::PythonException }),
            State::PythonException | State::PythonChain if is_blank => Some(self),
            State::PythonException => starts_with_any(line, &CHAINS).then_some(State::PythonChain),
            State::PythonChain => line.starts_with(State::TRACEBACK).then_some(State::PythonFrames),
            State::GoPanic => {
                let is_call = line.ends_with(')') && line.split_once('(').is_some_and(|(name, _)| !name.contains(' '));
                let is_heading =
                    is_goroutine(line) || starts_with_any(line, &["created by ", "[signal ", "runtime stack:"]);
                (is_indented || is_blank || is_call || is_heading).then_some(self)
            }
            State::RustPanic => Some(State::Frames),
        }
    }
}

fn is_frame(line: &str) -> bool {
    const HEADINGS: [&str; 6] = [
        "Caused by: ",
        "Stack trace:",
        "stack backtrace:",
        "--- End of ",
        "note: run with `RUST",
        "note: Some details",
    ];
    let inner = line.trim_start_matches([' ', '\t']);
    if inner.len() < line.len() {
        return starts_with_any(inner, &["at ", "---> "]) || inner.starts_with("from ") && inner.contains(":in ");
    }
    let of_php = line
        .strip_prefix('#')
        .and_then(|rest| rest.split_once(' '))
        .filter(|(number, _)| number.parse::<u16>().is_ok());
    starts_with_any(line, &HEADINGS)
        || of_php.is_some_and(|(_, call)| starts_with_any(call, &["/", "{main}", "[internal function]"]))
}

fn is_goroutine(line: &str) -> bool {
    line.starts_with("goroutine ") && line.ends_with("]:")
}

fn starts_with_any(line: &str, starts: &[&str]) -> bool {
    starts.iter().any(|start| line.starts_with(start))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of lines in each entry.
    fn lengths(text: &str, pause_ms: u64) -> Vec<u64> {
        let mut entries: Vec<Entry> = Vec::new();
        for (number, text) in (0..).zip(text.lines()) {
            let line = Line { time: number * pause_ms, text, ..Line::default() };
            if !entries.last_mut().is_some_and(|entry| entry.extend(number, line)) {
                entries.push(Entry::new(number, line));
            }
        }
        entries.iter().map(|entry| entry.lines).collect()
    }

    #[test]
    fn a_trace_is_one_entry_without_its_neighbours() {
        let python = "Traceback (most recent call last):\n  File \"a.py\", line 1\n    {}[0]\nKeyError: 0";
        for trace in [
            "java.io.IOException: x\n\tat a.B.c(B.java:7)\nCaused by: a.E\n\tat a.D.e(D.java:1)\n\t... 3 more",
            "Error: x\n\x1b[90m    at f (node:fs:1:2)\x1b[39m {\n  code: 'ENOENT'\n}",
            "a.SQLException: x\n  Detail: key exists\n\tat a.B.c(B.java:7)",
            "Error: Cannot find module 'x'\nRequire stack:\n- /a.js\n    at f (a.js:1:2)",
            "12:00 http: panic serving [::1]:5: x\ngoroutine 7 [running]:\nmain.f()\n\t/a.go:5",
            python,
            &format!("{python}\n\nDuring handling of the above exception, another exception occurred:\n\n{python}"),
            "panic: x\n\ngoroutine 1 [running]:\nmain.(*T).f({0x1, 0x2})\n\t/a.go:5 +0x1d\ncreated by main.main\n\t/a.go:9",
            "a.rb:1:in `f': x (RuntimeError)\n\tfrom a.rb:2:in `<main>'",
            "PHP Fatal error:  Uncaught E\nStack trace:\n#0 /a.php(3): f()\n#1 {main}\n  thrown in /a.php on line 2",
            "thread 'main' panicked at a.rs:2:5:\nx\nstack backtrace:\n   0: main\n             at a.rs:2:5",
        ] {
            let count = trace.lines().count() as u64;
            assert_eq!(lengths(&format!("before\n{trace}\n{trace}\nafter (1 ms)"), 1), [1, count, count, 1], "{trace}");
        }
    }

    #[test]
    fn other_lines_stay_apart() {
        assert_eq!(lengths("  + Exception Group Traceback (most recent call last):\n  | E\n  +---\nnext", 1), [3, 1]);
        assert_eq!(lengths("Settings:\n  port 80\n#1 DONE\n{\"a\":1}\n  at noon", 1), [1; 5]);
        assert_eq!(lengths("Error\n  at f", PAUSE_MS_MAX + 1), [1; 2]);
        assert_eq!(lengths(&"\tat f\n".repeat(1_500), 0), [1_000, 500]);
    }
}
