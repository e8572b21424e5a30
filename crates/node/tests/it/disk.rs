//! A disk that is soon full: a small file system in memory, which only root may mount.

use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

/// Its size.
const BYTES: u64 = 1 << 20;

/// A mounted small file system; unmounted at the end.
pub(crate) struct SmallDisk {
    mount: TempDir,
}

impl SmallDisk {
    pub(crate) fn new() -> SmallDisk {
        let mount = TempDir::new().expect("a folder");
        let mounted = Command::new("mount")
            .args(["-t", "tmpfs", "-o", &format!("size={BYTES},mode=755"), "tmpfs"])
            .arg(mount.path())
            .status();
        assert!(mounted.expect("mount runs").success());
        SmallDisk { mount }
    }

    pub(crate) fn path(&self) -> &Path {
        self.mount.path()
    }

    /// A folder on it.
    pub(crate) fn folder(&self) -> TempDir {
        TempDir::new_in(self.mount.path()).expect("a folder")
    }

    /// Takes all the space that is left.
    pub(crate) fn fill(&self) {
        let zeros = vec![0; 4 << 10];
        let mut file = std::fs::File::create(self.filler()).expect("a file");
        while std::io::Write::write_all(&mut file, &zeros).is_ok() {}
    }

    /// Gives it back.
    pub(crate) fn free(&self) {
        std::fs::remove_file(self.filler()).expect("the filler");
    }

    fn filler(&self) -> PathBuf {
        self.mount.path().join("filler")
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(self.mount.path()).status();
    }
}
