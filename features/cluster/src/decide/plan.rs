//! Checks a machine, and plans how it becomes a node.

use super::machine::{AgentState, Machine};
use super::problem::{MachineProblem, MachineProblems, PackageMismatch};
use ipnet::IpNet;
use regrow_model::Name;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The ports that a node listens on.
const PORTS: [(u16, &str); 6] =
    [(2379, "etcd API"), (2389, "store"), (2390, "store"), (7373, "Serf's RPC"), (7946, "gossip"), (8500, "HTTP API")];
const CLOCK_SECONDS_MAX: u64 = 10;
/// A member of the store takes 128 MiB for its log alone.
const FREE_MIB_MIN: u64 = 512;

/// The kind of file that installs Regrow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    Program,
    Deb,
    Rpm,
    Tar,
    /// The running program has no agent, so no machine can use it.
    Client,
}

/// The file that installs Regrow.
#[derive(Clone, Debug)]
pub(crate) struct Build {
    pub(crate) format: Format,
    pub(crate) sha256: String,
    /// As `uname -m` prints it; unknown for a file that the user has given.
    pub(crate) architecture: Option<String>,
}

/// How a machine gets into the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Entry {
    /// It founds the cluster or joins it.
    New,
    /// It has keys of the cluster, but is no running node: it was interrupted, stopped or removed.
    Returning,
    /// Its own address has changed, or that of the node with the store. It keeps its name, its key and its data.
    Moved,
    Member,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Plan {
    pub(crate) node: Name,
    pub(crate) address: IpAddr,
    /// The address is the machine's public one, which NAT translates.
    pub(crate) is_behind_nat: bool,
    pub(crate) entry: Entry,
    pub(crate) installs: bool,
}

/// Plans one machine after the other, so that no two get one name or address.
#[derive(Default)]
pub(crate) struct Planner {
    pub(crate) network: Option<IpNet>,
    /// The cluster's nodes with their addresses.
    pub(crate) nodes: BTreeMap<Name, IpAddr>,
    /// Those of all machines in the command.
    pub(crate) host_names: Vec<String>,
    /// The user says that nodes have new addresses.
    pub(crate) accepts_moves: bool,
    pub(crate) planned: Vec<Plan>,
}

impl Planner {
    pub(crate) fn plan(
        &mut self,
        machine: &Machine,
        build: &Build,
        wanted: Option<&Name>,
    ) -> Result<Plan, MachineProblems> {
        let listed = machine.node.as_ref().and_then(|node| self.nodes.get(node)).copied();
        let is_at_listed_address = listed.is_some_and(|address| machine.addresses.contains(&address));
        let entry = match machine.node {
            None => Entry::New,
            Some(_) if self.accepts_moves && !is_at_listed_address => Entry::Moved,
            Some(_) if listed.is_some() && machine.agent != AgentState::Stopped => Entry::Member,
            Some(_) => Entry::Returning,
        };
        let address = match listed {
            Some(address) if entry != Entry::Moved => address,
            _ => self.address(machine)?,
        };
        let node = machine.node.as_ref().or(wanted).cloned().unwrap_or_else(|| self.name(machine, address));
        // A package can repair a node that does not start. For one that runs there is `node upgrade`.
        let is_kept = machine.can_join && build.architecture.is_some() && (entry != Entry::New || machine.is_packaged);
        let installs = entry != Entry::Member && !is_kept && !machine.digests.contains(&build.sha256);
        let plan = Plan { node, address, is_behind_nat: machine.nat_address == Some(address), entry, installs };

        let mut problems = if entry == Entry::New { problems(machine) } else { Vec::new() };
        if installs {
            problems.extend(build.mismatch(machine).map(MachineProblem::Package));
        }
        problems.extend(self.address_problem(machine, &plan));
        if entry != Entry::New && !machine.can_join && machine.agent != AgentState::Stopped {
            problems.push(MachineProblem::EarlierRelease);
        }
        if wanted.is_some_and(|wanted| *wanted != plan.node) {
            problems.push(MachineProblem::Renamed(plan.node.clone()));
        }
        problems.extend(self.conflicts(&plan));
        if !problems.is_empty() {
            return Err(MachineProblems(problems));
        }
        self.planned.push(plan.clone());
        Ok(plan)
    }

