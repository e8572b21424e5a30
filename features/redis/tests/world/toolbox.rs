//! The toolbox as a program of its own, which the tests run: it builds without the rest of Regrow.

use std::io::Write;
use std::process::ExitCode;

use clap::Parser;
use regrow_redis::cli::{Command, Io, run};

/// The Redis toolbox.
#[derive(Debug, Parser)]
struct Program {
    #[command(subcommand)]
    command: Command,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let mut io = Io::standard();
    let exit = match run(Program::parse().command, &mut io).await {
        Ok(exit) => exit,
        Err(failure) => {
            let _ = writeln!(io.err, "error: {}", failure.message());
            if let Some(hint) = failure.hint() {
                let _ = writeln!(io.err, "hint: {hint}");
            }
            failure.exit()
        }
    };
    ExitCode::from(exit.code())
}
