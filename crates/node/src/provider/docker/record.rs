//! A container's record on disk: `DATA/instances/<id>/container.json`. Docker has the rest, and finds containers by
//! their labels; this file says what to look for, and how a container ended that Docker no longer lists.

use crate::durable;
use crate::provider::process::record::Folder;
use regrow_model::Time;
use regrow_model::container::RunningContainer;
use regrow_model::process::{Exit, LogKeep};
use serde::{Deserialize, Serialize};
use std::io;
use std::path::PathBuf;

/// The container of a slot, or the last one that it had.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct State {
    /// Which incarnation.
    pub incarnation: u64,
    /// The container; `None` while it is being created.
    pub(super) container: Option<RunningContainer>,
    /// `/proc/sys/kernel/random/boot_id`: process ids say nothing about another boot.
    pub(super) boot: String,
    /// The retention settings for its output.
    pub logs: LogKeep,
    /// The secrets that are masked in its output.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<regrow_model::secret::SecretVersion>,
    /// A mounted path of a deployed commit, whose decrypted files are masked too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<String>,
    /// When its start began.
    pub since: Time,
    /// The port inside that is published.
    pub port: Option<u16>,
    /// The `STOPSIGNAL` of its image.
    pub(super) stop_signal: Option<String>,
    /// How it ended.
    pub exit: Option<Exit>,
}

impl State {
    /// The container, when its first process is alive.
    pub(super) fn alive(&self) -> Option<RunningContainer> {
        let is_of_this_boot = !crate::proc::boot().is_ok_and(|boot| boot != self.boot);
        let container = self.container.filter(|_| is_of_this_boot && self.exit.is_none())?;
        crate::proc::is_alive(container.process).then_some(container)
    }
}

/// Whether the slot surely has no container that runs.
pub(crate) fn is_over(folder: &Folder) -> bool {
    read(folder).is_ok_and(|state| state.is_none_or(|state| state.alive().is_none()))
}

/// The first process of the slot's container, if it runs.
pub(crate) fn process(folder: &Folder) -> Option<regrow_model::process::ProcessId> {
    Some(read(folder).ok()??.alive()?.process)
}

fn file(folder: &Folder) -> PathBuf {
    folder.path().join("container.json")
}

/// Reads a slot's state; `None`: it never had a container. An error says nothing about what runs there.
pub(super) fn read(folder: &Folder) -> io::Result<Option<State>> {
    durable::try_read_json(&file(folder))
}

pub(super) fn write(folder: &Folder, state: &State) -> io::Result<()> {
    std::fs::create_dir_all(folder.path())?;
    durable::write_json(&file(folder), state)
}
