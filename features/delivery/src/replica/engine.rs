//! The replica's own Docker. Its containers, networks and volumes are in the replica's namespaces, and end with them.

use regrow_build::error::{Cannot, Error, Result};
use regrow_build::{program, tree};
use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

pub(super) const URL: &str = "unix:///run/docker.sock";
const FOLDER: &str = "/run/regrow-docker";
const CGROUPS: &str = "/sys/fs/cgroup";

const START_TIMEOUT: Duration = Duration::from_secs(120);
/// Time for killed containers to leave their control groups.
const END_TIMEOUT: Duration = Duration::from_secs(20);
const POLL: Duration = Duration::from_millis(50);

/// The control group of the containers, which is the one thing that namespaces do not remove.
pub(super) fn cgroup(scratch: &Path) -> String {
    format!("regrow-replica-{}", scratch.file_name().unwrap_or_default().display())
}

/// Starts it, and loads the images of an archive.
pub(super) fn start(cgroup: &str, images: Option<File>) -> Result<()> {
    let folder = Path::new(FOLDER);
    tree::write(folder, "daemon.json", "{}", false)?;
    let log = folder.join("log");
    let mut dockerd = Command::new("dockerd");
    dockerd.arg("--config-file").arg(folder.join("daemon.json")).arg("--data-root").arg(folder.join("data"));
    dockerd.args([
        "--host",
        URL,
        "--exec-opt",
        "native.cgroupdriver=cgroupfs",
        "--cgroup-parent",
        &format!("/{cgroup}"),
    ]);
    let mut daemon = program::spawn(dockerd.stdout(Stdio::null()).stderr(File::create(&log).cannot("create", &log)?))?;
    let start = Instant::now();
    while !Path::new("/run/docker.sock").exists() || program::output(Command::new("docker").arg("version"), "").is_err()
    {
        if start.elapsed() > START_TIMEOUT || daemon.try_wait().is_ok_and(|ended| ended.is_some()) {
            let log = regrow_text::read(&log)?;
            return Err(Error::Failed(format!("its Docker did not start: {}", log.lines().last().unwrap_or_default())));
        }
        std::thread::sleep(POLL);
    }
    let Some(images) = images else { return Ok(()) };
    let mut load =
        program::spawn(Command::new("docker").args(["load", "--quiet"]).stdin(images).stdout(Stdio::null()))?;
    match load.wait() {
        Ok(ended) if ended.success() => Ok(()),
        _ => Err(Error::Failed("cannot copy the images into it: if it has no space left, raise --memory".to_owned())),
    }
}

/// Removes a control group at the top of cgroup v2, and in each hierarchy of v1.
pub(crate) fn remove_cgroups(name: &str) -> Result<()> {
    let hierarchies = fs::read_dir(CGROUPS).into_iter().flatten().flatten().map(|entry| entry.path());
    let start = Instant::now();
    for group in hierarchies.chain([CGROUPS.into()]).map(|top| top.join(name)) {
        while group.exists() {
            match remove_group(&group) {
                Err(error) if start.elapsed() > END_TIMEOUT => return Err(error).cannot("remove", &group),
                Err(_) => std::thread::sleep(POLL),
                Ok(()) => {}
            }
        }
    }
    Ok(())
}

fn remove_group(group: &Path) -> std::io::Result<()> {
    fs::read_dir(group)?.flatten().filter(|entry| entry.path().is_dir()).try_for_each(|it| remove_group(&it.path()))?;
    fs::remove_dir(group)
}
