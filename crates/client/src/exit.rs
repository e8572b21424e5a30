//! Exit codes (`docs/reference/exit-codes.md`), and output to stdout and stderr.

use std::fmt::{self, Display};
use std::io::Write;
use std::process::ExitCode;

/// A failed command. Its text is the message, with the hint in a line below it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The exit code.
    pub code: Code,
    /// The failed operation, its object and the cause. Lines after the first have details.
    pub message: String,
    /// The suggested fix, or the state that the failure has left.
    pub hint: Option<String>,
}

/// Exit codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Code {
    /// The operation failed.
    Failed = 1,
    /// The command line, the spec or another input is not valid.
    Usage = 2,
    /// Refused by a safety limit, missing permissions or another rule.
    Refused = 3,
    /// The object does not exist.
    NotFound = 4,
    /// The agent or the store cannot be reached.
    Unreachable = 5,
    /// The operation timed out.
    TimedOut = 6,
    /// Everything was stopped by `regrow down`, and systemd must not start the agent again.
    StaysDown = 7,
}

impl Failure {
    /// A failure with this exit code.
    pub fn new(code: Code, message: impl Display) -> Failure {
        Failure { code, message: message.to_string(), hint: None }
    }

    /// The command was right, and did not succeed.
    pub fn failed(message: impl Display) -> Failure {
        Failure::new(Code::Failed, message)
    }

    /// The command was wrong.
    pub fn usage(message: impl Display) -> Failure {
        Failure::new(Code::Usage, message)
    }

    /// Adds a hint, after one that it has.
    pub fn with_hint(self, hint: impl Display) -> Failure {
        let earlier = self.hint.map(|earlier| format!("{earlier}\n  ")).unwrap_or_default();
        Failure { hint: Some(format!("{earlier}{hint}")), ..self }
    }

    /// The first line of the message.
    pub fn summary(&self) -> &str {
        self.message.lines().next().unwrap_or_default()
    }
}

impl Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        self.hint.iter().try_for_each(|hint| write!(f, "\n  {hint}"))
    }
}

impl std::error::Error for Failure {}

/// Prints the message of a failure and returns the exit code.
pub fn report(result: Result<(), Failure>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            let _ = writeln!(std::io::stderr(), "regrow: {}", failure.to_string().trim_end());
            ExitCode::from(failure.code as u8)
        }
    }
}

/// Writes to standard output. A closed pipe counts as success, because the reader needs no more.
pub fn print(text: &str) -> Result<(), Failure> {
    print_bytes(text.as_bytes())
}

/// Writes bytes unchanged to standard output.
pub fn print_bytes(bytes: &[u8]) -> Result<(), Failure> {
    let mut out = std::io::stdout().lock();
    match out.write_all(bytes).and_then(|()| out.flush()) {
        Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => std::process::exit(0),
        Err(error) => Err(Failure::failed(format!("cannot write to standard output: {error}"))),
        Ok(()) => Ok(()),
    }
}

/// Writes a value as indented JSON to standard output.
pub fn print_json(value: &impl serde::Serialize) -> Result<(), Failure> {
    let text =
        serde_json::to_string_pretty(value).map_err(|error| Failure::failed(format!("cannot write JSON: {error}")))?;
    print(&(text + "\n"))
}

/// Makes text from others safe to print on one line: replaces control characters, which could change the terminal or
/// fake another line.
pub fn plain(text: &str) -> String {
    text.chars().map(|c| if c.is_control() && c != '\t' { '\u{fffd}' } else { c }).collect()
}

/// Prints a message to standard error.
pub fn say(text: impl Display) {
    let _ = writeln!(std::io::stderr(), "{text}");
}

/// Whether to use colours on standard output: it is a terminal, and `NO_COLOR` is not set.
pub fn colours() -> bool {
    std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty()) && rustix::termios::isatty(std::io::stdout())
}

/// Why data from the agent's view of the store is old.
pub fn old(reason: &str) -> Failure {
    Failure::new(Code::Unreachable, format!("the agent cannot reach the store, so this is not current: {reason}"))
}
