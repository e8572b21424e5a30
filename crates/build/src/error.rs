//! Why something was not built.

use regrow_client::exit::Failure;
use std::io;
use std::path::Path;

/// The text says what failed, to which object, why, and what to do.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The user's input is not valid. Nothing was changed.
    #[error("{0}")]
    Input(String),
    /// The input is another program's, and may be valid there. Nothing was changed.
    #[error("{0}")]
    Unsupported(String),
    /// A program, the disk or the network failed.
    #[error("{0}")]
    Failed(String),
}

/// The result of a step of a build.
pub type Result<T> = std::result::Result<T, Error>;

impl Error {
    /// The same error with its object in front.
    pub fn of(self, object: impl std::fmt::Display) -> Error {
        self.map(|text| format!("{object}: {text}"))
    }

    /// The same kind of error with another text.
    pub fn map(self, reword: impl FnOnce(&str) -> String) -> Error {
        match self {
            Error::Input(text) => Error::Input(reword(&text)),
            Error::Unsupported(text) => Error::Unsupported(reword(&text)),
            Error::Failed(text) => Error::Failed(reword(&text)),
        }
    }
}

impl From<crate::cache::CacheError> for Error {
    fn from(error: crate::cache::CacheError) -> Error {
        Error::Failed(error.to_string())
    }
}

impl From<regrow_text::FileError> for Error {
    fn from(error: regrow_text::FileError) -> Error {
        Error::Input(error.to_string())
    }
}

/// Names the file of a failed operation.
pub trait Cannot<T> {
    /// The error reads `cannot VERB PATH: REASON`.
    fn cannot(self, verb: &str, path: &Path) -> Result<T>;
}

impl<T> Cannot<T> for io::Result<T> {
    fn cannot(self, verb: &str, path: &Path) -> Result<T> {
        self.map_err(|source| Error::Failed(format!("cannot {verb} {}: {source}", path.display())))
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        match error {
            Error::Input(text) | Error::Unsupported(text) => Failure::usage(text),
            Error::Failed(text) => Failure::failed(text),
        }
    }
}
