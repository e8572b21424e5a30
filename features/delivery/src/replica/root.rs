//! The replica's files: those of the machine, below a writable layer in memory.
//!
//! Sockets of the machine cannot be connected to through such a layer, and `/run` is new.

use regrow_build::error::{Cannot, Error, Result};
use regrow_build::program;
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The kernel's own folders, and those with a mount for each container.
const NOT_COPIED: [&str; 7] =
    ["/proc", "/sys", "/dev", "/run", "/var/lib/docker", "/var/lib/containerd", "/var/lib/kubelet"];

/// Largest file that is copied where no layer can show it, such as `/etc/hosts` in a container.
const COPIED_BYTES_MAX: u64 = 1 << 20;

struct Layers {
    /// Holds all that the replica writes.
    memory: PathBuf,
    root: PathBuf,
    mounts: Vec<PathBuf>,
    count: usize,
}

/// Makes the copy the root of this mount namespace, and `folder` the working directory.
pub(super) fn replace(scratch: &Path, folder: &Path, bytes_max: Option<u64>) -> Result<()> {
    let (memory, mounts) = (scratch.join("memory"), mount_points()?);
    let size = format!("mode=755,size={}", bytes_max.map_or("25%".to_owned(), |bytes| bytes.to_string()));
    mount(&["-t", "tmpfs", "-o", &size], "replica".as_ref(), &memory)?;
    let mut layers = Layers { root: memory.join("root"), memory, mounts, count: 0 };
    let root = layers.root.clone();
    // Only a mount can become the root.
    mount(&["--bind"], &root, &root)?;
    layers.cover(Path::new("/"))?;
    mount(&["-t", "proc"], "proc".as_ref(), &root.join("proc"))?;
    for name in ["sys", "dev"] {
        mount(&["--rbind"], &Path::new("/").join(name), &root.join(name))?;
    }
    for (name, mode) in [("run", 0o755), ("dev/shm", 0o1777)] {
        mount(&["--bind"], &layers.folder(mode)?, &root.join(name))?;
    }
    // A user who is not root can write to a layer only where its top is the user's own.
    if !super::is_root() || NOT_COPIED.iter().any(|other| folder.starts_with(other)) {
        layers.overlay(folder).map_err(|error| error.of(format!("cannot copy {}", folder.display())))?;
    }
    let old = root.join("run/old");
    fs::create_dir(&old).cannot("create", &old)?;
    program::output(Command::new("pivot_root").args([&root, &old]), "")?;
    std::env::set_current_dir(folder).cannot("find the copy of", folder)?;
    program::output(Command::new("umount").args(["--no-mtab", "--lazy", "/run/old"]), "").map(drop)
}

/// After [`replace`]: makes a folder look empty.
pub(super) fn hide(folder: &Path) -> Result<()> {
    let empty = tempfile::tempdir_in("/run").cannot("write to", Path::new("/run"))?.keep();
    imitate(folder, &empty)?;
    mount(&["--bind"], &empty, folder)
}

impl Layers {
    /// Shows a path of the machine, with all that is mounted below it.
    fn cover(&mut self, path: &Path) -> Result<()> {
        let (Ok(metadata), target) = (path.symlink_metadata(), self.target(path)) else { return Ok(()) };
        if NOT_COPIED.iter().any(|other| path.starts_with(other)) {
            return Ok(());
        }
        if let Ok(link) = path.read_link() {
            return std::os::unix::fs::symlink(link, &target).cannot("copy", path);
        }
        if !metadata.is_dir() {
            // Files that the user cannot read are missing from the copy.
            let _ = (metadata.is_file() && metadata.len() <= COPIED_BYTES_MAX).then(|| fs::copy(path, &target));
            return Ok(());
        }
        let below: Vec<PathBuf> =
            self.mounts.iter().filter(|it| it.starts_with(path) && *it != path).cloned().collect();
        let next: Vec<PathBuf> = match self.overlay(path) {
            Ok(()) => {
                let is_nearest = |it: &&PathBuf| !below.iter().any(|above| it.starts_with(above) && above != *it);
                below.iter().filter(is_nearest).cloned().collect()
            }
            // In a user namespace a layer cannot lie on a folder with mounts below it.
            Err(_) if !below.is_empty() => {
                fs::read_dir(path).into_iter().flatten().flatten().map(|it| it.path()).collect()
            }
            Err(error) if path == Path::new("/usr") => return Err(error.of("this kernel cannot make the copy of /usr")),
            // Such as the FAT of a boot partition.
            Err(_) => Vec::new(),
        };
        next.iter().try_for_each(|path| self.cover(path))
    }

    fn overlay(&mut self, path: &Path) -> Result<()> {
        let (upper, work, target) = (self.folder(0o755)?, self.folder(0o700)?, self.target(path));
        imitate(path, &upper)?;
        fs::create_dir_all(&target).cannot("create", &target)?;
        let attributes = if super::is_root() { "" } else { ",userxattr" };
        // Options cannot have paths with commas or colons, so the lower one is the working directory.
        let options = format!("lowerdir=.,upperdir={},workdir={}{attributes}", upper.display(), work.display());
        let mut command = Command::new("mount");
        command.args(["--no-mtab", "-t", "overlay", "-o", &options, "overlay"]).arg(target).current_dir(path);
        program::output(&mut command, "").map(drop)
    }

    /// A new folder in memory.
    fn folder(&mut self, mode: u32) -> Result<PathBuf> {
        self.count += 1;
        let path = self.memory.join(self.count.to_string());
        fs::create_dir(&path)
            .and_then(|()| fs::set_permissions(&path, PermissionsExt::from_mode(mode)))
            .cannot("create", &path)?;
        Ok(path)
    }

    fn target(&self, path: &Path) -> PathBuf {
        self.root.join(path.strip_prefix("/").unwrap_or(path))
    }
}

/// Gives a folder the mode of another, and its owner if this process may.
fn imitate(original: &Path, folder: &Path) -> Result<()> {
    let metadata = original.metadata().cannot("read", original)?;
    let _ = std::os::unix::fs::chown(folder, Some(metadata.uid()), Some(metadata.gid()));
    fs::set_permissions(folder, metadata.permissions()).cannot("change the mode of", folder)
}

fn mount(options: &[&str], source: &Path, target: &Path) -> Result<()> {
    fs::create_dir_all(target).cannot("create", target)?;
    program::output(Command::new("mount").arg("--no-mtab").args(options).args([source, target]), "").map(drop)
}

/// Source: proc_pid_mountinfo(5).
fn mount_points() -> Result<Vec<PathBuf>> {
    let table =
        fs::read("/proc/self/mountinfo").map_err(|error| Error::Failed(format!("cannot list mounts: {error}")))?;
    let unescaped = |path: &str| path.replace(r"\040", " ").replace(r"\011", "\t").replace(r"\134", r"\").into();
    let mut all: Vec<PathBuf> =
        String::from_utf8_lossy(&table).lines().filter_map(|line| line.split(' ').nth(4)).map(unescaped).collect();
    all.sort();
    all.dedup();
    Ok(all)
}
