//! Why the order of a run is refused.

use regrow_model::Name;
use regrow_model::spec::survey::AnswerError;

/// Why an order is refused. Nothing was accepted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OrderError {
    /// There is no such job; the caller's fault.
    #[error("there is no job `{0}`: `regrow job ls` lists them")]
    NoJob(Name),
    /// A parameter.
    #[error("{}", told(.0))]
    Answers(Vec<AnswerError>),
    /// A value would have become an option of a program.
    #[error("the value for {word} begins with a dash, and would be read as an option")]
    Option {
        /// The word as the job has it.
        word: String,
    },
    /// A value is not what its place takes.
    #[error("{place} cannot be {found}: it takes {wanted}")]
    Place {
        /// Where.
        place: &'static str,
        /// The given value, truncated and in quotes.
        found: String,
        /// A description of the valid values.
        wanted: &'static str,
    },
    /// A text of the job cannot be made.
    #[error("{0}")]
    Text(String),
    /// Beyond what a record may hold.
    #[error("the run would have {bytes} bytes, and {max} are allowed: pass large data by a file")]
    Large {
        /// Its size.
        bytes: usize,
        /// The limit.
        max: usize,
    },
}

fn told(errors: &[AnswerError]) -> String {
    errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
}
