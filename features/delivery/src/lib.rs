//! From source code to something that runs. Nothing here needs an agent.
//!
//! - [`build`]: commands with declared inputs and outputs, in a sandbox, with a cache.
//! - [`tool`]: pinned versions of programs, such as the one that `bazel` runs.
//! - [`cli`]: the commands for these, and for the packages and images of `regrow_build`.
//! - [`packer`]: machine images on EC2, from Packer's templates.
//! - [`replica`]: a copy of the machine in which a spec is tested.
//!
//! Everything temporary belongs to a [`regrow_build::Scratch`], and is removed even after `kill -9`. Functions block, and the programs that
//! they start print to standard error.

pub mod api;
mod bazel;
pub mod build;
pub mod cli;
mod confinement;
mod download;
mod leftovers;
pub mod packer;
pub mod replica;
pub mod tool;

/// Serves the results of builds.
pub fn start(agent: &regrow_agent::Agent) -> regrow_agent::Feature {
    let cache = regrow_build::cache::Cache::new(agent.data.join("cache"));
    cache.remove_uploads();
    regrow_agent::Feature { apis: vec![api::api(cache)], ..Default::default() }
}
