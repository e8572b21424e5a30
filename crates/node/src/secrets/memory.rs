//! An agent's folder in memory, for files with secrets.

use crate::error::{error, io_error};
use regrow_model::Digest;
use regrow_model::observed::{WorldError, WorldErrorKind};
use rustix::fs::{Access, access, statfs};
use std::fs::{self, DirBuilder, Permissions};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// `regrow-DIGEST` in `/run`, `$XDG_RUNTIME_DIR` or `/dev/shm`: the first that is a writable tmpfs.
#[derive(Clone, Debug)]
pub struct MemoryFolder(Option<PathBuf>);

impl MemoryFolder {
    /// The folder of the agent with this data folder. It is not created yet.
    pub fn of(data: &Path) -> MemoryFolder {
        let runtime = std::env::var_os("XDG_RUNTIME_DIR").filter(|_| !rustix::process::geteuid().is_root());
        let mut places = ["/run".into()].into_iter().chain(runtime).chain(["/dev/shm".into()]).map(PathBuf::from);
        let is_tmpfs =
            |place: &Path| statfs(place).is_ok_and(|it| i128::from(it.f_type) == i128::from(nix::libc::TMPFS_MAGIC));
        let place = places.find(|place| is_tmpfs(place) && access(place, Access::WRITE_OK).is_ok());
        MemoryFolder(
            place.map(|place| place.join(format!("regrow-{}", Digest::of([data.as_os_str().as_encoded_bytes()])))),
        )
    }

    /// The folder of this user's commands that run without an agent.
    pub fn of_user() -> MemoryFolder {
        MemoryFolder::of(format!("user {}", rustix::process::geteuid().as_raw()).as_ref())
    }

    /// Creates a folder in it.
    pub fn create(&self, name: &str, mode: u32) -> Result<PathBuf, WorldError> {
        let no_tmpfs = || error(WorldErrorKind::Other, "files with secrets need a tmpfs at /run or /dev/shm");
        let top = self.0.as_ref().ok_or_else(no_tmpfs)?;
        for (folder, mode) in [(top.clone(), 0o711), (top.join(name), mode)] {
            let cannot = |source| io_error(format!("cannot create {}", folder.display()), &source);
            DirBuilder::new().recursive(true).mode(0o700).create(&folder).map_err(cannot)?;
            if !is_ours(&folder) {
                return Err(error(
                    WorldErrorKind::Permission,
                    format!("another user has created {}; remove it", folder.display()),
                ));
            }
            fs::set_permissions(&folder, Permissions::from_mode(mode)).map_err(cannot)?;
        }
        Ok(top.join(name))
    }

    /// Removes the folders with these names.
    pub fn remove(&self, which: impl Fn(&str) -> bool) {
        let entries = self.0.iter().filter(|top| is_ours(top)).flat_map(fs::read_dir).flatten().flatten();
        for entry in entries.filter(|entry| entry.file_name().to_str().is_some_and(&which)) {
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

fn is_ours(folder: &Path) -> bool {
    folder.symlink_metadata().is_ok_and(|it| it.is_dir() && it.uid() == rustix::process::geteuid().as_raw())
}
