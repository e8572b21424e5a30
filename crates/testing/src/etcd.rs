//! Real etcd members (`etcd-server` on Debian).

use crate::{Process, free_ports};
use std::fs::File;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// How long a cluster may take to start. Far beyond what it takes.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// Attempts to start on ports that were free a moment ago.
const STARTS_MAX: usize = 5;

/// A cluster whose members are called `m0`, `m1` …, as are their data folders.
pub struct EtcdCluster {
    members: Vec<(Command, Option<Process>)>,
    /// The client URL of each member.
    pub urls: Vec<String>,
    /// It holds the data folders and `etcd.log`.
    pub folder: TempDir,
}

impl EtcdCluster {
    /// Starts a cluster and waits until it is healthy.
    pub fn start(size: usize) -> EtcdCluster {
        EtcdCluster::start_with(size, &[], |_| {})
    }

    /// The same with more flags, after `fill` has prepared the folder.
    pub fn start_with(size: usize, flags: &[&str], fill: impl Fn(&Path)) -> EtcdCluster {
        let attempt = |_| {
            let folder = tempfile::tempdir().expect("a folder");
            fill(folder.path());
            let mut cluster = EtcdCluster::launch(size, flags, folder);
            cluster.becomes_healthy().then_some(cluster)
        };
        (0..STARTS_MAX).find_map(attempt).expect("etcd starts")
    }

    fn launch(size: usize, flags: &[&str], folder: TempDir) -> EtcdCluster {
        let mut urls: Vec<String> =
            free_ports(2 * size).iter().map(|port| format!("http://127.0.0.1:{port}")).collect();
        let peers = urls.split_off(size);
        let initial: Vec<String> = peers.iter().enumerate().map(|(n, url)| format!("m{n}={url}")).collect();
        let log = File::create(folder.path().join("etcd.log")).expect("a log");
        let member = |n: usize| {
            let (mut command, name) = (Command::new("etcd"), format!("m{n}"));
            command.args(["--name", &name, "--log-level", "error", "--data-dir"]).arg(folder.path().join(&name));
            command.args(["--listen-client-urls", &urls[n], "--advertise-client-urls", &urls[n]]);
            command.args(["--listen-peer-urls", &peers[n], "--initial-advertise-peer-urls", &peers[n]]);
            command.args(["--initial-cluster", &initial.join(",")]).args(flags);
            command.stdout(log.try_clone().expect("a copy")).stderr(log.try_clone().expect("a copy"));
            let process = Process(command.spawn().expect("etcd starts"));
            (command, Some(process))
        };
        EtcdCluster { members: (0..size).map(member).collect(), urls, folder }
    }

    fn becomes_healthy(&mut self) -> bool {
        let start = Instant::now();
        let has_ended = |process: &mut Process| process.try_wait().expect("a child").is_some();
        while start.elapsed() < START_TIMEOUT
            && !self.members.iter_mut().flat_map(|member| &mut member.1).any(has_ended)
        {
            if self.urls.iter().zip(&self.members).all(|(url, member)| member.1.is_none() || is_healthy(url)) {
                return true;
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        std::io::copy(&mut File::open(self.folder.path().join("etcd.log")).expect("a log"), &mut std::io::stderr())
            .ok();
        false
    }

    /// Kills a member with SIGKILL.
    pub fn kill(&mut self, n: usize) {
        self.members[n].1.take().expect("it runs");
    }

    /// Starts a member that was killed, and waits until the cluster is healthy.
    pub fn restart(&mut self, n: usize) {
        self.members[n].1 = Some(Process(self.members[n].0.spawn().expect("etcd starts")));
        assert!(self.becomes_healthy(), "etcd is not healthy again");
    }
}

fn is_healthy(url: &str) -> bool {
    let ask = || {
        let (mut stream, mut response) = (TcpStream::connect(url.trim_start_matches("http://"))?, String::new());
        stream.set_read_timeout(Some(Duration::from_secs(5)))?;
        stream.write_all(b"GET /health HTTP/1.0\r\n\r\n")?;
        stream.read_to_string(&mut response).map(|_| response)
    };
    ask().is_ok_and(|response| response.contains(r#""health":"true""#))
}
