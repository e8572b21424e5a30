//! Input and output of a command.

use std::io::{BufRead, BufReader, IsTerminal, Write};

use super::failure::Failure;

/// Input and output of a command, which tests and other programs can replace.
pub struct Io {
    /// Data.
    pub out: Box<dyn Write + Send>,
    /// Messages: planned changes, questions, progress.
    pub err: Box<dyn Write + Send>,
    /// Answers to questions.
    pub input: Box<dyn BufRead + Send>,
    /// Whether `err` is a terminal, on which progress can be updated in place.
    pub terminal: bool,
}

impl Io {
    /// The streams of this process.
    pub fn standard() -> Self {
        Self {
            out: Box::new(std::io::stdout()),
            err: Box::new(std::io::stderr()),
            input: Box::new(BufReader::new(std::io::stdin())),
            terminal: std::io::stderr().is_terminal(),
        }
    }

    /// Writes a message. Errors are ignored: they are no reason to abort a change.
    pub(super) fn say(&mut self, line: &str) {
        let _ = writeln!(self.err, "{line}");
    }

    /// Replaces the last line, only on a terminal.
    pub(super) fn over(&mut self, line: &str) {
        if self.terminal {
            let _ = write!(self.err, "\r\x1b[K{line}");
            let _ = self.err.flush();
        }
    }

    /// Ends the line that was updated in place.
    pub(super) fn end_line(&mut self) {
        if self.terminal {
            let _ = writeln!(self.err);
        }
    }

    /// Writes data: text, or the value as one JSON object.
    pub(super) fn data(
        &mut self,
        json: bool,
        value: &impl serde::Serialize,
        text: impl FnOnce() -> String,
    ) -> Result<(), Failure> {
        if json {
            writeln!(self.out, "{}", serde_json::to_string(value)?)?;
        } else {
            let text = text();
            if !text.is_empty() {
                writeln!(self.out, "{}", text.trim_end())?;
            }
        }
        self.out.flush()?;
        Ok(())
    }

    /// Asks for confirmation. Everything except `yes` is a no, also the end of the input.
    pub(super) fn confirm(&mut self, question: &str) -> Result<(), Failure> {
        write!(self.err, "{question} (yes/no) ")?;
        self.err.flush()?;
        let mut answer = String::new();
        self.input.read_line(&mut answer)?;
        if answer.trim() == "yes" { Ok(()) } else { Err(Failure::NotConfirmed) }
    }
}
