//! The reasons why a process gets no sandbox, or no closed port.

use crate::error::{error, kind_of};
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_sys::error::reason;
use std::io;
use std::path::{Path, PathBuf};

/// The program was not started.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SandboxError {
    #[error("a sandbox needs an agent that runs as root; start this node's agent as root")]
    NotRoot,
    #[error("cannot close the ports of its sandbox: {0}")]
    Firewall(FirewallError),
    #[error("cannot close its port to strangers: {0}. To leave it open, give the group `public: true`")]
    OpenPort(FirewallError),
    #[error("a sandbox needs the files of a release, and this command belongs to none")]
    NoRelease,
    #[error("the link {} may be the app's own, and could lead out of its sandbox; remove it, or use a bind mount", .0.display())]
    UntrustedLink(PathBuf),
    #[error("cannot set up its sandbox: cannot {verb} {}: {}{}", object.display(), reason(error), hint(error))]
    System { verb: &'static str, object: PathBuf, error: io::Error },
}

/// The firewall lacks the rules of a program.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FirewallError {
    /// With the message of the task that loads them.
    #[error("{0}")]
    Load(String),
    #[error("the rules were not loaded in time; see `regrow doctor`")]
    Timeout,
}

impl From<SandboxError> for WorldError {
    fn from(refusal: SandboxError) -> WorldError {
        let kind = match &refusal {
            SandboxError::NotRoot | SandboxError::UntrustedLink(_) => WorldErrorKind::Permission,
            SandboxError::Firewall(_) | SandboxError::OpenPort(_) => WorldErrorKind::Other,
            SandboxError::NoRelease => WorldErrorKind::NotFound,
            SandboxError::System { error, .. } => kind_of(error),
        };
        error(kind, refusal.to_string())
    }
}

/// For `map_err`: names the step that has failed.
pub(super) fn cannot<E: Into<io::Error>>(verb: &'static str, object: impl AsRef<Path>) -> impl Fn(E) -> SandboxError {
    move |error| SandboxError::System { verb, object: object.as_ref().to_owned(), error: error.into() }
}

fn hint(error: &io::Error) -> &'static str {
    use nix::libc::{EACCES, EINVAL, ENODEV, ENOSYS, EPERM};
    match error.raw_os_error() {
        Some(EACCES | EINVAL | ENODEV | ENOSYS | EPERM) => {
            "; a sandbox needs Linux 5.12, overlayfs on a local disk, and an agent that may mount"
        }
        _ => "",
    }
}
