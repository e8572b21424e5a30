//! The decisions of a build on a node: what it gets, which versions it installs, and which of its files are released.

mod output;
mod pins;
mod settings;

pub(crate) use output::{OutputRules, binaries_of};
pub(crate) use pins::{PackageRequest, Pins, recorded_key};
pub(crate) use settings::{BuildSettings, affects_installation, filled_in, secrets_in, variables_of};
