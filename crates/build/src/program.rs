//! Running the programs that do the heavy work.

use crate::error::{Error, Result};
use std::io::{self, Write};
use std::process::{Child, Command, ExitStatus, Stdio};

/// Runs a program to its end. All its output goes to standard error, because standard output is for results.
pub fn status(command: &mut Command) -> Result<ExitStatus> {
    command.stdin(Stdio::null()).stdout(io::stderr()).status().map_err(|source| not_started(command, &source))
}

/// The same for a program that must succeed.
pub fn run(command: &mut Command) -> Result<()> {
    match status(command)? {
        ended if ended.success() => Ok(()),
        ended => Err(Error::Failed(format!("`{}` failed with {}", shown(command), ending(ended)))),
    }
}

/// Returns a program's output for `input`, which must fit into a pipe. Its standard error is shown only if it fails.
pub fn output(command: &mut Command, input: &str) -> Result<String> {
    let mut child = spawn(command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()))?;
    // A program that does not read its input reports the reason when it exits.
    let _ = child.stdin.take().map(|mut stdin| stdin.write_all(input.as_bytes()));
    let output = child.wait_with_output().map_err(|source| not_started(command, &source))?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned());
    }
    let program = command.get_program().display();
    let said = String::from_utf8_lossy(&output.stderr);
    Err(Error::Failed(format!("{program} failed with {}: {}", ending(output.status), said.trim())))
}

/// Starts a program.
pub fn spawn(command: &mut Command) -> Result<Child> {
    command.spawn().map_err(|source| not_started(command, &source))
}

/// As `exit code 2`.
pub fn ending(status: ExitStatus) -> String {
    status.code().map_or_else(|| status.to_string(), |code| format!("exit code {code}"))
}

/// The error for a program that cannot start, with the package that has it.
pub fn not_started(command: &Command, source: &io::Error) -> Error {
    let program = command.get_program().to_string_lossy();
    let package = match &*program {
        "bwrap" => "the package bubblewrap",
        "rpmbuild" => "the package rpm or rpm-build",
        "dpkg-deb" => "the package dpkg",
        "gpg" => "the packages gpg and gpg-agent",
        "ip" => "the package iproute2",
        _ => "it",
    };
    Error::Failed(match source.kind() {
        io::ErrorKind::NotFound => {
            format!("there is no program `{program}` here: install {package}; in a build, also name it in `programs`")
        }
        _ => format!("cannot run {program}: {source}"),
    })
}

fn shown(command: &Command) -> String {
    let words = Vec::from_iter([command.get_program()].into_iter().chain(command.get_args()));
    let launcher = words.iter().position(|word| std::path::Path::new(word).ends_with(regrow_model::app::LAUNCHER));
    words[launcher.map_or(0, |at| at + 1)..]
        .iter()
        .take(3)
        .map(|word| word.to_string_lossy())
        .collect::<Vec<_>>()
        .join(" ")
}
