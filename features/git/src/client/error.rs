//! Why a commit cannot be fetched, read or built.

use regrow_app::context::UnreadableSecret;
use regrow_app::tasks::builder::BuildError;
use regrow_model::app::{BadReleaseId, ReleaseId as CommitId};
use regrow_model::limits::{TREE_BYTES_MAX, TREE_FILES_MAX, UPLOAD_FILES_MAX};
use regrow_model::observed::WorldError;
use std::io;
use std::path::PathBuf;
use std::process::ExitStatus;

/// The first line of a message stands alone. `output` is that of the program, without secrets.
#[derive(Debug, thiserror::Error)]
pub(crate) enum GitError {
    #[error("{output}")]
    Command { output: String },
    #[error("cannot fetch {name} from {url}: {output}")]
    Fetch { name: String, url: String, output: String },
    #[error("cannot list {pattern} at {url}: {output}")]
    List { pattern: String, url: String, output: String },
    #[error("no tag of {url} matches {pattern}")]
    NoTag { url: String, pattern: String },
    #[error("`git` {0}")]
    Url(String),
    #[error("this node has not fetched commit {0}")]
    NotFetched(CommitId),
    #[error("the app comes from a folder, and has no repository")]
    FromFolder,
    #[error("the cluster has no spec")]
    NoCluster,
    /// The mirror must be fetched again.
    #[error("{0}")]
    Damaged(Box<GitError>),
    #[error("git cannot read {0}")]
    Unreadable(String),

    #[error("it is not signed; sign commits with `git commit -S`")]
    Unsigned,
    #[error("it is not signed by a key in `verify`\n{output}")]
    OtherSigner { output: String },
    #[error("`verify.ssh`: {0}")]
    SshSigners(regrow_text::FileError),
    #[error("`verify.gpg`: {output}")]
    GpgSigners { output: String },

    #[error("the name of {0} is not UTF-8; rename it")]
    FileName(String),
    #[error("{0} is a submodule, which is not fetched; commit its files, as `git subtree` does")]
    Submodule(String),
    #[error(
        "./{folder} has {files} files with {} MiB, and the limit is {TREE_FILES_MAX} files and {} MiB; \
         name a smaller folder in `path`, or add `build: true` to the deploy",
        bytes.div_ceil(1 << 20),
        TREE_BYTES_MAX >> 20
    )]
    TooLarge { folder: String, files: usize, bytes: usize },

    #[error("./{folder} has {files} files, and a build takes 1 to {UPLOAD_FILES_MAX}")]
    FileCount { folder: String, files: usize },
    #[error("the leader cannot build it: {0}")]
    NoRoom(io::Error),
    #[error("cannot build in {}: {error}", folder.display())]
    BuildFolder { folder: PathBuf, error: io::Error },
    #[error("cannot start the build: {0}")]
    BuildStart(io::Error),
    #[error("the build has ended with {status}\n{output}")]
    BuildEnded { status: ExitStatus, output: String },
    #[error("the build has failed: {cause}\n{output}")]
    BuildFailed { cause: String, output: String },
    #[error("the build has not ended within the `timeout` of {seconds} s\n{output}")]
    BuildTimeout { seconds: u64, output: String },

    #[error(transparent)]
    Id(#[from] BadReleaseId),
    #[error(transparent)]
    Secret(#[from] UnreadableSecret),
    #[error(transparent)]
    File(#[from] regrow_text::FileError),
    #[error(transparent)]
    Node(#[from] WorldError),
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl GitError {
    pub(super) fn damaged(self) -> GitError {
        GitError::Damaged(Box::new(self))
    }
}

impl From<GitError> for BuildError {
    fn from(error: GitError) -> BuildError {
        let is_retryable = matches!(error, GitError::NotFetched(_) | GitError::NoCluster | GitError::Damaged(_));
        BuildError::Git { error: Box::new(error), is_retryable }
    }
}