    fn address_problem(&self, machine: &Machine, plan: &Plan) -> Option<MachineProblem> {
        let Plan { node, address, .. } = plan.clone();
        if !machine.addresses.contains(&address) {
            return Some(MachineProblem::AddressLost { node, address });
        }
        let network = self.network.filter(|network| !network.contains(&address))?;
        Some(MachineProblem::OutsideNetwork { node, address, network })
    }

    /// The other machines and nodes that have the planned name or address.
    fn conflicts(&self, plan: &Plan) -> impl Iterator<Item = MachineProblem> {
        let in_command = self.planned.iter().find(|other| other.node == plan.node || other.address == plan.address);
        let in_cluster = self.nodes.iter().find(|(name, address)| match plan.entry {
            Entry::New => **name == plan.node || **address == plan.address,
            Entry::Moved => **name != plan.node && **address == plan.address,
            Entry::Returning | Entry::Member => false,
        });
        let given_twice =
            in_command.map(|other| MachineProblem::GivenTwice { node: other.node.clone(), address: other.address });
        given_twice.into_iter().chain(in_cluster.map(|(name, _)| MachineProblem::TakenBy(name.clone())))
    }

    fn address(&self, machine: &Machine) -> Result<IpAddr, MachineProblem> {
        let fitting = machine.addresses.iter().filter(|ip| self.network.is_none_or(|network| network.contains(*ip)));
        let found = fitting.min_by_key(|ip| !machine.certified.contains(ip));
        found.copied().ok_or(self.network.map_or(MachineProblem::NoAddress, MachineProblem::NoAddressIn))
    }

    /// Machines from one image often have one host name. Then the address tells them apart.
    fn name(&self, machine: &Machine, address: IpAddr) -> Name {
        let label = |host: &str| host.split('.').next().unwrap_or_default().to_lowercase();
        let own = label(&machine.host_name);
        let is_unique = own != "localhost" && self.host_names.iter().filter(|host| label(host) == own).count() <= 1;
        let name = Name::new(&own).ok().filter(|name| is_unique && !self.nodes.contains_key(name));
        let by_address = format!("node-{}", address.to_string().replace(['.', ':'], "-"));
        name.unwrap_or_else(|| Name::new(&by_address).expect("digits and dashes"))
    }
}

impl Build {
    /// Why it cannot be installed on a machine.
    pub(crate) fn mismatch(&self, machine: &Machine) -> Option<PackageMismatch> {
        let lacks = |program: &str| !machine.programs.contains(program);
        let other_architecture = self.architecture.clone().filter(|own| *own != machine.architecture);
        match (self.format, other_architecture) {
            (Format::Client, _) => Some(PackageMismatch::Client),
            (_, Some(program)) => {
                Some(PackageMismatch::Architecture { machine: machine.architecture.clone(), program })
            }
            (Format::Deb, _) if lacks("dpkg") => Some(PackageMismatch::NoDpkg),
            (Format::Rpm, _) if lacks("rpm") => Some(PackageMismatch::NoRpm),
            _ if machine.is_packaged && !self.is_packaged() => Some(PackageMismatch::Packaged),
            _ => None,
        }
    }

    pub(crate) fn is_packaged(&self) -> bool {
        matches!(self.format, Format::Deb | Format::Rpm)
    }
}

fn problems(machine: &Machine) -> Vec<MachineProblem> {
    let mut problems = Vec::new();
    if machine.system != "Linux" {
        problems.push(MachineProblem::NotLinux(machine.system.clone()));
    }
    for (port, purpose) in PORTS.into_iter().filter(|(port, _)| machine.taken_ports.contains(port)) {
        problems.push(MachineProblem::PortTaken { port, purpose });
    }
    if machine.clock_ahead.unsigned_abs() > CLOCK_SECONDS_MAX {
        problems.push(MachineProblem::Clock { seconds_ahead: machine.clock_ahead });
    }
    if let Some(free_mib) = machine.free_mib.filter(|free| *free < FREE_MIB_MIN) {
        problems.push(MachineProblem::DiskSpace { free_mib, needed_mib: FREE_MIB_MIN });
    }
    if machine.has_instances || machine.agent == AgentState::Unmanaged {
        problems.push(MachineProblem::InUse);
    }
    problems
}

