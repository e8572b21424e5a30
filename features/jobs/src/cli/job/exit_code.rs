//! Maps the result of a run to the exit code of the command.

use regrow_client::exit::{Code, Failure};
use regrow_model::run::{Run, State};

/// Success if the run succeeded; else exit code 6 if it timed out or missed its deadline, or 1.
pub(super) fn of(run: &Run) -> Result<(), Failure> {
    let why = if run.why.is_empty() { String::new() } else { format!(": {}", regrow_client::format::plain(&run.why)) };
    let text = format!("run {} of {} {}{why}", run.id, run.order.job, words(run.state));
    match run.state {
        State::Succeeded => Ok(()),
        State::TimedOut | State::Expired => Err(Failure::new(Code::TimedOut, text)),
        _ => Err(Failure::failed(text)),
    }
}

fn words(state: State) -> &'static str {
    match state {
        State::Queued | State::Parked | State::Running => "has not finished",
        State::Succeeded => "succeeded",
        State::Failed => "failed",
        State::Cancelled => "was cancelled",
        State::TimedOut => "was stopped at its time limit",
        State::Lost => "was lost because its worker failed",
        State::Expired => "did not start before its deadline",
        State::Skipped => "was skipped because all of its hosts have failed",
    }
}
