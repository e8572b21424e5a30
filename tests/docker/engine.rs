//! A Docker of a test's own, on a host of its own. Its files are in memory, in mounts that nobody else sees.

use crate::support::hosts::Hosts;
use crate::support::{Cluster, signal, until};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use tempfile::TempDir;

/// The image of `scripts/base-image.sh`, under the name that the example builds on.
pub(crate) const BASE: &str = "python:3-slim";

pub(crate) struct Engine {
    folder: TempDir,
    namespace: String,
    /// Keeps the mounts while Docker is restarted.
    mounts: Child,
    daemon: Option<Child>,
}

pub(crate) fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

impl Engine {
    /// Starts one without images.
    pub(crate) fn new(hosts: &Hosts, host: u8) -> Engine {
        let folder = tempfile::tempdir().expect("a folder");
        let script = "mkdir root && mount -t tmpfs -o size=4g none root && echo {} >daemon.json && exec sleep 3600";
        let mounts = Command::new("unshare").args(["-m", "sh", "-c", script]).current_dir(&folder).spawn();
        let mut engine =
            Engine { folder, namespace: hosts.name(host), mounts: mounts.expect("unshare runs"), daemon: None };
        until("its disk is mounted", || std::fs::read(engine.path("daemon.json")).ok().filter(|text| !text.is_empty()));
        engine.start(&[]);
        engine
    }

    pub(crate) fn with_base_image(self) -> Engine {
        self.sh(&format!("'{}/scripts/base-image.sh' {BASE}", repository().display()));
        self
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// A command on its host, in `folder`. `ip netns exec` would hide the control groups.
    pub(crate) fn command(&self, folder: &Path, program: &str) -> Command {
        let mut command = Command::new("nsenter");
        command.args([&format!("--net=/run/netns/{}", self.namespace), "-m", "-t", &self.mounts.id().to_string()]);
        command.args(["env", "-C"]).arg(folder).arg(program).stdin(Stdio::null());
        command.env("DOCKER_HOST", self.url()).env("DOCKER_CONFIG", self.path("config"));
        command
    }

    pub(crate) fn url(&self) -> String {
        format!("unix://{}", self.path("docker.sock").display())
    }

    /// Runs a line of shell on its host; its output, or why it failed.
    pub(crate) fn try_sh(&self, line: &str) -> Result<String, String> {
        let output = self.command(self.folder.path(), "sh").args(["-ec", line]).output().expect("a shell runs");
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
        if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
    }

    pub(crate) fn sh(&self, line: &str) -> String {
        self.try_sh(line).unwrap_or_else(|why| panic!("{line}: {why}"))
    }

    /// Builds an image of the example's server, with more lines for its Dockerfile.
    pub(crate) fn build(&self, name: &str, more: &str) {
        let examples = repository().join("examples");
        let dockerfile = std::fs::read_to_string(examples.join("docker/Dockerfile")).expect("the example");
        std::fs::write(self.path("Dockerfile"), dockerfile + more).expect("written");
        self.sh(&format!("docker build -q -t {name} -f Dockerfile '{}/web'", examples.display()));
    }

    /// Starts an agent on its host.
    pub(crate) fn start_agent(&self, cluster: &mut Cluster, flags: &[&str]) {
        let command = self.command(cluster.folder.path(), crate::support::program());
        cluster.start_by(command, &[&["agent"], flags].concat());
        until("the agent answers", || cluster.try_status());
    }

    /// All its containers by their short ids, also those that have ended.
    pub(crate) fn containers(&self) -> Vec<String> {
        self.sh("docker ps -aq | sort").lines().map(str::to_owned).collect()
    }

    pub(crate) fn start(&mut self, flags: &[&str]) {
        let log = std::fs::File::create(self.path("log")).expect("a log");
        let mut command = self.command(self.folder.path(), "dockerd");
        for (flag, name) in
            [("--config-file", "daemon.json"), ("--data-root", "root"), ("--exec-root", "run"), ("--pidfile", "pid")]
        {
            command.arg(flag).arg(self.path(name));
        }
        command.args(["-H", &self.url(), "--containerd-namespace", &self.namespace, "--debug"]).args(flags);
        self.daemon = Some(command.stdout(Stdio::null()).stderr(log).spawn().expect("dockerd starts"));
        until("Docker answers", || {
            let ended = self.daemon.as_mut().and_then(|daemon| daemon.try_wait().expect("a child"));
            assert!(ended.is_none(), "{}", self.sh("tail log"));
            self.try_sh("docker version").ok()
        });
    }

    pub(crate) fn stop(&mut self) {
        if let Some(mut daemon) = self.daemon.take() {
            signal(daemon.id(), "TERM");
            daemon.wait().expect("it ends");
        }
    }

    /// Kills everything on its host, and the containers.
    pub(crate) fn power_off(&mut self) {
        let script =
            r#"pids=$(ip netns pids "$0"); kill -STOP $pids; kill -9 $pids $(pgrep -P "$(echo $pids | tr ' ' ,)")"#;
        let _ = Command::new("sh").args(["-c", script, &self.namespace]).stderr(Stdio::null()).status();
        self.daemon.take().map(|mut daemon| daemon.wait());
        for file in ["pid", "run/containerd/containerd.pid"] {
            let _ = std::fs::remove_file(self.path(file));
        }
    }

    /// How many requests it has had since its start whose lines have this text.
    pub(crate) fn requests(&self, text: &str) -> usize {
        let log = std::fs::read_to_string(self.path("log")).expect("its log");
        log.lines().filter(|line| line.contains("Calling ") && line.contains(text)).count()
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        let _ = self.try_sh("docker ps -aq | xargs -r docker rm -f");
        self.power_off();
        let _ = self.mounts.kill();
        let _ = self.mounts.wait();
    }
}
