//! Describes how a process has ended.

use regrow_model::process::Exit;

/// How a process ended that nobody had asked to, with a hint where there is one.
pub fn unasked(exit: &Exit) -> String {
    format!("{exit}{}", hint(exit))
}

/// The hint for a program that exits with code 0 by itself. It has usually gone into the background, and its children were
/// stopped with it.
pub fn hint(exit: &Exit) -> &'static str {
    match (exit.signal, exit.code) {
        (None, Some(0)) if exit.reason.is_none() => ": a program must stay in the foreground, not go on as a daemon",
        _ => "",
    }
}

/// How a process ended, as what is said of it: `was killed by SIGKILL`, `exited with code 1`.
pub fn ending(exit: &Exit) -> String {
    match (exit.signal, exit.code) {
        (Some(_), _) => format!("was {exit}"),
        (None, Some(_)) => exit.to_string(),
        (None, None) => format!("is {exit}"),
    }
}
