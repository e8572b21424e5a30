//! The root folder of a sandbox. It starts empty, so that a folder which nobody has thought of stays outside.

use super::built_layers::BuiltLayers;
use super::error::{SandboxError, cannot};
use super::layer::Layer;
use super::mount::{BindMount, MountMode, mount_empty, mount_new};
use super::trusted_path::trusted_path;
use super::{etc, share};
use nix::sched::{CloneFlags, unshare};
use regrow_model::app::LayerKind;
use regrow_model::sandbox::{APP_FOLDER, MANAGER_PROGRAM, STORE_ACCESS_FOLDER, Sandbox};
use rustix::mount::{MountFlags, MountPropagationFlags, UnmountFlags, mount_change, mount_remount, unmount};
use rustix::process::{chdir, chroot, pivot_root};
use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::io::{self, IsTerminal};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

/// The node's programs and libraries.
const PROGRAMS: [&str; 8] = ["/usr", "/bin", "/sbin", "/lib", "/lib32", "/lib64", "/opt", "/nix/store"];
/// Files that the system generates for all programs.
const GENERATED: [&str; 5] = [
    "/run/systemd/resolve",
    "/run/resolvconf",
    "/run/NetworkManager",
    "/var/cache/fontconfig",
    "/var/lib/ca-certificates",
];
/// Packaged servers expect these folders in `/run` for their sockets and pid files, and do not create them.
const RUN_FOLDERS: [&str; 6] = ["lock", "mysqld", "php", "postgresql", "redis", "valkey"];
const DEVICES: [&str; 6] = ["/dev/null", "/dev/zero", "/dev/full", "/dev/random", "/dev/urandom", "/dev/tty"];
const DEVICE_LINKS: [(&str, &str); 5] = [
    ("/dev/fd", "/proc/self/fd"),
    ("/dev/stdin", "/proc/self/fd/0"),
    ("/dev/stdout", "/proc/self/fd/1"),
    ("/dev/stderr", "/proc/self/fd/2"),
    ("/dev/ptmx", "pts/ptmx"),
];

/// Gives this process its own mounts, with only the files of a sandbox.
pub(super) fn replace(sandbox: &Sandbox) -> Result<(), SandboxError> {
    // The overlays are among the node's mounts, where the next process finds them.
    for release in &sandbox.releases {
        Layer::over(release.as_ref()).mount(sandbox).map_err(cannot("mount an overlay on", release))?;
    }
    let has_cgroup = crate::proc::own_cgroups().contains(&format!("/{}/", share::cgroup_name(sandbox)));
    let namespaces = CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWIPC | CloneFlags::CLONE_NEWCGROUP;
    unshare(namespaces).map_err(cannot("create", "its namespaces"))?;
    mount_change("/", MountPropagationFlags::PRIVATE | MountPropagationFlags::REC).map_err(cannot("unshare", "/"))?;
    let system = system_mounts()?;
    let built = built_mounts(sandbox)?;
    let own = own_mounts(sandbox)?;
    let of_manager = manager_mounts(sandbox)?;
    let system_links = PROGRAMS.into_iter().filter_map(|path| Some((path, link_into_usr(path)?)));
    let device_links = DEVICE_LINKS.map(|(path, target)| (path, PathBuf::from(target)));
    let links = Vec::from_iter(system_links.chain(device_links));

    enter_empty_root()?;
    create_run_folder()?;
    system.iter().try_for_each(BindMount::attach)?;
    links.iter().try_for_each(|(path, target)| symlink(target, path).map_err(cannot("create", path)))?;
    etc::create(sandbox).map_err(cannot("create", "/etc"))?;
    hidden_folders(sandbox).iter().filter(|folder| folder.is_dir()).try_for_each(mount_empty)?;
    mount_new("tmpfs", "/dev/shm", MountFlags::NODEV, c"mode=1777,size=25%")?;
    mount_new("devpts", "/dev/pts", MountFlags::NOEXEC, c"ptmxmode=666,mode=600,max=256")?;
    built.iter().chain(&own).chain(&of_manager).try_for_each(BindMount::attach)?;

    mount_new("sysfs", "/sys", MountFlags::RDONLY, c"")?;
    if has_cgroup {
        // Runtimes read their limits there.
        mount_new("cgroup2", "/sys/fs/cgroup", MountFlags::RDONLY, c"")?;
    }
    // This comes last: through /proc/1/root, a link of the app could lead root back to the node's files.
    mount_new("proc", "/proc", MountFlags::NOEXEC, c"hidepid=invisible")?;
    mount_remount("/", MountFlags::RDONLY | MountFlags::NOSUID | MountFlags::NODEV, "").map_err(cannot("restrict", "/"))
}

/// Each process has its own, so that the instances of a group do not share a pid file.
fn create_run_folder() -> Result<(), SandboxError> {
    mount_new("tmpfs", "/run", MountFlags::NODEV, c"mode=1777,size=64m")?;
    let fill = || {
        for folder in RUN_FOLDERS.map(|name| Path::new("/run").join(name)) {
            fs::create_dir(&folder)?;
            fs::set_permissions(&folder, Permissions::from_mode(0o1777))?;
        }
        fs::create_dir("/var")?;
        symlink("../run", "/var/run")?;
        symlink("../run/lock", "/var/lock")
    };
    fill().map_err(cannot("fill", "/run"))
}

