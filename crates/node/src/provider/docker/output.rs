//! Copying a container's output to where that of all instances is.
//!
//! Docker keeps it too, so the copy goes on after a restart of the agent or of Docker. Each line has Docker's time, to the
//! nanosecond, which identifies the last one that was copied.

use super::engine::{Engine, RECONNECT_EVERY};
use super::record::State;
use crate::logs::Reader;
use crate::provider::process::record::Folder;
use crate::release::Release;
use crate::secrets::SecretReader;
use crate::shim::{self, Keep, line};
use bollard::container::LogOutput;
use bollard::query_parameters::LogsOptionsBuilder;
use futures_util::StreamExt;
use jiff::{SignedDuration, Timestamp};
use regrow_model::limits;
use std::path::{Path, PathBuf};

/// Lines that are searched for the last one that came from Docker.
const LINES_BACK: usize = 20;
/// Most frames that go to the file in one write.
const FRAMES_AT_ONCE: usize = 64;
/// Lines of standard output and standard error can be in another order than their times, by less than this.
const DISORDER_MAX: SignedDuration = SignedDuration::from_secs(1);

/// Copies until the container has ended. Returns the last lines of its standard error.
pub(super) async fn copy(
    engine: Engine,
    container: String,
    state: State,
    logs: PathBuf,
    secrets: SecretReader,
) -> String {
    // Docker keeps the output until it can be masked.
    let mask = loop {
        match secrets.mask(state.secrets.clone(), state.release.as_deref().and_then(Release::around)).await {
            Ok(mask) => break mask,
            Err(error) if state.alive().is_none() => return error.text,
            Err(_) => tokio::time::sleep(RECONNECT_EVERY).await,
        }
    };
    let [stdout, stderr] = [mask.clone(), mask].map(line::Splitter::masking);
    let is_own = |time: &Timestamp| time.as_millisecond().unsigned_abs() >= state.since.0;
    let mut lines = Lines { last: last_time(&logs).filter(is_own), stdout, stderr, ..Lines::default() };
    let mut files = Keep::open(&logs, state.logs);
    loop {
        // The last connection begins after the end: Docker can close one that is open before it has sent everything.
        let is_over = state.alive().is_none();
        if let Ok(client) = engine.client().await {
            let options = LogsOptionsBuilder::default().follow(true).stdout(true).stderr(true).timestamps(true);
            let options = options.since(lines.resume().try_into().unwrap_or(0)).build();
            let frames = client.logs(&container, Some(options)).take_while(|frame| std::future::ready(frame.is_ok()));
            let mut frames = std::pin::pin!(frames.ready_chunks(FRAMES_AT_ONCE));
            while let Some(frames) = frames.next().await {
                frames.into_iter().flatten().for_each(|frame| lines.add(&frame));
                files.write(&std::mem::take(&mut lines.json), shim::note);
            }
        }
        if is_over {
            lines.end();
            files.write(&lines.json, shim::note);
            return lines.tail.text();
        }
        if let Some(running) = state.alive() {
            let _ = tokio::time::timeout(RECONNECT_EVERY, crate::pidfd::ended(running.process)).await;
        }
    }
}

/// Puts a line of our own between those of the instance.
pub(super) fn note(folder: &Folder, state: &State, text: &str) {
    Keep::open(&folder.logs(), state.logs).write(&shim::note(text), shim::note);
}

/// Turns Docker's frames into the lines of our files.
#[derive(Default)]
struct Lines {
    /// The JSON lines that are not written yet.
    json: Vec<u8>,
    /// The time of the last frame that was copied.
    last: Option<Timestamp>,
    /// The frame of `last` has not come again yet on this connection.
    is_before_last: bool,
    /// Nothing new has come yet on this connection.
    is_repeating: bool,
    stdout: line::Splitter,
    stderr: line::Splitter,
    tail: line::Tail,
    /// The last error that Docker has sent in place of output. Each new connection gets it again.
    error: String,
}

impl Lines {
    /// Begins a connection. Returns the second from which it must read.
    fn resume(&mut self) -> i64 {
        (self.is_before_last, self.is_repeating) = (true, true);
        self.last.map_or(0, |last| last.as_second() - DISORDER_MAX.as_secs())
    }

