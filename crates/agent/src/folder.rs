//! The data folder and its ownership.

use regrow_client::exit::Failure;
use std::fs::{File, TryLockError};
use std::io::Write;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// A data folder that is this agent's alone while this lives.
pub struct Folder {
    id: String,
    lock: File,
}

impl Folder {
    /// Tells this data folder from every other: the same after a restart. 36 characters of a UUID.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Tells the folder's lock from that of a copy, which has the same id: the kernel's boot id and the file's inode. An
    /// earlier agent with the same lock has ended for certain.
    pub(super) fn lock_id(&self) -> Option<String> {
        let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
        Some(format!("{}/{}", boot.trim(), self.lock.metadata().ok()?.ino()))
    }
}

/// Subfolders with secrets (values of keys, rendered files), closed even to users who may read the data folder.
const CLOSED: [&str; 2] = ["store", "templates"];

/// Files that a running agent locks.
const LOCKS: [&str; 3] = ["agent.id", "world.lock", "store/lock"];

/// How long an agent that starts waits for the previous one, which may still be stopping.
const PREVIOUS_MAX: Duration = Duration::from_secs(10);

/// Waits until no other agent uses the folder, so that an agent can be stopped and started in one line. If the other agent
/// stays, the locks refuse this one afterwards.
pub(super) async fn wait_for_previous(data: &Path) {
    let start = Instant::now();
    while is_in_use(data) && start.elapsed() < PREVIOUS_MAX {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Whether an agent uses the folder.
pub fn is_in_use(data: &Path) -> bool {
    LOCKS.into_iter().any(|name| {
        let file = File::open(data.join(name));
        file.is_ok_and(|file| matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)))
    })
}

/// Makes the folder if need be, and closes what others may not read although the folder was made by hand; its absolute path.
pub fn open(data: &Path) -> Result<PathBuf, Failure> {
    let refuse = |error: std::io::Error| {
        let hint = "name another with --data";
        Failure::failed(format!("cannot use the data folder {}: {error}", data.display())).with_hint(hint)
    };
    let make = |folder: &Path| std::fs::DirBuilder::new().recursive(true).mode(0o700).create(folder);
    make(data).map_err(refuse)?;
    for folder in CLOSED.map(|name| data.join(name)) {
        make(&folder)
            .and_then(|()| std::fs::set_permissions(&folder, std::fs::Permissions::from_mode(0o700)))
            .map_err(refuse)?;
    }
    data.canonicalize().map_err(refuse)
}

/// Takes the folder for this agent. The embedded store has its own lock; this one is for agents without.
pub fn claim(data: &Path) -> Result<Folder, Failure> {
    let path = data.join("agent.id");
    let refuse = |error: std::io::Error| Failure::failed(format!("cannot use {}: {error}", path.display()));
    let mut options = File::options();
    let lock = options.read(true).write(true).create(true).truncate(false).mode(0o600).open(&path).map_err(refuse)?;
    match lock.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => {
            return Err(Failure::failed(format!(
                "the data folder {} is in use by another agent or worker",
                data.display()
            )));
        }
        Err(TryLockError::Error(error)) => return Err(refuse(error)),
    }
    let kept = std::fs::read_to_string(&path).map_err(refuse)?;
    let kept = kept.trim();
    if !kept.is_empty() {
        return Ok(Folder { id: kept.to_owned(), lock });
    }
    // Source: proc(5), random/uuid: a new random UUID at each read.
    let id = std::fs::read_to_string("/proc/sys/kernel/random/uuid").map_err(refuse)?;
    (&lock).write_all(id.as_bytes()).and_then(|()| lock.sync_all()).map_err(refuse)?;
    Ok(Folder { id: id.trim().to_owned(), lock })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An agent that starts while the previous one is stopping waits until the folder is free.
    #[tokio::test]
    async fn the_previous_agent_may_still_be_stopping() {
        let data = tempfile::tempdir().expect("a folder");
        let previous = claim(data.path()).expect("it is free");
        assert!(claim(data.path()).is_err(), "it is in use");
        let waits = wait_for_previous(data.path());
        tokio::pin!(waits);
        let early = tokio::time::timeout(Duration::from_millis(1), &mut waits).await;
        assert!(early.is_err(), "it does not wait");
        drop(previous);
        waits.await;
        assert!(claim(data.path()).is_ok(), "it is free again");
    }
}
