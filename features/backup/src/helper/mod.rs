//! The process in which a node runs restic: `regrow backup-helper`, with its order on standard input.
//!
//! It has mounts of its own, and its memory is not the agent's. It ends with its agent, together with all that it has started.

mod copy;
mod fetch;
mod keys;
mod maintenance;
mod passes;
mod scan;
mod sizes;
mod sqlite;
mod take;

use crate::client::restic::Restic;
use crate::database::dump::FoundServers;
use crate::error::{OrderError, cannot};
use crate::order::{DataPaths, Operation, Outcome};
use regrow_model::Name;
use regrow_node::sandbox::DataTree;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::process::{Signal, kill_current_process_group};
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::io;
use std::path::PathBuf;
use std::process::ExitCode;

pub(crate) use scan::file_time_now;

/// Its first argument.
pub const COMMAND: &str = "backup-helper";

/// The files of a test restore, in its scratch folder.
pub(crate) const RESTORED: &str = "restored";

/// Instances get the CPU first.
const NICENESS: i32 = 10;
/// When memory runs out, a backup is killed before any instance.
const OOM_SCORE_ADJUSTMENT: &str = "1000";

#[derive(Serialize, Deserialize)]
pub(crate) struct HelperInput {
    pub(crate) restic: Restic,
    /// The repository that [`Operation::Copy`] reads.
    pub(crate) source: Option<Restic>,
    pub(crate) operation: Operation,
    pub(crate) paths: DataPaths,
    pub(crate) servers: FoundServers,
    /// This node.
    pub(crate) host: Name,
    pub(crate) scratch: PathBuf,
}

/// Runs with the arguments after [`COMMAND`].
pub fn main(mut words: impl Iterator<Item = OsString>) -> ExitCode {
    let ended = match words.next() {
        Some(word) if word == sqlite::COMMAND => respond(sqlite::run),
        Some(_) => Err(io::ErrorKind::InvalidInput.into()),
        None => respond(carry_out),
    };
    regrow_client::exit::report(ended.map_err(regrow_client::exit::Failure::failed))
}

/// Reads a request as JSON from standard input, and writes the result.
fn respond<T: serde::de::DeserializeOwned, R: Serialize>(work: fn(T) -> R) -> io::Result<()> {
    let request = serde_json::from_reader(io::stdin().lock())?;
    Ok(serde_json::to_writer(io::stdout().lock(), &work(request))?)
}

fn carry_out(input: HelperInput) -> Result<Outcome, OrderError> {
    let HelperInput { mut restic, source, operation, paths, servers, host, scratch } = input;
    // Both are a courtesy, and a container may forbid them.
    let _ = rustix::process::nice(NICENESS);
    let _ = std::fs::write("/proc/self/oom_score_adj", OOM_SCORE_ADJUSTMENT);
    let root = scratch.join("mounts");
    let tree = DataTree::enter(&root).map_err(cannot("prepare", &root))?;
    std::thread::spawn(end_with_agent);
    match operation {
        Operation::Prepare { must_exist, worker_password } => {
            maintenance::prepare(&restic, must_exist, worker_password.as_deref())
        }
        Operation::Take { sources, parent, mode, tag } => {
            let mut labels = vec![format!("--host={host}")];
            labels.extend(tag.map(|tag| format!("--tag={tag}")));
            let snapshot = take::Snapshot::new(&tree, &scratch, &mode, &servers)?;
            snapshot.take(&restic, &sources, &paths, &labels, parent.as_deref())
        }
        Operation::Verify { backup, contents, .. } => maintenance::verify(&restic, &tree, &scratch, &backup, &contents),
        Operation::Copy { snapshot, .. } => copy::copy(&source.expect("a copy has a source"), restic, &snapshot),
        Operation::Unlock => restic.run_without_output(&mut restic.command(["unlock"])).map(|()| Outcome::Done),
        Operation::Prune { expired } => maintenance::prune(&mut restic, &expired),
        Operation::Fetch { backup, contents, suffix, mode, .. } => {
            fetch::fetch(&mut restic, &tree, &backup, &contents, &paths, &suffix, mode)
        }
    }
}

/// The agent reads standard output, so that pipe breaks when the agent is killed.
fn end_with_agent() {
    let output = io::stdout();
    let mut watched = [PollFd::new(&output, PollFlags::empty())];
    while poll(&mut watched, None) == Err(rustix::io::Errno::INTR) {}
    let _ = kill_current_process_group(Signal::KILL);
}