    /// Takes `TIME TEXT`. Docker cuts lines at 16 KiB, and each piece begins with the line's time: as a frame of its own, or
    /// with a terminal in the middle of the text.
    fn add(&mut self, frame: &LogOutput) {
        // bollard passes a frame of type 3 on with its header. Source: moby, `stdcopy.Systemerr`.
        if let [3, 0, 0, 0, _, _, _, _, error @ ..] = frame.as_ref() {
            return self.add_error(String::from_utf8_lossy(error).trim());
        }
        let bytes = String::from_utf8_lossy(frame.as_ref());
        let Some((stamp, text)) = bytes.split_once(' ') else { return };
        let Ok(time) = stamp.parse::<Timestamp>() else { return };
        if self.is_copied(time) {
            return;
        }
        self.last = Some(time);
        let Lines { json, stdout, stderr, tail, .. } = self;
        let is_error = matches!(frame, LogOutput::StdErr { .. });
        let (stream, splitter) = if is_error { ("stderr", stderr) } else { ("stdout", stdout) };
        for piece in text.split(&bytes[..=stamp.len()]) {
            splitter.add(piece.as_bytes(), |text, more| {
                line::write(json, stamp, stream, text, more);
                if is_error {
                    tail.add(text, limits::OUTPUT_BYTES_MAX);
                }
            });
        }
    }

    fn add_error(&mut self, error: &str) {
        if std::mem::replace(&mut self.error, error.to_owned()) != error {
            self.json.extend(shim::note(&format!("lines are missing, because Docker cannot read them: {error}")));
        }
    }

    fn is_copied(&mut self, time: Timestamp) -> bool {
        let Some(last) = self.last else {
            self.is_repeating = false;
            return false;
        };
        // Docker may have rotated the last line away.
        self.is_before_last &= time != last && time.duration_since(last) < DISORDER_MAX;
        self.is_repeating &= self.is_before_last || time == last;
        self.is_repeating
    }

    /// Takes last lines that have no end.
    fn end(&mut self) {
        let stamp = format!("{:.9}", self.last.unwrap_or_default());
        self.stdout.end(|text, more| line::write(&mut self.json, &stamp, "stdout", text, more));
        self.stderr.end(|text, more| {
            line::write(&mut self.json, &stamp, "stderr", text, more);
            self.tail.add(text, limits::OUTPUT_BYTES_MAX);
        });
    }
}

/// The time of the last line that came from Docker.
fn last_time(logs: &Path) -> Option<Timestamp> {
    let mut reader = Reader::open(logs, LINES_BACK).ok()?;
    let lines = std::iter::from_fn(|| reader.more().ok().filter(|lines| !lines.is_empty())).flatten();
    let time = |line: String| {
        let line: serde_json::Value = serde_json::from_str(&line).ok()?;
        line["ts"].as_str().filter(|_| line["stream"] != "regrow")?.parse().ok()
    };
    lines.filter_map(time).last()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The lines that come of connections, each with frames of a time in milliseconds and a text.
    fn copied(connections: &[&[(i64, &str)]]) -> Vec<String> {
        let mut lines = Lines::default();
        for frames in connections {
            lines.resume();
            for (time, text) in *frames {
                let stamp = format!("{:.9} ", Timestamp::from_millisecond(*time).unwrap());
                lines.add(&LogOutput::StdOut { message: format!("{stamp}{}", text.replace('|', &stamp)).into() });
            }
        }
        lines.end();
        let all = serde_json::Deserializer::from_slice(&lines.json).into_iter::<serde_json::Value>();
        all.map(|line| line.unwrap()["line"].as_str().unwrap().to_owned()).collect()
    }

    /// Shows that the pieces of a long line are joined, from frames and from a terminal.
    #[test]
    fn pieces_are_joined() {
        assert_eq!(copied(&[&[(1, "a"), (1, "b\n"), (2, "c|d\r\n"), (3, "e")]]), ["ab", "cd", "e"]);
    }

    #[test]
    fn an_error_of_docker_is_noted_once() {
        let mut lines = Lines::default();
        for _ in 0..2 {
            lines.add(&LogOutput::Console { message: b"\x03\0\0\0\0\0\0\x15invalid character 'x'\n"[..].into() });
        }
        assert_eq!(String::from_utf8_lossy(&lines.json).matches("cannot read them: invalid character").count(), 1);
    }

    /// Shows that a new connection repeats no line and skips none, also where times are out of order or rotated away.
    #[test]
    fn each_line_comes_once() {
        let all = [(3, "a\n"), (2, "b\n"), (1, "c\n"), (4, "d\n")];
        assert_eq!(copied(&[&all[..2], &all, &all]), ["a", "b", "c", "d"]);
        assert_eq!(copied(&[&all[..1], &[(5_000, "e\n")]]), ["a", "e"]);
    }
}
