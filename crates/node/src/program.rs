//! Runs a program for its output.

use crate::child::{Leftovers, Running, Stream};
use crate::exec::base_environment;
use regrow_model::limits::{OUTPUT_BYTES_MAX, TREE_BYTES_MAX};
use regrow_sys::error::reason;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::Duration;

/// Longest time of a program that does not use the network.
pub const LOCAL_TIMEOUT: Duration = Duration::from_secs(120);

/// Most output: the files of a commit, and a header for each.
const STDOUT_BYTES_MAX: usize = TREE_BYTES_MAX + (1 << 20);

/// Lines of git and ssh that say nothing about the cause.
const NOISE: [&str; 5] = ["hint:", "@", "Please make sure", "and the repository exists", "Could not read from remote"];

/// A program with `PATH` and `HOME` of the agent, and nothing else of its environment.
pub fn command(program: &str) -> Command {
    let mut command = Command::new(program);
    command.env_clear().envs(base_environment()).env("LC_ALL", "C").current_dir("/");
    command
}

/// Runs it with `input`, and returns its standard output. When the future is dropped, all that it started is killed.
///
/// Errors: its standard error on one line.
pub async fn output(command: &mut Command, input: &[u8], timeout: Duration) -> Result<Vec<u8>, String> {
    let (program, mut stdout, mut stderr) = (command.get_program().to_owned(), Vec::new(), Vec::new());
    let keep = |stream, bytes: &[u8]| {
        match stream {
            Stream::Out if stdout.len() + bytes.len() > STDOUT_BYTES_MAX => {
                return Err(io::Error::other("it prints too much"));
            }
            Stream::Out => stdout.extend(bytes),
            Stream::Err => stderr.extend(bytes.iter().take(OUTPUT_BYTES_MAX - stderr.len())),
        }
        Ok(())
    };
    let status = async {
        Running::start(command.stdin(Stdio::piped()).process_group(0), Stream::Err)?
            .finish(input, timeout, Leftovers::Kill, keep)
            .await
    };
    match (status.await, program.display()) {
        (Ok(Some(status)), _) if status.success() => Ok(stdout),
        (Ok(Some(status)), _) => Err(one_line(&stderr).unwrap_or_else(|| status.to_string())),
        (Ok(None), program) => Err(format!("`{program}` has not ended within {} s", timeout.as_secs())),
        (Err(error), program) if error.kind() == io::ErrorKind::NotFound => {
            Err(format!("the program `{program}` is not installed"))
        }
        (Err(error), program) => Err(format!("cannot run `{program}`: {}", reason(&error))),
    }
}

fn one_line(stderr: &[u8]) -> Option<String> {
    let text = String::from_utf8_lossy(stderr);
    let lines = text.lines().map(|line| line.trim().trim_start_matches("fatal: ").trim_end_matches('.'));
    let lines: Vec<&str> =
        lines.filter(|line| !line.is_empty() && !NOISE.iter().any(|it| line.starts_with(it))).collect();
    (!lines.is_empty()).then(|| lines.join("; "))
}
