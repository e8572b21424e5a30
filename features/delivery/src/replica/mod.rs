//! A replica: a spec that runs beside the real one, in a copy of this machine.
//!
//! **Flow.** [`run`] starts this program again in new namespaces for processes, mounts and the network. There it calls
//! [`enter`], which lays a writable layer in memory over the machine's files (`root`), and starts a Docker of its own if the
//! spec has containers (`engine`). Then it runs an agent with the spec as [`adapt`] changes it.
//!
//! **Guarantees.** A replica has the ports and paths of the real cluster, and reaches neither that nor any other host. When its
//! first process ends, the kernel removes its processes, its network and its files.
//!
//! **Caveat.** It guards against accidents. A replica of root does not confine code that tries to get out.

mod adapt;
mod engine;
mod root;

pub use adapt::adapt;
pub(crate) use engine::remove_cgroups;

use regrow_build::error::{Cannot, Error, Result};
use regrow_build::scratch::{Leftover, MARK};
use regrow_build::{Scratch, bwrap, docker, program, say, tree};
use regrow_model::spec::Spec;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, ExitStatus};

/// The data folder of the replica's agent.
const DATA: &str = "/run/regrow-replica";
/// Files that [`run`] leaves for [`enter`].
const IMAGES: &str = "images.tar";
const IDS: &str = "ids.json";
const OUTER_MOUNTS: &str = "outer-mounts";
const OWN_MOUNTS: &str = "/proc/self/ns/mnt";

/// The ids of images by their names.
type Ids = BTreeMap<String, String>;

/// Runs this program in new namespaces, with `arguments` and one more: the folder for [`enter`].
pub fn run(scratch: &Scratch, spec: &Spec, arguments: &[OsString]) -> Result<ExitStatus> {
    let images: BTreeSet<&str> = adapt::images(spec).collect();
    if !images.is_empty() {
        if !is_root() {
            return Err(Error::Input(
                "a replica with containers starts a Docker of its own: run it as root".to_owned(),
            ));
        }
        scratch.remove_later_with(&Leftover::Cgroup(engine::cgroup(scratch.root())), crate::leftovers::remove)?;
        // The commands of `setup` may load the others.
        let mut ids: Ids =
            images.iter().filter_map(|it| Some((it.to_string(), docker::id(scratch, it).ok()?))).collect();
        // An archive keeps tags, but no digests.
        let found: Vec<&str> =
            ids.iter().map(|(name, id)| if name.contains('@') { id } else { name }.as_str()).collect();
        if !found.is_empty() {
            docker::save(scratch, &found, &scratch.root().join(IMAGES))?;
        }
        ids.retain(|name, _| name.contains('@'));
        tree::write(scratch.root(), IDS, &serde_json::json!(ids).to_string(), false)?;
    }
    let mounts = fs::read_link(OWN_MOUNTS).cannot("read", Path::new(OWN_MOUNTS))?;
    std::os::unix::fs::symlink(mounts, scratch.root().join(OUTER_MOUNTS)).cannot("write to", scratch.root())?;
    let own = std::env::current_exe().cannot("find", Path::new("/proc/self/exe"))?;

    let mut unshare = scratch.command("unshare");
    // These would lead to the real cluster.
    let is_connection = |name: &str| name != MARK && (name.starts_with("REGROW_") || name.starts_with("DOCKER_"));
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_str().is_some_and(is_connection)) {
        unshare.env_remove(name);
    }
    let mut path = bwrap::in_front_of_path(own.parent().unwrap_or(&own));
    path.push(format!(":{}", regrow_build::bwrap::SYSTEM_PATH));
    unshare.env_remove("NOTIFY_SOCKET").env_remove("TMPDIR").env("PATH", path);
    unshare.env("REGROW_DATA", DATA).env("DOCKER_HOST", engine::URL);
    unshare.env("REGROW_LOG", std::env::var_os("REGROW_LOG").unwrap_or_else(|| "error".into()));
    unshare.args(["--pid", "--fork", "--kill-child", "--mount-proc", "--net", "--ipc", "--uts"]);
    unshare.args((!is_root()).then_some("--map-root-user"));
    // The shell is the first process, and reaps orphans.
    unshare.args(["sh", "-c", r#""$@"; exit $?"#, "sh"]).arg(own).args(arguments).arg(scratch.root());
    program::spawn(unshare.stdin(std::process::Stdio::null()))?.wait().cannot("wait for", Path::new("unshare"))
}

/// In the process that [`run`] has started: moves into the copy of the machine, and to the spec's folder there. Images that
/// `spec` names by a digest get a tag instead.
///
/// `bytes_max`: the limit of all that the replica writes; default a quarter of the machine's memory.
pub fn enter(scratch: &Path, spec: &mut Spec, folder: &Path, bytes_max: Option<u64>) -> Result<()> {
    // With the mounts of the machine itself, it would replace the root of all its processes.
    let (outer, own) = (fs::read_link(scratch.join(OUTER_MOUNTS)).ok(), fs::read_link(OWN_MOUNTS).ok());
    if outer.is_none() || own.is_none() || outer == own {
        return Err(Error::Input("this is not the inside of a replica: use `regrow up --as NAME`".to_owned()));
    }
    let images = File::open(scratch.join(IMAGES)).ok();
    let ids: Ids = serde_json::from_slice(&fs::read(scratch.join(IDS)).unwrap_or_default()).unwrap_or_default();
    program::output(Command::new("ip").args(["link", "set", "lo", "up"]), "")?;
    root::replace(scratch, folder, bytes_max)?;
    for data in adapt::data_folders(spec, folder).filter(|data| data.is_dir()) {
        say(format!("{} starts empty", data.display()));
        root::hide(&data)?;
    }
    if adapt::images(spec).next().is_some() {
        engine::start(&engine::cgroup(scratch), images)?;
    }
    for image in spec.groups.values_mut().filter_map(|group| group.image.as_mut()) {
        if let Some(id) = ids.get(image) {
            *image = id.replace("sha256:", "regrow-replica:");
            program::output(Command::new("docker").args(["tag", id, image]), "")?;
        }
    }
    Ok(())
}

/// Runs a command of `replica.setup`.
pub fn set_up(words: &[String]) -> Result<()> {
    let Some((program, arguments)) = words.split_first() else { return Ok(()) };
    program::run(Command::new(program).args(arguments)).map_err(|error| error.of("setup"))
}

/// Whether this process has all users, and is not only root of a user namespace.
fn is_root() -> bool {
    let map = fs::read("/proc/self/uid_map").unwrap_or_default();
    rustix::process::geteuid().is_root() && String::from_utf8_lossy(&map).split_whitespace().nth(2) != Some("1")
}
