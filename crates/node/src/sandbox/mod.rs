//! The sandbox of an app's processes. The launcher enters it just before it becomes the program.
//!
//! **Guarantees.** The program has the app's user and cannot gain privileges. It sees the system read-only, and of all other
//! files only those of its [`Sandbox`]. If a step fails, the program does not start. No further process stays beside it.
//!
//! Design: `docs/design/0076-sandbox.md`.

mod built_layers;
mod closed_folder;
mod data_tree;
mod error;
mod etc;
mod firewall;
mod layer;
mod links;
mod mount;
mod root;
pub(crate) mod share;
mod trusted_path;
mod written;

pub use built_layers::BuiltLayers;
pub(crate) use closed_folder::{is_closed, open_paths_to};
pub use data_tree::DataTree;
pub use firewall::{FirewallLease, Leases, SandboxFirewall};
pub use layer::Layer;
pub use links::{LinkPolicy, PinnedPath};
pub use share::build_memory_bytes;
pub(crate) use trusted_path::trusted_path;
pub use written::{WrittenFile, read_written, read_written_except};

use error::{SandboxError, cannot};
use regrow_model::sandbox::Sandbox;
use rustix::fs::{FileType, Mode};
use rustix::process::{geteuid, umask};
use std::io::{self, IsTerminal};

/// Moves this process, which must have one thread, into a sandbox. The caller then changes the user.
pub(crate) fn enter(sandbox: &Sandbox) -> Result<(), SandboxError> {
    if !geteuid().is_root() {
        return Err(SandboxError::NotRoot);
    }
    let oom_score = share::oom_score_adjustment(sandbox).to_string();
    std::fs::write("/proc/self/oom_score_adj", oom_score).map_err(cannot("set", "oom_score_adj"))?;
    if sandbox.build.is_some() {
        rustix::process::nice(share::BUILD_NICENESS).map_err(cannot("lower", "its priority"))?;
    }
    give_streams_to(sandbox.user_id()).map_err(cannot("change the owner of", "its standard streams"))?;
    // The folders on the way to the app's files must be open to its user.
    let inherited = umask(Mode::WGRP | Mode::WOTH);
    root::replace(sandbox)?;
    umask(inherited);
    rustix::thread::set_no_new_privs(true).map_err(cannot("set", "no_new_privs"))
}

/// The variables that tell a program who it runs as.
pub(crate) fn user_environment(sandbox: &Sandbox) -> [(&'static str, &str); 3] {
    [("HOME", etc::HOME), ("USER", sandbox.user_name()), ("LOGNAME", sandbox.user_name())]
}

/// Programs open them again by name, as `/dev/stderr`. `/dev/null` is the whole node's, and keeps its owner.
pub(crate) fn give_streams_to(user: u32) -> io::Result<()> {
    for stream in [rustix::stdio::stdin(), rustix::stdio::stdout(), rustix::stdio::stderr()] {
        let is_pipe = FileType::from_raw_mode(rustix::fs::fstat(stream)?.st_mode) == FileType::Fifo;
        if is_pipe || stream.is_terminal() {
            std::os::unix::fs::fchown(stream, Some(user), None)?;
        }
    }
    Ok(())
}
