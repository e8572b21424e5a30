//! The state of a machine, as `inspect.sh` reports it: a name and a value on each line.

use super::programs::Program;
use regrow_model::Name;
use regrow_model::programs::ProgramVersion;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

#[derive(Clone, Debug, Default)]
pub(crate) struct Machine {
    /// `uname -s` and `uname -m`.
    pub(crate) system: String,
    pub(crate) architecture: String,
    pub(crate) host_name: String,
    /// Seconds by which its clock is certainly ahead; below zero: behind.
    pub(crate) clock_ahead: i64,
    pub(crate) free_mib: Option<u64>,
    /// The one that ssh has connected to comes first.
    pub(crate) addresses: Vec<IpAddr>,
    /// The public address that one-to-one NAT gives it. It is among `addresses` only where a node can use it.
    pub(crate) nat_address: Option<IpAddr>,
    /// Its agent's settings have `behind-nat`.
    pub(crate) is_node_behind_nat: bool,
    /// The port at which sshd listens.
    pub(crate) ssh_port: Option<u16>,
    /// The firewall that is on, if Regrow can open it.
    pub(crate) firewall: Option<Firewall>,
    /// Its ufw drops outgoing traffic that no rule allows.
    pub(crate) denies_outgoing: bool,
    /// The UDP ports on which any program listens.
    pub(crate) udp_ports: BTreeSet<u16>,
    /// Ports on which another program than its agent listens.
    pub(crate) taken_ports: BTreeSet<u16>,
    /// Those of `etcd`, `haproxy`, `wg`, `iptables`, `dpkg`, `rpm` and `systemd` that it has.
    pub(crate) programs: BTreeSet<String>,
    /// The modules that a node needs, and that its kernel certainly lacks.
    pub(crate) missing_modules: Vec<String>,
    /// The versions of etcd and HAProxy, where they run.
    pub(crate) program_versions: BTreeMap<Program, ProgramVersion>,
    /// The SHA-256 of the archives of those that came with a release of Regrow.
    pub(crate) brought: BTreeMap<Program, String>,
    /// `regrow --version`, if Regrow is installed.
    pub(crate) version: Option<String>,
    pub(crate) is_packaged: bool,
    pub(crate) can_join: bool,
    /// The SHA-256 of the program, and of the package that it came from.
    pub(crate) digests: Vec<String>,
    pub(crate) agent: AgentState,
    pub(crate) has_instances: bool,
    /// Its `ca.pem` and `node.pem`; empty without keys.
    pub(crate) authority: String,
    pub(crate) certificate: String,
    /// The name and the addresses in that certificate.
    pub(crate) node: Option<Name>,
    pub(crate) certified: Vec<IpAddr>,
    /// That certificate is a worker's.
    pub(crate) is_worker: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Firewall {
    Ufw,
    Firewalld,
}

impl Firewall {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Firewall::Ufw => "ufw",
            Firewall::Firewalld => "firewalld",
        }
    }
}

/// The agent that systemd or `service.sh` runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum AgentState {
    #[default]
    Stopped,
    /// It runs the installed program.
    Current,
    /// Its program was replaced since it started.
    Outdated,
    /// Something else has started an agent.
    Unmanaged,
}

impl Machine {
    /// `asked` and `answered`: the local time before and after the report, in seconds since 1970.
    pub(crate) fn parse(report: &str, asked: i64, answered: i64) -> Machine {
        let all =
            |name: &'static str| report.lines().filter_map(move |line| line.strip_prefix(name)?.strip_prefix(' '));
        let one = |name| all(name).next().unwrap_or_default().replace(char::is_control, "");
        let text = |name| all(name).map(|line| format!("{line}\n")).collect();
        let own_ports: Vec<u16> = all("own-port").filter_map(|port| port.parse().ok()).collect();
        let ports = |name| all(name).filter_map(|port| u16::from_str_radix(port, 16).ok());
        let nat_address = one("nat-address").parse().ok();
        let addresses = all("address").filter_map(|ip| ip.parse().ok()).map(|ip: IpAddr| ip.to_canonical());
        let time: i64 = one("time").parse().unwrap_or(asked);
        let of_programs = |kind: &'static str| {
            let value = move |program: Program| all(kind).find_map(|line| line.strip_prefix(program.as_str()));
            Program::ALL.into_iter().filter_map(move |program| Some((program, value(program)?.trim())))
        };
        let versions = of_programs("runs").filter_map(|(program, text)| Some((program, ProgramVersion::find(text)?)));
        Machine {
            program_versions: versions.collect(),
            brought: of_programs("brought").map(|(program, sha256)| (program, sha256.to_owned())).collect(),
            system: one("system"),
            architecture: one("architecture"),
            host_name: one("host-name"),
            clock_ahead: time.saturating_sub(time.clamp(asked, answered.max(asked))),
            free_mib: one("free-kib").parse().ok().map(|kib: u64| kib >> 10),
            addresses: addresses.filter(|ip| !ip.is_loopback()).chain(nat_address).collect(),
            nat_address,
            is_node_behind_nat: nat_address.is_some(),
            ssh_port: one("ssh-port").parse().ok(),
            firewall: [Firewall::Ufw, Firewall::Firewalld].into_iter().find(|kind| kind.as_str() == one("firewall")),
            denies_outgoing: one("denies-outgoing") == "yes",
            udp_ports: ports("udp-port").collect(),
            taken_ports: ports("port").chain(ports("udp-port")).filter(|port| !own_ports.contains(port)).collect(),
            programs: all("has").map(str::to_owned).collect(),
            missing_modules: all("lacks-module").map(|name| name.replace(char::is_control, "")).collect(),
            version: one("version").strip_prefix("regrow ").map(str::to_owned),
            is_packaged: one("packaged") == "yes",
            can_join: one("can-join") == "yes",
            digests: all("digest").map(str::to_owned).collect(),
            agent: match one("agent").as_str() {
                "current" => AgentState::Current,
                "outdated" => AgentState::Outdated,
                "unmanaged" => AgentState::Unmanaged,
                _ => AgentState::Stopped,
            },
            has_instances: one("instances") == "yes",
            authority: text("authority"),
            certificate: text("certificate"),
            node: None,
            certified: Vec::new(),
            is_worker: false,
        }
    }

    /// The programs that a node needs and this machine lacks.
    pub(crate) fn missing(&self) -> Vec<&'static str> {
        ["etcd", "haproxy", "wg", "iptables"].into_iter().filter(|name| !self.programs.contains(*name)).collect()
    }
}
