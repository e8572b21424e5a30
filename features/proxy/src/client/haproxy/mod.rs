//! The HAProxy of this node: its files, its ports, its process and its sockets.

mod folder;
pub(crate) mod ports;
mod process;
mod sockets;

pub(crate) use folder::{CheckError, Folder, MAIN_FILE};
pub(crate) use process::Master;
pub(crate) use sockets::{Sockets, Worker};

/// The first reason in HAProxy's output, without its process id and the place in a generated file.
fn alert(output: &str) -> Option<&str> {
    let line = output.split("[ALERT]").nth(1)?.split("; [").next()?.lines().next()?;
    let text = line.split_once(": ").map_or(line, |(_, text)| text);
    Some(text.split_once(".cfg:").and_then(|(_, rest)| rest.split_once(": ")).map_or(text, |(_, reason)| reason))
}
