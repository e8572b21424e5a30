//! Builds an app from its source code. Nothing here needs an agent.
//!
//! [`app`] installs the dependencies of an app; [`package`] and [`image`] pack it.
//!
//! Everything temporary belongs to a [`Scratch`] in the [`cache`], and is removed even after `kill -9`. Functions block, and
//! the programs that they start print to standard error.

pub mod app;
pub mod bwrap;
pub mod cache;
pub mod conda;
pub mod docker;
pub mod error;
pub mod image;
pub mod package;
pub mod program;
pub mod scratch;
pub mod tree;

pub use error::Error;
pub use scratch::{Scratch, clean, clean_after};

/// A message for the user, on standard error.
pub fn say(text: impl std::fmt::Display) {
    use std::io::Write;
    let _ = writeln!(std::io::stderr(), "{text}");
}
