//! HAProxy's files. They are in memory, so no private key reaches a disk, and a full disk does not stop a reload.

use super::Sockets;
use crate::decide::config::{Files, Map};
use regrow_model::observed::WorldError;
use regrow_node::secrets::MemoryFolder;
use regrow_node::{owner, program};
use std::fs::{self, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

pub(crate) const MAIN_FILE: &str = "haproxy.cfg";
const CHECKED_FILE: &str = "check.cfg";
const NAME: &str = "proxy";

/// Its packages create this user. `nobody` would share the private keys with other programs.
const USER: &str = "haproxy";
const CHECK_MAX: Duration = Duration::from_secs(60);

/// HAProxy may read it, and write only to `run` in it.
pub(crate) struct Folder {
    pub(super) path: PathBuf,
    /// HAProxy's user and group; `None`: the agent's, which is not root.
    pub(super) owner: Option<(u32, u32)>,
}

/// Why the folder or a file in it cannot be written. A file keeps its old content.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FolderError {
    #[error("{0}; install the package haproxy, or run `useradd --system {USER}`")]
    NoUser(WorldError),
    /// The node cannot provide a folder in memory.
    #[error(transparent)]
    Memory(WorldError),
    #[error("cannot create {}: {error}", path.display())]
    Create { path: PathBuf, error: io::Error },
    #[error("cannot write {}: {error}", path.display())]
    Write { path: PathBuf, error: io::Error },
}

/// Why a configuration has not passed HAProxy's check. A running HAProxy is not affected.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CheckError {
    /// HAProxy has found an error in the files, and gives this reason.
    #[error("HAProxy refuses its configuration: {0}; Regrow needs 2.6 or later, with Lua")]
    Refused(String),
    /// HAProxy did not start, or has failed without an alert.
    #[error("{output}; install the package haproxy, or leave this node out of `proxy.nodes`")]
    Program { output: String },
    #[error(transparent)]
    Folder(#[from] FolderError),
}

impl Folder {
    /// Creates the folder of the agent with this data folder, unless it is there.
    pub(crate) fn open(data: &Path) -> Result<Folder, FolderError> {
        let owner = rustix::process::geteuid().is_root().then(|| owner::ids(USER)).transpose();
        let owner = owner.map_err(FolderError::NoUser)?;
        let owner = owner.map(|(user, group)| (user.as_raw(), group.as_raw()));
        let mode = if owner.is_some() { 0o750 } else { 0o700 };
        let path = memory(data).create(NAME, mode).map_err(FolderError::Memory)?;
        let (run, (user, group)) = (path.join("run"), owner.unzip());
        let prepared =
            fs::create_dir_all(&run).and_then(|()| chown(&run, user, group)).and_then(|()| chown(&path, None, group));
        prepared.map_err(|error| FolderError::Create { path: run, error })?;
        Ok(Folder { path, owner })
    }

    pub(crate) fn remove(data: &Path) {
        memory(data).remove(|name| name == NAME);
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn sockets(&self) -> Sockets {
        Sockets::of(&self.path)
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.path.join(name).exists()
    }

    pub(crate) fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        fs::read(self.path.join(name))
    }

    pub(crate) fn write(&self, name: &str, content: &str) -> Result<(), FolderError> {
        let path = self.path.join(name);
        let written = regrow_sys::file::replace_with(&path, |file| {
            file.set_permissions(Permissions::from_mode(0o644))?;
            file.write_all(content.as_bytes())
        });
        written.map_err(|error| FolderError::Write { path, error })
    }

    pub(crate) fn write_files(&self, main: &str, files: &Files) -> Result<(), FolderError> {
        files
            .data
            .iter()
            .filter(|(name, _)| !self.has(name))
            .try_for_each(|(name, content)| self.write(name, content))?;
        self.write(main, &files.main)
    }

    pub(crate) fn write_map(&self, map: &Map) -> Result<(), FolderError> {
        self.write(map.file, &(map.lines.join("\n") + "\n"))
    }

    /// Removes the other files with this prefix. One that stays is removed the next time.
    pub(crate) fn retain(&self, prefix: &str, is_kept: impl Fn(&str) -> bool) {
        for entry in fs::read_dir(&self.path).into_iter().flatten().flatten() {
            if entry.file_name().to_str().is_some_and(|name| name.starts_with(prefix) && !is_kept(name)) {
                let _ = fs::remove_file(entry.path());
            }
        }
    }

    /// Lets HAProxy check a configuration, with the rights that it runs with.
    pub(crate) async fn check(&self, files: &Files) -> Result<(), CheckError> {
        self.write_files(CHECKED_FILE, files)?;
        // Their contents are of checked types. Those of a running HAProxy must stay.
        for map in files.maps.iter().filter(|map| !self.has(map.file)) {
            self.write_map(map)?;
        }
        let mut command = program::command("haproxy");
        command.args(["-W", "-c", "-f", CHECKED_FILE]).current_dir(&self.path);
        if let Some((user, group)) = self.owner {
            command.uid(user).gid(group);
        }
        let Err(output) = program::output(&mut command, &[], CHECK_MAX).await else { return Ok(()) };
        Err(match super::alert(&output) {
            Some(why) => CheckError::Refused(why.to_owned()),
            None => CheckError::Program { output },
        })
    }
}

fn memory(data: &Path) -> MemoryFolder {
    MemoryFolder::of(&data.canonicalize().unwrap_or_else(|_| data.to_owned()))
}
