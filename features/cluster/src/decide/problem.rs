//! The reasons why a machine cannot become a node.

use ipnet::IpNet;
use regrow_model::Name;
use std::fmt;
use std::net::IpAddr;

/// All problems of one machine. They are shown with a line for each.
#[derive(Debug, PartialEq)]
pub(crate) struct MachineProblems(pub(crate) Vec<MachineProblem>);

#[derive(Debug, PartialEq, thiserror::Error)]
pub(crate) enum MachineProblem {
    #[error("it runs {0}, and Regrow needs Linux")]
    NotLinux(String),
    #[error("port {port} ({purpose}) is taken: stop the program that `ss -lptun sport = {port}` names")]
    PortTaken { port: u16, purpose: &'static str },
    #[error(
        "its clock is {} s {} this machine's: run `timedatectl set-ntp true` on the wrong one",
        seconds_ahead.unsigned_abs(),
        if *seconds_ahead > 0 { "ahead of" } else { "behind" }
    )]
    Clock { seconds_ahead: i64 },
    #[error("/var/lib has {free_mib} MiB free, and a node needs {needed_mib}")]
    DiskSpace { free_mib: u64, needed_mib: u64 },
    #[error("Regrow is in use there: to start afresh, run `regrow down` and move /var/lib/regrow away")]
    InUse,
    #[error("{0}")]
    Package(PackageMismatch),
    #[error("it has no address that other machines could reach")]
    NoAddress,
    #[error("it has no address in {0}")]
    NoAddressIn(IpNet),
    #[error(
        "it has the keys of {node}, but not its address {address}\n  \
         if it is a copy, remove its /var/lib/regrow; if the address has changed, add --moved"
    )]
    AddressLost { node: Name, address: IpAddr },
    #[error("it is a node at {address}: to move it into {network}, run `regrow node remove {node}` first")]
    OutsideNetwork { node: Name, address: IpAddr, network: IpNet },
    #[error("it is a node with an earlier release: run `regrow node upgrade` first")]
    EarlierRelease,
    #[error("it is the node {0}, and a node cannot be renamed")]
    Renamed(Name),
    #[error("{node} ({address}) in this command has the same name or address")]
    GivenTwice { node: Name, address: IpAddr },
    #[error("the node {0} has this name or address: if that machine is gone, run `regrow node remove {0}`")]
    TakenBy(Name),
}

/// Why a file cannot install Regrow on a machine.
#[derive(Debug, PartialEq, thiserror::Error)]
pub(crate) enum PackageMismatch {
    #[error("this program is the client, which has no agent for it: {OTHER_PACKAGE}")]
    Client,
    #[error("its processor is {machine}, and this program is for {program}: {OTHER_PACKAGE}")]
    Architecture { machine: String, program: String },
    #[error("it cannot install a .deb: {OTHER_PACKAGE}")]
    NoDpkg,
    #[error("it cannot install an .rpm: {OTHER_PACKAGE}")]
    NoRpm,
    #[error("it has Regrow from a .deb or an .rpm: {OTHER_PACKAGE}")]
    Packaged,
}

const OTHER_PACKAGE: &str = "give the place of this release with --release, or a package with --package FILE";

impl From<MachineProblem> for MachineProblems {
    fn from(problem: MachineProblem) -> MachineProblems {
        MachineProblems(vec![problem])
    }
}

impl fmt::Display for MachineProblems {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines = Vec::from_iter(self.0.iter().map(MachineProblem::to_string));
        f.write_str(&lines.join("\n  "))
    }
}
