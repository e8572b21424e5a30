//! Encryption at rest, with AES-256-GCM and two tiers of keys. See `docs/design/0063-secrets.md`.
//!
//! Data is sealed with a data [`Key`]. A data key is stored only as a [`WrappedKey`], sealed with one of the
//! [`MasterKeys`], which Regrow never stores. Changing the master key wraps the data keys again and touches no data.
//!
//! [`EncryptedDisk`] encrypts the files of the embedded store and its [`snapshot`]s. All functions block.

mod disk;
mod file;
mod key;
mod master;
pub mod snapshot;
#[cfg(test)]
mod tests;

pub use disk::EncryptedDisk;
pub use key::{Key, WrappedKey};
pub use master::{MasterKeySource, MasterKeys};

/// The error for what cannot be decrypted or read.
fn invalid(text: impl Into<String>) -> std::io::Error {
    std::io::Error::new(std::io::ErrorKind::InvalidData, text.into())
}
