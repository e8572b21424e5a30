//! Secrets: their versions, who uses them, and which nodes have the master key.
//!
//! This crate sees only sealed values. Groups and templates are pinned to versions of their secrets, so a new value is
//! rolled out and back like any other change. The node fills in the plain value when it starts a process or writes a file.

mod request;
pub mod rotation;
mod status;
mod uses;

pub use request::{Request, SecretError};
pub use status::{KeyProblem, SecretStatus, SecretsStatus, encrypts_store, problems, status};
pub use uses::{check, rights_needed};
pub(crate) use uses::{check_object, pins, users};
