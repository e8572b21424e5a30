//! The output of a build, without the app's secrets.

use regrow_node::secrets::Mask;
use regrow_text::Secret;
use std::sync::Arc;
use tokio::sync::mpsc;

/// Pieces of output that wait for a slow client. Further ones are dropped, so that the client never holds up the build.
const QUEUED_MAX: usize = 1_024;
/// The rest of a longer line is left out.
const LINE_BYTES_MAX: usize = 16 << 10;

#[derive(Clone)]
pub(crate) struct BuildLog {
    sender: mpsc::Sender<String>,
    mask: Arc<Mask>,
}

/// Joins the pieces of a program's output to whole lines, because a secret can be in two pieces.
#[derive(Default)]
pub(super) struct LineBuffer(Vec<u8>);

impl BuildLog {
    /// The receiver gets whole lines with their ends.
    pub(crate) fn channel() -> (BuildLog, mpsc::Receiver<String>) {
        let (sender, lines) = mpsc::channel(QUEUED_MAX);
        (BuildLog { sender, mask: Arc::new(Mask::new([])) }, lines)
    }

    pub(super) fn masking(&self, secrets: &[String]) -> BuildLog {
        let secrets = Vec::from_iter(secrets.iter().cloned().map(Secret::new));
        BuildLog { sender: self.sender.clone(), mask: Arc::new(Mask::new(&secrets)) }
    }

    pub(super) fn say(&self, line: impl std::fmt::Display) {
        self.write(format!("{line}\n"));
    }

    pub(super) fn write(&self, lines: String) {
        if !lines.is_empty() {
            let _ = self.sender.try_send(lines);
        }
    }

    /// The lines that `bytes` complete, masked and indented.
    pub(super) fn lines(&self, LineBuffer(line): &mut LineBuffer, bytes: &[u8]) -> String {
        let mut lines = String::new();
        for piece in bytes.split_inclusive(|byte| matches!(byte, b'\n' | b'\r')) {
            line.extend(piece.iter().take(LINE_BYTES_MAX - line.len()));
            if !matches!(piece.last(), Some(b'\n' | b'\r')) {
                break;
            }
            let text = String::from_utf8_lossy(line).into_owned();
            let masked = self.mask.look(text.as_bytes()).masked(text, line.len() == LINE_BYTES_MAX);
            // Some programs write colours and move the cursor although they have no terminal.
            let shown = anstream::adapter::strip_str(&masked).to_string();
            if !shown.trim_end().is_empty() {
                lines.extend(["    ", shown.trim_end(), "\n"]);
            }
            line.clear();
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_have_neither_colours_nor_secrets() {
        let log = BuildLog::channel().0.masking(&["swordfish".to_owned()]);
        let mut buffer = LineBuffer::default();
        assert_eq!(log.lines(&mut buffer, b"\x1b[2K\r\x1b[33mkey:\x1b[0m sword"), "");
        assert_eq!(log.lines(&mut buffer, b"\x1b[mfish\n"), "    key: ***\n");
    }
}
