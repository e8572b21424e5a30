//! The `regrow` binary: parse, load, wire, run.

mod cli;
pub mod config;
mod quota;
mod runtime;

use std::process::ExitCode;

fn main() -> ExitCode {
    cli::main()
}
