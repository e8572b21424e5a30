//! Runs a script for a web request, within limits of time, memory and output. It gets no arguments, and no shell is involved.

use regrow_model::limits;
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_model::spec::ScriptFolder;
use regrow_node::child::{Leftovers, Running, Stream};
use regrow_node::error::{error, io_error};
use regrow_node::output::Output;
use regrow_node::{SandboxLauncher, ShimCommand};
use std::collections::BTreeMap;
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::{Command, Stdio};

/// Endings of the copies that editors and package managers leave behind.
const COPIES: [&str; 6] = ["~", ".bak", ".orig", ".dpkg-old", ".dpkg-dist", ".rpmsave"];
/// What a script has printed.
#[derive(Debug)]
pub(super) struct Printed {
    /// Headers and body.
    pub output: Vec<u8>,
    /// The beginning and the end of its standard error.
    pub errors: String,
}

/// The names of the scripts in a folder, sorted: its executable files, without hidden ones and copies. Reads the disk.
pub(super) fn list(folder: &Path) -> Vec<String> {
    let names =
        std::fs::read_dir(folder).into_iter().flatten().filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    let mut names: Vec<String> = names.filter(|name| is_script(folder, name)).collect();
    names.sort();
    names
}

/// Runs one of them. `program`: this binary; `settings.folder` is absolute. If the future is dropped, the script is killed.
///
/// Errors: `NotFound`, there is no such script; `Timeout`; others, it has failed.
pub(super) async fn run(
    program: &Path,
    settings: &ScriptFolder,
    name: &str,
    variables: &[(String, String)],
    body: &[u8],
) -> Result<Printed, WorldError> {
    let folder = Path::new(&settings.folder);
    check(folder, name)?;
    let mut command = command(program, settings, name, variables)?;
    let cannot = |source| WorldError { kind: WorldErrorKind::Other, ..io_error(format!("cannot run {name}"), &source) };
    let (mut output, mut errors, output_mib) = (Vec::new(), Output::new(limits::OUTPUT_BYTES_MAX), settings.output_mib);
    let keep = |stream, bytes: &[u8]| {
        match stream {
            Stream::Out if output.len() + bytes.len() > (output_mib as usize) << 20 => {
                return Err(io::Error::other(format!("it has printed more than {output_mib} MiB (output_mib)")));
            }
            Stream::Out => output.extend(bytes),
            Stream::Err => errors.add(bytes),
        }
        Ok(())
    };
    // The launcher makes the process group. It is killed when this thread ends, so this must not be a blocking task's.
    let script = Running::start(&mut command, Stream::Err).map_err(cannot)?;
    let status = script.finish(body, settings.timeout.0, Leftovers::Kill, keep).await.map_err(cannot)?;
    let late =
        || error(WorldErrorKind::Timeout, format!("{name} was killed after its timeout of {}", settings.timeout));
    let printed = Printed { output, errors: errors.text() };
    // Web servers ignore the exit code: that of a shell script is only that of its last command.
    match status.ok_or_else(late)? {
        status if status.code().is_none() => Err(error(WorldErrorKind::Other, format!("{name} ended by {status}"))),
        status if status.code() == Some(regrow_node::supervisor::NOT_RUN.into()) && printed.output.is_empty() => {
            tracing::warn!("cannot run {name}: {:?}", printed.errors.trim());
            Err(error(WorldErrorKind::Other, format!("cannot run {name}; the agent's log has the reason")))
        }
        _ => Ok(printed),
    }
}

/// The supervisor's launcher sets the limits. Before it, the shim's launcher changes the user.
fn command(
    program: &Path,
    settings: &ScriptFolder,
    name: &str,
    variables: &[(String, String)],
) -> Result<Command, WorldError> {
    let mut words = vec![
        program.display().to_string(),
        "supervisor".to_owned(),
        regrow_node::supervisor::LAUNCH.to_owned(),
        std::process::id().to_string(),
        settings.memory_mib.to_string(),
        Path::new(&settings.folder).join(name).display().to_string(),
    ];
    let mut environment = BTreeMap::from_iter(variables.iter().cloned().chain(settings.environment.clone()));
    if let Some(user) = &settings.user {
        regrow_node::owner::user(user).map_err(|unknown| error(WorldErrorKind::Refused, unknown.text))?;
        let shim = ShimCommand { program: program.to_owned(), arguments: vec!["shim".to_owned()] };
        let launcher = SandboxLauncher::as_user(&shim, user, &words, &settings.folder, environment);
        (words, environment) = (launcher.command, launcher.environment);
    }
    let mut command = Command::new(&words[0]);
    command.args(&words[1..]).current_dir(&settings.folder).stdin(Stdio::piped());
    command.env_clear().envs(regrow_node::exec::base_environment()).envs(environment);
    Ok(command)
}

pub(super) fn is_script(folder: &Path, name: &str) -> bool {
    let is_name = !name.starts_with('.') && !name.contains('/') && !COPIES.iter().any(|end| name.ends_with(end));
    is_name && folder.join(name).metadata().is_ok_and(|file| file.is_file() && file.mode() & 0o111 != 0)
}

fn check(folder: &Path, name: &str) -> Result<(), WorldError> {
    if !folder.is_dir() {
        return Err(error(WorldErrorKind::NotFound, "this node does not have the `folder` of these scripts"));
    }
    if !is_script(folder, name) {
        return Err(error(WorldErrorKind::NotFound, format!("this node has no executable script `{name}` there")));
    }
    let (path, mut start) = (folder.join(name), Vec::new());
    // A program may be executable and not readable.
    let _ = std::fs::File::open(&path).and_then(|file| file.take(256).read_to_end(&mut start));
    let first_line = start.split(|byte| *byte == b'\n').next().unwrap_or_default();
    let why = if is_open_to_all(&path) || path.canonicalize().is_ok_and(|target| is_open_to_all(&target)) {
        "every user may change it or a folder above it: run `chmod o-w` on them"
    } else if [&b"\xef\xbb\xbf"[..], b"\xff\xfe", b"\xfe\xff"].iter().any(|mark| start.starts_with(mark)) {
        "it begins with a byte-order mark: save it as UTF-8 without one"
    } else if first_line.starts_with(b"#!") && first_line.contains(&b'\r') {
        "it has Windows line ends: save it with LF"
    } else {
        return Ok(());
    };
    Err(error(WorldErrorKind::Refused, format!("cannot run {name}: {why}")))
}

/// Further up, a sticky folder such as `/tmp` does no harm: nobody can replace another's entry in it.
fn is_open_to_all(script: &Path) -> bool {
    let mut modes = script.ancestors().map(|path| path.metadata().map_or(0, |it| it.mode())).enumerate();
    modes.any(|(level, mode)| mode & 0o002 != 0 && (level < 2 || mode & 0o1000 == 0))
}