fn system_mounts() -> Result<Vec<BindMount>, SandboxError> {
    let mut mounts = vec![BindMount::open("/etc", etc::OF_NODE, MountMode::ReadOnly)?];
    for folder in PROGRAMS.into_iter().chain(GENERATED) {
        if Path::new(folder).is_dir() && link_into_usr(folder).is_none() {
            mounts.push(BindMount::open(folder, folder, MountMode::ReadOnly)?);
        }
    }
    let is_mounted = |file: &Path| file.starts_with("/etc") || GENERATED.iter().any(|folder| file.starts_with(folder));
    if let Some(resolver) = fs::canonicalize("/etc/resolv.conf").ok().filter(|file| !is_mounted(file)) {
        mounts.push(BindMount::open(&resolver, &resolver, MountMode::ReadOnly)?);
    }
    for device in DEVICES {
        mounts.push(BindMount::open(device, device, MountMode::Device)?);
    }
    if io::stdin().is_terminal() {
        // ttyname(3) finds it there.
        mounts.push(BindMount::open("/proc/self/fd/0", "/dev/console", MountMode::Device)?);
    }
    Ok(mounts)
}

/// The target of a link such as `/bin`. Programs find their libraries by their real path, so it stays a link.
fn link_into_usr(path: &str) -> Option<PathBuf> {
    fs::read_link(path).ok().filter(|target| Path::new("/").join(target).starts_with("/usr"))
}

/// The fixed paths of a release that the nodes have built. Interpreters and scripts have those paths inside them.
fn built_mounts(sandbox: &Sandbox) -> Result<Vec<BindMount>, SandboxError> {
    let release = Path::new(sandbox.releases.first().ok_or(SandboxError::NoRelease)?);
    let layers = BuiltLayers::of(release);
    if !layers.exist() {
        return Ok(Vec::new());
    }
    let mut mounts = vec![BindMount::open(Layer::over(release).merged(), APP_FOLDER, MountMode::Writable)?];
    let mode = if sandbox.is_installer() { MountMode::Writable } else { MountMode::ReadOnly };
    for kind in [LayerKind::Runtime, LayerKind::Tools] {
        if let Some(folder) = layers.folder(kind) {
            mounts.push(BindMount::open(folder, kind.mount_point(), mode)?);
        }
    }
    Ok(mounts)
}

/// The files that only the sandbox of a database has.
fn manager_mounts(sandbox: &Sandbox) -> Result<Vec<BindMount>, SandboxError> {
    if !sandbox.app.is_managed {
        return Ok(Vec::new());
    }
    // The agent may not have filled it yet.
    let store_access = sandbox.app.store_access_folder();
    fs::create_dir_all(&store_access).map_err(cannot("create", &store_access))?;
    Ok(vec![
        BindMount::open(own_binary()?, MANAGER_PROGRAM, MountMode::ReadOnly)?,
        BindMount::open(store_access, STORE_ACCESS_FOLDER, MountMode::ReadOnly)?,
    ])
}

/// A file that an upgrade has replaced cannot be mounted, so this is its successor then. Source: proc_pid_exe(5).
fn own_binary() -> Result<String, SandboxError> {
    let path = std::env::current_exe().map_err(cannot("find", "Regrow's binary"))?;
    Ok(path.to_string_lossy().trim_end_matches(" (deleted)").to_owned())
}

/// A folder comes before those inside it.
fn own_mounts(sandbox: &Sandbox) -> Result<Vec<BindMount>, SandboxError> {
    let layer = Layer::over(sandbox.releases.first().ok_or(SandboxError::NoRelease)?.as_ref());
    let shared = Path::new(&sandbox.app.folder).join("shared");
    let real_shared = trusted_path(&shared)?;
    let mut sources = BTreeMap::from([
        (PathBuf::from("/tmp"), trusted_path(&layer.tmp())?),
        (PathBuf::from("/var/tmp"), trusted_path(&layer.tmp())?),
        (PathBuf::from(etc::HOME), trusted_path(&layer.home(sandbox))?),
    ]);
    if !sandbox.app.is_managed {
        sources.insert(shared.clone(), real_shared.clone());
    }
    for release in &sandbox.releases {
        sources.insert(release.into(), trusted_path(&Layer::over(release.as_ref()).merged())?);
    }
    for path in sandbox.paths.iter().map(Path::new) {
        let real = trusted_path(path)?;
        if !path.starts_with(&shared) {
            sources.insert(path.to_owned(), real);
        } else if !real.starts_with(&real_shared) {
            // The link to another disk is in `shared`, and needs its target.
            sources.insert(real.clone(), real);
        }
    }
    sources.iter().map(|(target, source)| BindMount::without_links(source, target, MountMode::Writable)).collect()
}

/// The folders of Regrow that can lie among the system's.
fn hidden_folders(sandbox: &Sandbox) -> [PathBuf; 2] {
    let app = Path::new(&sandbox.app.folder);
    let is_of_system = |folder: &Path| folder.parent().is_none_or(|above| above == "/" || above == "/usr");
    let all_apps = app.parent().filter(|folder| !is_of_system(folder));
    [Path::new(etc::OF_NODE).join(etc::OF_AGENT), all_apps.unwrap_or(app).to_owned()]
}

/// Source: pivot_root(2), "pivot_root(".", ".")".
fn enter_empty_root() -> Result<(), SandboxError> {
    // Any folder would do, and every node has this one.
    const OUTER: &str = "/proc";
    const INNER: &str = "/sandbox";
    mount_empty(OUTER)?;
    chdir(OUTER).map_err(cannot("enter", OUTER))?;
    pivot_root(".", ".").map_err(cannot("replace", "/"))?;
    unmount(".", UnmountFlags::DETACH).map_err(cannot("unmount", "/"))?;
    // In a chroot, no process can create a user namespace, in which it would have root's capabilities. Source: clone(2), EPERM.
    mount_empty(INNER)?;
    chroot(INNER).map_err(cannot("enter", INNER))?;
    chdir("/").map_err(cannot("enter", INNER))
}
