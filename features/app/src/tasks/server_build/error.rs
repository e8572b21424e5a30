//! Why a build on a node has no result.

use crate::client::FileError;
use crate::decide::SourceError;
use regrow_api::AgentError;
use regrow_build::conda::CondaError;
use regrow_model::Name;
use regrow_model::duration::Span;
use regrow_model::observed::WorldError;
use regrow_text::size;

/// The failed build of a commit, with the end of its output.
#[derive(Debug, thiserror::Error)]
#[error("{error}\n{output}")]
pub struct FailedBuild {
    pub(crate) error: Box<ServerBuildError>,
    pub(crate) output: String,
}

/// Nothing that runs has changed. No message has a secret.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the variants and their fields are")]
pub enum ServerBuildError {
    #[error("`{command}` failed with exit code {code}")]
    Step { command: String, code: u8, output: String },
    #[error("`{command}` was killed; a build may use {} of memory\n  if it needs more, add `builder: {{memory_mib: N}}` to regrow.yaml", size(*memory_bytes))]
    Killed { command: String, memory_bytes: u64 },
    #[error("it took longer than {0}\n  if it needs more, add `builder: {{timeout: 1h}}` to regrow.yaml")]
    Timeout(Span),
    #[error("cannot install the dependencies: {0}")]
    Install(Box<ServerBuildError>),
    #[error("cannot install {packages}: {error}")]
    Packages { packages: String, error: CondaError },
    #[error("cannot install {title}\n{output}")]
    Programs { title: String, output: String },
    #[error("its plan cannot be read; is this `regrow` newer than the agent?")]
    BadPlan,
    #[error("{0}")]
    Secret(String),
    #[error("node/{node}, which builds for {architecture}: {error}")]
    OtherNode { node: Name, architecture: String, error: AgentError },
    #[error("the node cannot keep its files: {0}")]
    Disk(#[from] std::io::Error),
    #[error(transparent)]
    Source(#[from] SourceError),
    #[error(transparent)]
    Files(#[from] FileError),
    #[error(transparent)]
    Node(#[from] WorldError),
    #[error(transparent)]
    Agent(#[from] AgentError),
}
