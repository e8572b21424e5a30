//! The HAProxy of this node: its files, its ports, its process and its sockets.

mod folder;
pub(crate) mod old_workers;
pub(crate) mod ports;
mod process;
mod sockets;

pub(crate) use folder::{CheckError, Folder, MAIN_FILE};
pub(crate) use process::{Master, open_files_max};
pub(crate) use sockets::{Sockets, Worker};

use regrow_node::program;
use std::time::Duration;

/// Older ones may take the configuration, but hide the requests of their old workers.
const OLDEST: (u32, u32) = (2, 6);

/// The problem with the installed HAProxy, if it is too old.
pub(crate) async fn too_old() -> Option<String> {
    let output = program::output(program::command("haproxy").arg("-v"), &[], Duration::from_secs(10)).await.ok()?;
    let mut numbers = str::from_utf8(&output).ok()?.split_once("version ")?.1.split(['.', '-', ' ']);
    let (major, minor) = (numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?);
    ((major, minor) < OLDEST).then(|| {
        format!("HAProxy {major}.{minor} loses requests during changes; install {}.{} or later", OLDEST.0, OLDEST.1)
    })
}

/// The first reason in HAProxy's output, without its process id and the place in a generated file.
fn alert(output: &str) -> Option<&str> {
    let line = output.split("[ALERT]").nth(1)?.split("; [").next()?.lines().next()?;
    let text = line.split_once(": ").map_or(line, |(_, text)| text);
    Some(text.split_once(".cfg:").and_then(|(_, rest)| rest.split_once(": ")).map_or(text, |(_, reason)| reason))
}