/// Whether hosts on the internet may reach an address. Source: RFC 1918, 4193 and 6598.
pub(crate) fn is_public(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(ip) => !ip.is_private() && !ip.is_link_local() && !matches!(ip.octets(), [100, 64..=127, ..]),
        IpAddr::V6(ip) => !ip.is_unique_local() && !ip.is_unicast_link_local(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BARE: &str = "system Linux\narchitecture x86_64\nhost-name Web1.example\ntime 101\naddress 10.0.0.2\n";

    /// The lines of `report` replace those of a bare machine.
    fn plan(report: &str, change: impl Fn(&mut Planner)) -> Result<Plan, MachineProblems> {
        let build = Build { format: Format::Program, sha256: "abc".into(), architecture: Some("x86_64".into()) };
        let nodes = [("db".parse().expect("a name"), IpAddr::from([10, 0, 0, 1]))].into();
        let mut planner = Planner { nodes, ..Planner::default() };
        change(&mut planner);
        let machine = Machine::parse(&format!("{report}\n{BARE}"), 100, 102);
        planner.plan(&Machine { node: machine.certificate.trim().parse().ok(), ..machine }, &build, None)
    }

    #[test]
    fn problems_are_named() {
        for (report, why) in [
            ("system FreeBSD", "needs Linux"),
            ("architecture aarch64", "--package"),
            ("port 2134", "port 8500"),
            ("time 113", "11 s ahead"),
            ("time 40", "60 s behind"),
            ("free-kib 2048", "2 MiB free"),
            ("certificate db", "if it is a copy"),
            ("certificate web\nagent current", "earlier release"),
            ("instances yes", "in use"),
            ("packaged yes", "from a .deb"),
            ("address 10.0.0.1", "node remove db"),
        ] {
            assert!(plan(report, |_| ()).expect_err(report).to_string().contains(why), "{report}");
        }
        let twice = plan("", |it| it.planned.extend(plan("", |_| ())));
        assert!(twice.expect_err("given twice").to_string().contains("same name or address"));
    }

    #[test]
    fn only_a_node_that_lacks_its_address_moves() {
        let moved = |report: &str| plan(report, |planner| planner.accepts_moves = true);
        let entry_and_address = |report: &str| moved(report).map(|plan| (plan.entry, plan.address.to_string()));
        let running = "certificate db\ncan-join yes\nagent current";
        assert_eq!(entry_and_address(running), Ok((Entry::Moved, "10.0.0.2".to_owned())));
        let unmoved = format!("{running}\naddress 10.0.0.1");
        assert_eq!(entry_and_address(&unmoved), Ok((Entry::Member, "10.0.0.1".to_owned())));
        let taken = MachineProblem::TakenBy("db".parse().expect("a name"));
        assert_eq!(moved("certificate web\naddress 10.0.0.1"), Err(taken.into()));
    }

    #[test]
    fn what_is_there_is_not_installed_again() {
        assert!(plan("", |_| ()).expect("fits").installs);
        for report in ["digest abc", "packaged yes\ncan-join yes\nport 2134\nown-port 8500"] {
            assert!(!plan(report, |_| ()).expect(report).installs, "{report}");
        }
    }

    #[test]
    fn names_and_addresses() {
        let shown =
            |plan: Result<Plan, MachineProblems>| plan.map(|it| format!("{} {}", it.node, it.address)).expect("fits");
        assert_eq!(shown(plan("address 127.0.0.1", |_| ())), "web1 10.0.0.2");
        assert_eq!(shown(plan("host-name db", |_| ())), "node-10-0-0-2 10.0.0.2");
        assert_eq!(shown(plan("", |it| it.host_names = vec!["web1".into(); 2])), "node-10-0-0-2 10.0.0.2");
        assert_eq!(shown(plan("address 192.0.2.7", |it| it.network = "10.0.0.0/8".parse().ok())), "web1 10.0.0.2");
    }
}
