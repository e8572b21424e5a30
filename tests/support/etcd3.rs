//! `etcdctl` with API 3 on an agent with an etcd door, and real etcd members to compare it with.

use super::{Cluster, until};
use regrow_testing::{EtcdCluster, Process};
use serde_json::Value;
use std::io::{BufRead, BufReader, Write};
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::process::{ChildStdout, Command, Output, Stdio};

/// What `etcdctl` waits for an answer at most; far beyond what it takes.
const ANSWER: &str = "--command-timeout=60s";

/// The name of a real member, and of its data folder.
pub const MEMBER: &str = "m0";

/// `etcdctl` at an endpoint, working in a folder.
pub struct Ctl {
    pub endpoint: String,
    pub folder: PathBuf,
}

/// An agent with an etcd door on any free port.
pub struct Agent {
    pub cluster: Cluster,
    ctl: Ctl,
}

impl Deref for Agent {
    type Target = Ctl;

    fn deref(&self) -> &Ctl {
        &self.ctl
    }
}

impl Agent {
    pub fn start() -> Agent {
        Self::start_in(Cluster::empty())
    }

    /// The same in a folder that something was done with before.
    pub fn start_in(mut cluster: Cluster) -> Agent {
        cluster.start(&["agent", "--etcd", "127.0.0.1:0"]);
        let ctl = Ctl { endpoint: cluster.listener("etcd"), folder: cluster.folder.path().to_owned() };
        // What an agent writes when it starts must not come between what a test counts.
        until("the agent has told of its node", || {
            let keys = ctl.ok(&["get", "--prefix", "--keys-only", "/regrow/observed/node/"]);
            (!keys.trim().is_empty()).then_some(())
        });
        Agent { cluster, ctl }
    }

    /// Kills the agent with SIGKILL and starts it again.
    pub fn restart(&mut self) {
        self.cluster.kill_agent();
        std::fs::remove_file(self.cluster.path("data").join("doors.json")).expect("it is there");
        self.cluster.start(&["agent", "--etcd", "127.0.0.1:0"]);
        self.ctl.endpoint = self.cluster.listener("etcd");
    }
}

/// A real etcd of one member.
pub struct Etcd {
    _members: EtcdCluster,
    ctl: Ctl,
}

impl Deref for Etcd {
    type Target = Ctl;

    fn deref(&self) -> &Ctl {
        &self.ctl
    }
}

impl Etcd {
    pub fn start() -> Etcd {
        Self::start_on(|_| {})
    }

    /// The same on the folder [`MEMBER`] that is made by `fill` in the folder that it is given.
    pub fn start_on(fill: impl Fn(&Path)) -> Etcd {
        let members = EtcdCluster::start_with(1, &[], fill);
        let endpoint = members.urls[0].trim_start_matches("http://").to_owned();
        Etcd { ctl: Ctl { endpoint, folder: members.folder.path().to_owned() }, _members: members }
    }
}

impl Ctl {
    pub fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new("etcdctl");
        command.env("ETCDCTL_API", "3").arg("--endpoints").arg(&self.endpoint).arg(ANSWER).args(words);
        command.current_dir(&self.folder).stdin(Stdio::null());
        command
    }

    pub fn run(&self, words: &[&str]) -> Output {
        self.command(words).output().expect("etcdctl runs")
    }

    /// A command that must succeed; its standard output.
    pub fn ok(&self, words: &[&str]) -> String {
        let output = self.run(words);
        let (out, err) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        assert!(output.status.success(), "etcdctl {words:?}: {out}{err}");
        out.into_owned()
    }

    /// A command that must fail; all it says.
    pub fn fails(&self, words: &[&str]) -> String {
        let output = self.run(words);
        let said = [output.stdout, output.stderr].concat();
        let said = String::from_utf8_lossy(&said).into_owned();
        assert!(!output.status.success(), "etcdctl {words:?}: {said}");
        said
    }

    pub fn json(&self, words: &[&str]) -> Value {
        serde_json::from_str(&self.ok(&[words, &["-w", "json"]].concat())).expect("JSON")
    }

    pub fn revision(&self) -> i64 {
        self.json(&["get", "x"])["header"]["revision"].as_i64().expect("a revision")
    }

    /// A transaction as `etcdctl txn` reads it.
    pub fn txn(&self, text: &str) -> String {
        let mut child = self.command(&["txn"]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it runs");
        child.stdin.take().expect("piped").write_all(text.as_bytes()).expect("it reads");
        let output = child.wait_with_output().expect("it ends");
        assert!(output.status.success(), "{text}");
        String::from_utf8(output.stdout).expect("UTF-8")
    }

    /// A command that goes on.
    pub fn follow(&self, words: &[&str]) -> Follower {
        Follower::of(self.command(words))
    }
}

/// An `etcdctl` that runs until it is dropped.
pub struct Follower {
    pub child: Process,
    lines: BufReader<ChildStdout>,
}

impl Follower {
    pub fn of(mut command: Command) -> Follower {
        let mut child = command.stdout(Stdio::piped()).spawn().expect("etcdctl runs");
        let lines = BufReader::new(child.stdout.take().expect("piped"));
        Follower { child: Process(child), lines }
    }

    pub fn line(&mut self) -> String {
        let mut line = String::new();
        self.lines.read_line(&mut line).expect("it says something");
        line.trim_end().to_owned()
    }

    pub fn lines(&mut self, count: usize) -> Vec<String> {
        (0..count).map(|_| self.line()).collect()
    }
}
