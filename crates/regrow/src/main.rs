//! The `regrow` binary: parse, load, wire, run.

pub(crate) mod cli;
mod features;

use std::process::ExitCode;

fn main() -> ExitCode {
    cli::main()
}

#[cfg(test)]
mod access_tests;
