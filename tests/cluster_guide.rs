//! The page `cluster.md` of the guide, from three bare machines to their end, on hosts that are network namespaces. Each has
//! folders of its own, an sshd, and a shell that runs the page's commands as they stand.

use crate::support;
use crate::support::hosts::Hosts;
use crate::support::needs::{NAMESPACES, SSHD, WEB};
use crate::support::{guide, until};
use regrow_testing::needs;
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::Instant;

const PAGE: &str = "cluster.md";

/// The machines of the page: n1, n2 …
const HOSTS: u8 = 4;

/// Folders that each machine has for itself.
const OWN: [(&str, &str); 5] =
    [("root", "/root"), ("lib", "/var/lib"), ("backups", "/var/backups"), ("bin", "/usr/local/bin"), ("srv", "/srv")];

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
    fn make() -> Machines {
        let hosts = Hosts::make(HOSTS);
        // What sshd drops its rights in; Debian's service makes it.
        std::fs::create_dir_all("/run/sshd").expect("/run/sshd");
        let folder = tempfile::Builder::new().prefix("regrow-guide-").tempdir().expect("a folder");
        let mut machines = Machines { shells: BTreeMap::new(), hosts, folder };
        for key in ["host", "user"] {
            let words = ["-q", "-t", "ed25519", "-N", "", "-C", "test", "-f"];
            let made = Command::new("ssh-keygen").args(words).arg(machines.path(key)).status();
            assert!(made.expect("ssh-keygen runs").success());
        }
        (1..=HOSTS).for_each(|host| machines.install(host));
        (1..=HOSTS).for_each(|host| machines.boot(host));
        machines
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// A machine as the page expects it: root may use ssh to the others, and Regrow is installed. Its next version is in
    /// root's home.
    fn install(&self, host: u8) {
        let own = |name: &str| self.path(&format!("n{host}")).join(name);
        for (name, _) in OWN {
            std::fs::create_dir_all(own(name)).expect("a folder");
        }
        let ssh = own("root/.ssh");
        std::fs::create_dir(&ssh).expect("a folder");
        for path in [&own("root"), &ssh] {
            std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o700)).expect("closed");
        }
        std::fs::copy(self.path("user"), ssh.join("id_ed25519")).expect("a key");
        std::fs::copy(self.path("user.pub"), ssh.join("authorized_keys")).expect("a key");
        let public = std::fs::read_to_string(self.path("host.pub")).expect("a key");
        std::fs::write(ssh.join("known_hosts"), format!("10.77.0.* {public}")).expect("written");
        let program = self.path("regrow");
        if !program.exists() {
            std::fs::copy(support::program(), &program).expect("a copy");
        }
        for to in ["bin/regrow", "root/regrow"] {
            std::fs::hard_link(&program, own(to)).expect("a link");
        }
    }

    /// Starts sshd and a shell.
    fn boot(&mut self, host: u8) {
        let own = self.path(&format!("n{host}"));
        // What is mounted there, nobody else sees (ip-netns(8)).
        let mounts = OWN.map(|(name, at)| format!("mount --bind {} {at}", own.join(name).display())).join(" && ");
        let options = "-o Subsystem='sftp internal-sftp' -o StrictModes=no -o UsePAM=no -o PermitRootLogin=yes";
        let sshd = format!("/usr/sbin/sshd -f /dev/null -h {} -o PidFile=none {options}", self.path("host").display());
        let mut command = self.hosts.command(host, "sh");
        command.arg("-c").arg(format!("{mounts} && {sshd} && cd /root && exec sh 2>&1"));
        command.env_clear().env("HOME", "/root").env("LANG", "C.UTF-8").env("NO_COLOR", "1");
        command.env("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin");
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("a shell runs");
        let input = process.stdin.take().expect("piped");
        let output = BufReader::new(process.stdout.take().expect("piped"));
        self.shells.insert(host, Shell { process, input, output });
    }

    /// Everything on a machine ends at once, and the others notice it.
    fn power_off(&mut self, host: u8) {
        self.pids(host).into_iter().for_each(|pid| support::signal(pid, "KILL"));
        let mut shell = self.shells.remove(&host).expect("it was on");
        shell.process.wait().expect("it has ended");
        let other = *self.shells.keys().find(|other| **other != host).expect("another machine");
        let failed = format!("regrow members --status failed | grep -c '^n{host} '");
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
        let log = |host| std::fs::read_to_string(self.path(&format!("n{host}/root/agent.log"))).unwrap_or_default();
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
fn three_machines_become_a_cluster() {
    needs!(SSHD, NAMESPACES, WEB, "curl", "etcd");
    let mut machines = Machines::make();
    let examples = guide::examples(PAGE);
    for example in &examples {
        let host = example.host.strip_prefix('n').and_then(|number| number.parse().ok());
        let host = host.unwrap_or_else(|| panic!("on which machine? {example:?}"));
        let start = Instant::now();
        let answer = machines.run(host, &example.command);
        eprintln!("{:>6} ms  n{host}$ {}\n{answer}", start.elapsed().as_millis(), example.command);
        example.check(PAGE, &answer);
    }
    until("no agent runs at the end of the page", || machines.agents().is_empty().then_some(()));
}
