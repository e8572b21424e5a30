//! The log of a loop that retries.

use super::error::ManagerError;
use regrow_client::exit::say;

/// Prints a problem that is retried, but only when it is news.
#[derive(Default)]
pub(super) struct ProblemLog {
    last: Option<String>,
}

impl ProblemLog {
    /// Returns the value, if there is no problem.
    pub(super) fn note<T>(&mut self, activity: &str, result: Result<T, ManagerError>) -> Option<T> {
        let problem = result.as_ref().err().map(|error| format!("regrow: cannot {activity}: {error}"));
        if let Some(line) = problem.as_ref().filter(|_| problem != self.last) {
            say(line);
        }
        self.last = problem;
        result.ok()
    }
}
