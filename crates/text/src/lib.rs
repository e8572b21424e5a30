//! Text files and secrets as people save them.
//!
//! Editors add byte-order marks, Windows ends lines with CRLF, PowerShell writes UTF-16. Every file that a person wrote is
//! read by [`read`] or [`decode`], so that it means the same as a clean one, or is refused by a message that names the cause.
//!
//! - [`read`], [`decode`]: text with `\n` at the end of each line.
//! - [`read_exact`], [`decode_exact`]: the same with the line ends of the file, for what is copied into other files.
//! - [`pem`]: certificates and keys.
//! - [`Secret`]: a password, token or key, which no message can show.
//!
//! The rest is text that every part writes the same way: sizes, counts, tables, paths, URLs and words for a shell.

mod colours;
mod decode;
mod file;
mod message;
pub mod path;
pub mod pem;
mod secret;
pub mod shell;
mod size;
pub mod url;

pub use colours::without_colours;
pub use decode::{EncodingError, decode, decode_exact};
pub use file::{FileError, read, read_exact};
pub use message::{columns, counted, truncated};
pub use secret::Secret;
pub use size::{parse_size, size};

/// Bytes of the largest file that [`read`] takes: 64 MiB.
pub const FILE_BYTES_MAX: u64 = 64 << 20;
