//! Runs a command like an instance, to its end, while a disk has room.

use crate::client::room::DiskReserve;
use crate::error::{OrderError, cannot};
use regrow_agent::{Agent, task};
use regrow_node::one_off::{Output, RunningCommand};
use regrow_node::secrets::Mask;
use regrow_scheduler::group::one_off::OneOff;
use std::path::Path;
use std::time::{Duration, Instant};
use tokio::io::{AsyncWrite, AsyncWriteExt};

const ROOM_CHECK_PERIOD: Duration = Duration::from_millis(100);
/// Only a command that hangs takes so long.
const TIME_MAX: Duration = Duration::from_secs(6 * 3_600);
/// The end of each output that is kept, and the part of it that goes into a message.
const TAIL_BYTES_MAX: usize = 8 << 10;
const MESSAGE_LINES_MAX: usize = 2;
const MESSAGE_LINE_BYTES_MAX: usize = 250;

/// A command that has ended. Its texts are the last lines, without secrets.
pub(crate) struct Exit {
    pub(super) code: u8,
    pub(super) output: String,
    pub(super) errors: String,
}

impl Exit {
    pub(super) fn reason(&self) -> String {
        if self.errors.is_empty() { format!("exit code {}", self.code) } else { self.errors.clone() }
    }
}

/// Copies its standard output to `output`. It is killed when the future is dropped, or the disk of `watched` is nearly full.
pub(super) async fn run(
    agent: &Agent,
    one_off: OneOff,
    output: &mut (impl AsyncWrite + Unpin),
    watched: &Path,
) -> Result<Exit, OrderError> {
    let action = format!("run a command for {}", one_off.instance);
    let failed = |why: String| OrderError::System { action: action.clone(), why };
    let world = agent.world.clone();
    // In a task of its own, so that a cancelled order does not leave half a container behind.
    let starting = task::spawn(async move { world.start_one_off(one_off, None).await });
    let started = starting.await.map_err(|error| failed(error.to_string()))?;
    let RunningCommand { input, output: mut pieces, controls: _kills_on_drop, secrets } =
        started.map_err(|error| failed(error.text))?;
    drop(input);

    let began = Instant::now();
    let mut checked_at = began;
    let mut output_tail = Vec::new();
    let mut errors_tail = Vec::new();
    let code = loop {
        match tokio::time::timeout(ROOM_CHECK_PERIOD, pieces.recv()).await {
            Ok(Some(Output::Stdout(bytes))) => {
                output.write_all(&bytes).await.map_err(cannot("write in", watched))?;
                keep_tail(&mut output_tail, &bytes);
            }
            Ok(Some(Output::Stderr(bytes))) => keep_tail(&mut errors_tail, &bytes),
            Ok(Some(Output::Ended(code))) => break code.map_err(failed)?,
            Ok(None) => return Err(failed("it has ended without an exit code".to_owned())),
            Err(_) => {}
        }
        if checked_at.elapsed() >= ROOM_CHECK_PERIOD {
            DiskReserve::Working.check(watched, 0)?;
            checked_at = Instant::now();
        }
        if began.elapsed() > TIME_MAX {
            return Err(failed(format!("it has not ended within {}", humantime::format_duration(TIME_MAX))));
        }
    };
    output.flush().await.map_err(cannot("write in", watched))?;
    let mask = Mask::new(&secrets);
    Ok(Exit { code, output: last_lines(&output_tail, &mask), errors: last_lines(&errors_tail, &mask) })
}

fn keep_tail(tail: &mut Vec<u8>, bytes: &[u8]) {
    tail.extend_from_slice(&bytes[bytes.len().saturating_sub(TAIL_BYTES_MAX)..]);
    tail.drain(..tail.len().saturating_sub(TAIL_BYTES_MAX));
}

fn last_lines(tail: &[u8], mask: &Mask) -> String {
    let text = mask.masked(String::from_utf8_lossy(tail).into_owned());
    // The first line of a full tail may begin in the middle of a secret.
    let whole_lines = text.lines().skip(usize::from(tail.len() == TAIL_BYTES_MAX));
    let lines = Vec::from_iter(whole_lines.map(str::trim).filter(|line| !line.is_empty()));
    let last = &lines[lines.len().saturating_sub(MESSAGE_LINES_MAX)..];
    Vec::from_iter(last.iter().map(|line| regrow_text::truncated(line, MESSAGE_LINE_BYTES_MAX))).join("; ")
}
