//! Running an event handler: a line for the shell, with the agent's own environment and more, and an input to read.
//!
//! As Serf runs its handlers, but with a time limit.

use crate::child::{Leftovers, Running, Stream, ending};
use crate::error::{error, io_error};
use regrow_model::observed::{WorldError, WorldErrorKind};
use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::Duration;

/// A handler to be run.
#[derive(Clone, Copy, Debug)]
pub struct Script<'a> {
    /// The command line for the shell: `/bin/sh -c LINE`.
    pub line: &'a str,
    /// Environment beside the agent's own.
    pub environment: &'a [(String, String)],
    /// Variables of the agent that are not for handlers.
    pub hidden: &'a [&'a str],
    /// Its standard input.
    pub input: &'a [u8],
    /// Longest that it may take; then its process group is killed.
    pub timeout: Duration,
    /// Output kept: the last so many bytes of both its outputs together.
    pub output_max: usize,
}

/// A handler that has ended well.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Handled {
    /// Its output: the end of it, if there was more than is kept.
    pub output: Vec<u8>,
    /// Bytes that it said in all.
    pub said: u64,
}

/// Runs a handler to its end.
///
/// Errors: it could not be run, took too long and was killed, or ended with another code than 0; the text has what it
/// said.
pub async fn handle(script: Script<'_>) -> Result<Handled, WorldError> {
    let line = script.line;
    let mut command = Command::new("/bin/sh");
    command.arg("-c").arg(line).stdin(Stdio::piped()).process_group(0);
    for name in script.hidden {
        command.env_remove(name);
    }
    command.envs(script.environment.iter().map(|(name, value)| (name, value)));
    let cannot = |source: io::Error| io_error(format!("cannot run handler `{line}`"), &source);
    let running = crate::blocking(move || Running::start(&mut command, Stream::Out)).await?.map_err(cannot)?;
    let mut handled = Handled { output: Vec::new(), said: 0 };
    let keep = |_, bytes: &[u8]| {
        handled.said += bytes.len() as u64;
        handled.output.extend(bytes);
        handled.output.drain(..handled.output.len().saturating_sub(script.output_max));
        Ok(())
    };
    let (kind, how) =
        match running.finish(script.input, script.timeout, Leftovers::Leave, keep).await.map_err(cannot)? {
            Some(status) if status.success() => return Ok(handled),
            Some(status) => (WorldErrorKind::Other, ending(status)),
            None => (WorldErrorKind::Timeout, format!("has not ended within {:?} and was killed", script.timeout)),
        };
    let output = String::from_utf8_lossy(&handled.output);
    let separator = if output.trim().is_empty() { "" } else { "; output: " };
    Err(error(kind, format!("handler `{line}` {how}{separator}{}", output.trim())))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn script(line: &str, timeout: Duration) -> Script<'_> {
        Script { line, environment: &[], hidden: &[], input: b"one\ntwo\n", timeout, output_max: 8 }
    }

    /// Shows the input, the end of a long output with its whole length, and each way to fail.
    #[tokio::test]
    async fn ways_to_end() {
        let long = Duration::from_secs(60);
        let said = |output: &[u8], said| Ok(Handled { output: output.to_vec(), said });
        assert_eq!(handle(script("cat", long)).await, said(b"one\ntwo\n", 8));
        assert_eq!(handle(script("printf 0123456789abcdef", long)).await, said(b"89abcdef", 16));
        assert_eq!(handle(script("true", long)).await, said(b"", 0));
        let failed = handle(script("echo no; exit 3", long)).await.expect_err("it fails");
        assert!(failed.text.ends_with("exited with code 3; output: no"), "{}", failed.text);
        let late = handle(script("echo wait; sleep 600", Duration::from_millis(300))).await.expect_err("too slow");
        assert_eq!(late.kind, WorldErrorKind::Timeout);
        let environment = [("SERF_EVENT".to_owned(), "user".to_owned())];
        let more = Script { environment: &environment, hidden: &["PATH"], ..script("echo $SERF_EVENT", long) };
        assert_eq!(handle(more).await, said(b"user\n", 5));
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_background_process_gets_the_input_of_a_handler_that_has_ended() {
        let folder = tempfile::tempdir().expect("a folder");
        let (fifo, long) = (folder.path().join("fifo"), Duration::from_secs(60));
        rustix::fs::mkfifoat(rustix::fs::CWD, &fifo, 0o600.into()).expect("a pipe");
        let line = format!("exec 3<&0 >/dev/null 2>&1; cat <&3 >{} &", fifo.display());
        for _ in 0..100 {
            handle(script(&line, long)).await.expect("it ends");
            assert_eq!(std::fs::read(&fifo).expect("its output"), b"one\ntwo\n");
        }
    }
}
