//! A content-addressed folder of build results, in the form of Bazel's remote cache.
//!
//! **Shape.** `cas/SHA256` is a blob under the hash of its content. `ac/KEY` is an [`ActionResult`], which names blobs.
//! `max-size` has the size limit in bytes, if one was set.
//!
//! **Guarantees.** An entry appears whole or not at all, also after a crash or on a full disk. A blob is stored only under its
//! own hash. A result whose blobs are gone counts as missing. Several processes can use one folder at a time.

mod action_result;
mod flag;
mod folder;
mod sha256;
mod trim;

pub use action_result::ActionResult;
pub use flag::CacheFolder;
pub use folder::{Cache, CacheError, NewBlob};
pub use sha256::{Hasher, Sha256};
pub use trim::Usage;
