//! The HAProxy of this node: its files, its ports, its process and its sockets.

mod folder;
pub(crate) mod old_workers;
pub(crate) mod ports;
mod process;
mod sockets;

pub(crate) use folder::{CheckError, Folder, FolderError, MAIN_FILE};
pub(crate) use process::{Master, MasterError, open_files_max};
pub(crate) use sockets::{SocketError, Sockets, Worker};

use regrow_model::programs::{OLDEST_HAPROXY, ProgramVersion};
use regrow_node::program;
use std::time::Duration;

/// The problem with the installed HAProxy, if it is too old.
pub(crate) async fn too_old() -> Option<String> {
    let output = program::output(program::command("haproxy").arg("-v"), &[], Duration::from_secs(10)).await.ok()?;
    let version = ProgramVersion::find(str::from_utf8(&output).ok()?)?;
    (version < OLDEST_HAPROXY)
        .then(|| format!("HAProxy {version} loses requests during changes; install {OLDEST_HAPROXY} or later"))
}

/// The first reason in HAProxy's output, without its process id and the place in a generated file.
fn alert(output: &str) -> Option<&str> {
    let line = output.split("[ALERT]").nth(1)?.split("; [").next()?.lines().next()?;
    let text = line.split_once(": ").map_or(line, |(_, text)| text);
    Some(text.split_once(".cfg:").and_then(|(_, rest)| rest.split_once(": ")).map_or(text, |(_, reason)| reason))
}
