//! Why the files of a release did not get into the store or onto a node.

use super::carry_over::CarryOverError;
use crate::context::UnreadableSecret;
use regrow_api::AgentError;
use regrow_model::observed::WorldError;
use regrow_model::{Digest, Name};
use std::io;
use std::path::{Path, PathBuf};

/// The running release is not affected. No message has a secret.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the variants and their fields are")]
pub enum FileError {
    #[error("the store does not take the commit's files: {0}")]
    Store(#[from] regrow_store::Error),
    #[error("the file {0} is missing in the store, or damaged")]
    Missing(Digest),
    #[error("no node that answers has its files; deploy them again")]
    Lost,
    #[error("no node that answers has its files (node/{node}: {error}); deploy them again")]
    Download { node: Name, error: io::Error },
    #[error("cannot keep the files in {}: {error}", folder.display())]
    Keep { folder: PathBuf, error: io::Error },
    #[error("other users can write to {0}: give it to the agent's user, and run `chmod go-w`")]
    OpenToOthers(String),
    #[error("the path {0:?} is not safe to check out")]
    UnsafePath(String),
    #[error("{0} needs an `age_key`")]
    NoKey(String),
    #[error("cannot decrypt {0}: `age_key` has no line AGE-SECRET-KEY-…; create one with `age-keygen`")]
    NoIdentity(String),
    #[error("cannot decrypt {file}: {output}; if it is for another stage, name this one's files in `decrypt`")]
    Decrypt { file: String, output: String },
    #[error("the release was built before the cluster had a node with the architecture {0}; deploy again")]
    OtherArchitecture(String),
    #[error("cannot read the images of the release: {0}")]
    Images(io::Error),
    #[error(transparent)]
    CarryOver(#[from] CarryOverError),
    #[error(transparent)]
    Secret(#[from] UnreadableSecret),
    #[error(transparent)]
    Node(#[from] WorldError),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Agent(#[from] AgentError),
}

impl FileError {
    pub(crate) fn is_retryable(&self) -> bool {
        matches!(self, FileError::Store(regrow_store::Error::Unavailable { .. }))
    }
}

/// `cannot VERB PATH: why`.
pub fn cannot<'a>(verb: &'a str, path: &'a Path) -> impl Fn(io::Error) -> WorldError + 'a {
    move |source| regrow_node::error::io_error(format!("cannot {verb} {}", path.display()), &source)
}
