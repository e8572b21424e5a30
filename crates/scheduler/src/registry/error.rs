//! Why a request to the registry is refused.

/// Why a request was refused: the caller's fault. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RegistryError {
    /// There is no such node, endpoint or check.
    #[error("{0}")]
    NotFound(String),
    /// It is beyond a limit, or conflicts with what is there.
    #[error("{0}")]
    Refused(String),
}
