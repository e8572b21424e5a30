//! From source code to something that runs. Nothing here needs an agent.
//!
//! - [`build`]: commands with declared inputs and outputs, in a sandbox, with a cache.
//! - [`tool`]: pinned versions of programs, such as the one that `bazel` runs.
//! - [`app`]: an app with a Procfile and its dependencies; [`package`] and [`image`] pack it.
//! - [`packer`]: machine images on EC2, from Packer's templates.
//! - [`replica`]: a copy of the machine in which a spec is tested.
//!
//! Everything temporary belongs to a [`Scratch`], and is removed even after `kill -9`. Functions block, and the programs that
//! they start print to standard error.

pub mod api;
pub mod app;
mod bazel;
pub mod build;
mod bwrap;
pub mod cache;
pub mod cli;
mod confinement;
mod docker;
mod download;
mod error;
pub mod image;
pub mod package;
pub mod packer;
mod program;
pub mod replica;
mod scratch;
pub mod tool;
mod tree;

pub use error::Error;
pub use scratch::{Scratch, clean, clean_after};

/// A message for the user, on standard error.
fn say(text: impl std::fmt::Display) {
    use std::io::Write;
    let _ = writeln!(std::io::stderr(), "{text}");
}

/// Serves the results of builds.
pub fn start(agent: &regrow_agent::Agent) -> regrow_agent::Feature {
    let cache = cache::Cache::new(agent.data.join("cache"));
    cache.remove_uploads();
    regrow_agent::Feature { apis: vec![api::api(cache)], ..Default::default() }
}
