//! The two guides to clusters, from three bare machines to their end, on hosts that are network namespaces. Each has
//! folders of its own, an sshd, and a shell that runs the page's commands as they stand.

use crate::support;
use crate::support::hosts::Hosts;
use crate::support::needs::{NAMESPACES, SSHD, WEB};
use crate::support::{guide, until};
use regrow_testing::needs;
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::Instant;

/// The machines of the page: n1, n2 …
const HOSTS: u8 = 5;

/// The host that the page calls `laptop`.
const LAPTOP: u8 = HOSTS;

/// What a shell prints after each command.
const MARK: &str = "----- the next one -----";

struct Machines {
    shells: BTreeMap<u8, Shell>,
    hosts: Hosts,
    folder: tempfile::TempDir,
}

/// A shell on a machine.
struct Shell {
    process: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl Machines {
    /// `installed`: the hosts that have Regrow.
    fn make(installed: &[u8]) -> Machines {
        let hosts = Hosts::make(HOSTS);
        let folder = tempfile::Builder::new().prefix("regrow-guide-").tempdir().expect("a folder");
        let mut machines = Machines { shells: BTreeMap::new(), hosts, folder };
        for key in ["host", "user"] {
            let words = ["-q", "-t", "ed25519", "-N", "", "-C", "test", "-f"];
            let made = Command::new("ssh-keygen").args(words).arg(machines.path(key)).status();
            assert!(made.expect("ssh-keygen runs").success());
        }
        installed.iter().for_each(|host| machines.install(*host));
        (1..=HOSTS).for_each(|host| machines.boot(host));
        machines
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Installs Regrow, and puts its next version into root's home.
    fn install(&self, host: u8) {
        let program = self.path("regrow");
        if !program.exists() {
            let stripped = Command::new("strip").arg("-o").arg(&program).arg(support::program()).status();
            assert!(stripped.expect("strip runs").success());
        }
        for folder in ["usr/local/bin", "root"].map(|name| self.path(&format!("n{host}/{name}"))) {
            std::fs::create_dir_all(&folder).expect("a folder");
            std::fs::hard_link(&program, folder.join("regrow")).expect("a link");
        }
    }

    /// Starts sshd and a shell.
    fn boot(&mut self, host: u8) {
        // What is mounted there, nobody else sees (ip-netns(8)).
        let mut command = self.hosts.command(host, "unshare");
        command.args(["--uts", "sh", "-c", r#"bash "$0" "$@" && cd /root && exec sh 2>&1"#]);
        command.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/cluster/boot.sh"));
        command.arg(self.path(&format!("n{host}"))).arg(format!("n{host}"));
        command.env_clear().env("HOME", "/root").env("LANG", "C.UTF-8").env("NO_COLOR", "1");
        command.env("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin");
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("a shell runs");
        let input = process.stdin.take().expect("piped");
        let output = BufReader::new(process.stdout.take().expect("piped"));
        self.shells.entry(host).insert_entry(Shell { process, input, output }).get_mut().run("true");
    }

    /// Everything on a machine ends at once, and the others notice it.
    fn power_off(&mut self, host: u8) {
        self.pids(host).into_iter().for_each(|pid| support::signal(pid, "KILL"));
        let mut shell = self.shells.remove(&host).expect("it was on");
        shell.process.wait().expect("it has ended");
        let other = *self.shells.keys().find(|other| **other != host).expect("another machine");
        let failed = format!("regrow serf members --status failed | grep -c '^n{host} '");
        until("its failure is noticed", || self.shell(other).run(&failed).starts_with('1').then_some(()));
    }

    /// The shell on a machine, which is switched on if it is off.
    fn shell(&mut self, host: u8) -> &mut Shell {
        if !self.shells.contains_key(&host) {
            self.boot(host);
        }
        self.shells.get_mut(&host).expect("it is on")
    }

    /// Runs a command of the page; what it prints. `reboot` and `poweroff` concern the test's machine alone.
    fn run(&mut self, host: u8, command: &str) -> String {
        match command {
            "poweroff" | "reboot" => self.power_off(host),
            _ => return self.shell(host).run(command),
        }
        String::new()
    }

    /// Processes of Regrow on all machines.
    fn agents(&self) -> Vec<u32> {
        let pids = (1..=HOSTS).flat_map(|host| self.pids(host));
        let is_ours =
            |pid: &u32| std::fs::read_link(format!("/proc/{pid}/exe")).is_ok_and(|program| program.ends_with("regrow"));
        pids.filter(is_ours).collect()
    }

    fn pids(&self, host: u8) -> Vec<u32> {
        let output = Command::new("ip").args(["netns", "pids", &self.hosts.name(host)]).output().expect("ip runs");
        String::from_utf8_lossy(&output.stdout).split_whitespace().filter_map(|pid| pid.parse().ok()).collect()
    }

    /// The logs of all agents.
    fn logs(&self) -> String {
        let read = |host, folder| std::fs::read_to_string(self.path(&format!("n{host}/{folder}/agent.log")));
        let log = |host| read(host, "root").or_else(|_| read(host, "var/lib/regrow")).unwrap_or_default();
        (1..=HOSTS).map(|host| format!("n{host}:\n{}\n", log(host))).collect()
    }
}

impl Shell {
    fn run(&mut self, command: &str) -> String {
        write!(self.input, "{{ {command}\n}} </dev/null\necho '{MARK}'\n").expect("the shell reads");
        let mut text = String::new();
        loop {
            let mut line = String::new();
            assert!(self.output.read_line(&mut line).expect("UTF-8") > 0, "the shell has ended: {command}: {text}");
            match line.strip_suffix(&format!("{MARK}\n")) {
                Some(last) => return text + last,
                None => text.push_str(&line),
            }
        }
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.logs());
        }
    }
}

#[test]
fn one_command_makes_a_cluster() {
    needs!(SSHD, NAMESPACES, WEB, "curl", "etcd", "strip", "sudo");
    follow("guide/cluster.md", Machines::make(&[LAPTOP]));
}

#[test]
#[ignore = "make soak: it loses four machines, one after the other"]
fn a_cluster_by_hand() {
    needs!(SSHD, NAMESPACES, WEB, "curl", "etcd", "strip", "sudo");
    follow("toolbox/cluster-by-hand.md", Machines::make(&[1, 2, 3, 4]));
}

fn follow(page: &str, mut machines: Machines) {
    for example in &guide::examples(page) {
        let host = example.host.strip_prefix('n').and_then(|number| number.parse().ok());
        let host = host.or((example.host == "laptop").then_some(LAPTOP));
        let host = host.unwrap_or_else(|| panic!("on which machine? {example:?}"));
        let start = Instant::now();
        let answer = machines.run(host, &example.command);
        eprintln!("{:>6} ms  {}$ {}\n{answer}", start.elapsed().as_millis(), example.host, example.command);
        example.check(page, &answer);
    }
    until("no agent runs at the end of the page", || machines.agents().is_empty().then_some(()));
}
