//! Describes how a process has ended.

use regrow_model::process::Exit;

/// How a process ended that nobody had asked to, with a hint where there is one.
pub fn unasked(exit: &Exit) -> String {
    format!("{exit}{}", hint(exit))
}

/// What to do about a program that ends by itself and says that all went well: as a rule it has gone into the background,
/// and what it left there was ended with it.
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
