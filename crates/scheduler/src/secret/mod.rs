//! Secrets: their versions, who uses them, and which nodes have the master key.
//!
//! This crate sees only sealed values. Groups and templates are pinned to versions of their secrets, so a new value is
//! rolled out and back like any other change. The node fills in the plain value when it starts a process or writes a file.

mod error;
mod request;
pub mod rotation;
mod status;
mod uses;
mod validation;
pub mod variables;

pub use error::SecretError;
pub use request::Request;
pub use status::{KeyProblem, SecretStatus, SecretsStatus, encrypts_store, problems, status};
pub use uses::{rights_needed, users};
pub use validation::{check, check_object};
