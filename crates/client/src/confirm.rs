//! Questions on the terminal: confirmations and passwords.

use crate::exit::{Code, Failure};
use regrow_model::limits::SECRET_BYTES_MAX;
use regrow_text::Secret;
use rustix::termios::{self, LocalModes, OptionalActions};
use std::io::{BufRead, IsTerminal, Read, Write};

/// Whether there is a terminal to ask on.
pub fn can_ask() -> bool {
    termios::isatty(std::io::stdin()) && termios::isatty(std::io::stderr())
}

/// Asks a question on the terminal.
///
/// # Errors
/// The answer was not `yes`. Nothing was changed.
pub fn confirm(question: &str) -> Result<(), Failure> {
    let mut answer = String::new();
    let question = format!("{question} (yes/no) ");
    let asked = std::io::stderr().write_all(question.as_bytes()).and_then(|()| std::io::stdin().read_line(&mut answer));
    match asked {
        Ok(_) if matches!(answer.trim(), "yes" | "y") => Ok(()),
        _ => Err(Failure::new(Code::Refused, "not confirmed; nothing was changed")),
    }
}

/// One line of standard input, which a terminal does not show.
pub async fn ask_hidden(what: &str) -> Result<Secret, Failure> {
    let terminal = termios::tcgetattr(std::io::stdin()).ok();
    if let Some(mut silent) = terminal.clone() {
        silent.local_modes = (silent.local_modes - LocalModes::ECHO) | LocalModes::ECHONL;
        termios::tcsetattr(std::io::stdin(), OptionalActions::Flush, &silent).map_err(Failure::failed)?;
    }
    if can_ask() {
        let _ = write!(std::io::stderr(), "{what}: ");
    }
    let reading = tokio::task::spawn_blocking(|| {
        let mut line = Vec::new();
        std::io::stdin().lock().read_until(b'\n', &mut line).map(|_| line)
    });
    let line = tokio::select! {
        line = reading => line.ok().and_then(Result::ok),
        _ = tokio::signal::ctrl_c() => None,
    };
    if let Some(before) = terminal {
        let _ = termios::tcsetattr(std::io::stdin(), OptionalActions::Now, &before);
    }
    Secret::decode(line.ok_or_else(|| Failure::failed("nothing was entered"))?).map_err(Failure::usage)
}

/// A value from standard input, hidden on a terminal. A single line loses its line end.
pub async fn read_value(name: &str) -> Result<Secret, Failure> {
    if std::io::stdin().is_terminal() {
        return ask_hidden(&format!("Value of {name}")).await;
    }
    let mut bytes = Vec::new();
    let bytes_max = 2 * SECRET_BYTES_MAX as u64;
    std::io::stdin()
        .take(bytes_max)
        .read_to_end(&mut bytes)
        .map_err(|error| Failure::failed(format!("cannot read the value: {error}")))?;
    let text =
        regrow_text::decode_exact(bytes).map_err(|why| Failure::usage(format!("the value is not text: {why}")))?;
    Ok(Secret::new(entered_value(&text)))
}

/// A single line without its line end, or several lines as they are.
pub fn entered_value(text: &str) -> &str {
    let line = text.strip_suffix("\r\n").or(text.strip_suffix('\n'));
    line.filter(|line| !line.contains('\n')).unwrap_or(text)
}
