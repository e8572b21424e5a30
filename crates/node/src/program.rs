//! Runs a program for its output.

use crate::exec::{Group, base_environment};
use regrow_model::limits::{OUTPUT_BYTES_MAX, TREE_BYTES_MAX};
use regrow_sys::error::reason;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::unix::pipe;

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
    let ran = tokio::time::timeout(timeout, run(command, input)).await;
    let program = command.get_program().display();
    match ran {
        Ok(Ok(result)) => result,
        Ok(Err(error)) if error.kind() == io::ErrorKind::NotFound => {
            Err(format!("the program `{program}` is not installed"))
        }
        Ok(Err(error)) => Err(format!("cannot run `{program}`: {}", reason(&error))),
        Err(_) => Err(format!("`{program}` has not ended within {} s", timeout.as_secs())),
    }
}

async fn run(command: &mut Command, input: &[u8]) -> io::Result<Result<Vec<u8>, String>> {
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0).spawn()?;
    let (Some(stdin), Some(stdout), Some(stderr)) = (child.stdin.take(), child.stdout.take(), child.stderr.take())
    else {
        unreachable!("all three are piped")
    };
    let mut group = Group::of(child);
    let mut stdin = pipe::Sender::from_owned_fd(stdin.into())?;
    // A program that fails need not read its input.
    let write = async move { _ = stdin.write_all(input).await };
    let ((), stdout, stderr) =
        tokio::join!(write, read(stdout.into(), STDOUT_BYTES_MAX + 1), read(stderr.into(), OUTPUT_BYTES_MAX));
    group.ended()?.ended().await;
    group.kill();
    let (status, stdout) = (group.status()?, stdout?);
    if stdout.len() > STDOUT_BYTES_MAX {
        return Err(io::Error::other("it prints too much"));
    }
    Ok(if status.success() { Ok(stdout) } else { Err(one_line(&stderr?).unwrap_or_else(|| status.to_string())) })
}

/// The first `limit` bytes. The rest is read too, so that the program does not block.
async fn read(pipe: OwnedFd, limit: usize) -> io::Result<Vec<u8>> {
    let (mut pipe, mut bytes) = (pipe::Receiver::from_owned_fd(pipe)?, Vec::new());
    (&mut pipe).take(limit as u64).read_to_end(&mut bytes).await?;
    tokio::io::copy(&mut pipe, &mut tokio::io::sink()).await?;
    Ok(bytes)
}

fn one_line(stderr: &[u8]) -> Option<String> {
    let text = String::from_utf8_lossy(stderr);
    let lines = text.lines().map(|line| line.trim().trim_start_matches("fatal: ").trim_end_matches('.'));
    let lines: Vec<&str> =
        lines.filter(|line| !line.is_empty() && !NOISE.iter().any(|it| line.starts_with(it))).collect();
    (!lines.is_empty()).then(|| lines.join("; "))
}
