//! Shows the plan of the machines, and its warnings.

use super::destination::Destination;
use super::{Candidate, Role, redundancy};
use crate::decide::machine::AgentState;
use crate::decide::plan::Entry;
use crate::decide::ports::ClusterNetwork;
use regrow_client::exit::{Failure, print, say};
use regrow_text::columns;

/// `founding`: the plan of the first machine in a new cluster.
pub(super) fn show(candidates: &[Candidate], destination: &Destination, founding: &str) -> Result<(), Failure> {
    destination.announce();
    let mut rows = vec![["MACHINE", "NODE", "ADDRESS", "INSTALLS", "PLAN"].map(str::to_owned).to_vec()];
    for (place, candidate @ Candidate { remote, plan, role, brings, .. }) in candidates.iter().enumerate() {
        let mut installs = Vec::from_iter(plan.installs.then(|| "regrow".to_owned()));
        installs.extend(brings.keys().map(|program| format!("{} (of the release)", program.as_str())));
        installs.extend(candidate.system_packages().into_iter().map(str::to_owned));
        let entry = match plan.entry {
            Entry::New if place == 0 && destination.is_new() => founding,
            Entry::New if *role == Role::Worker => "joins as a worker",
            Entry::New => "joins",
            Entry::Returning => "returns",
            Entry::Moved if remote.machine.certified.contains(&plan.address) => "reconnects",
            Entry::Moved => "gets this address",
            Entry::Member => "is a node already",
        };
        let installs = if installs.is_empty() { "-".to_owned() } else { installs.join(", ") };
        let nat = if plan.is_behind_nat { " (NAT)" } else { "" };
        rows.push(vec![
            remote.login.host.to_string(),
            plan.node.to_string(),
            format!("{}{nat}", plan.address),
            installs,
            entry.to_owned(),
        ]);
    }
    print(&columns(&rows))?;
    let added = candidates.iter().filter(|candidate| destination.node(&candidate.plan.node).is_none());
    let is_hosted = destination.is_new() || destination.nodes.iter().any(|node| node.hosts_store);
    let control_nodes = destination.nodes.iter().filter(|node| !node.worker).count();
    if control_nodes + added.filter(|candidate| candidate.role == Role::Control).count() < redundancy::MEMBERS {
        print("With fewer than three control nodes, the store depends on a single machine.\n")?;
    } else if is_hosted {
        print("Then the store is replicated on three nodes.\n")?;
    }
    warn(
        candidates,
        |Candidate { remote, plan, .. }| {
            plan.entry == Entry::Returning && !remote.machine.certified.contains(&plan.address)
        },
        "its certificate is for another address. Unless the node was removed, add --moved.",
    );
    warn(
        candidates,
        |Candidate { remote, plan, role, .. }| {
            plan.entry == Entry::Returning && *role == Role::Worker && !remote.machine.is_worker
        },
        "if it was removed, it returns as a worker. A former control node still has the master key and all apps: erase it first.",
    );
    warn(
        candidates,
        |Candidate { remote, plan, .. }| plan.entry == Entry::Moved && remote.machine.agent == AgentState::Stopped,
        "if this machine is a copy of the node, the original must never start again.",
    );
    warn(
        candidates,
        |candidate| !candidate.remote.machine.programs.contains("systemd"),
        "without systemd, nothing starts the agent after a reboot.",
    );
    Ok(())
}

pub(super) fn warn_of_missing_modules(candidates: &[Candidate], network: ClusterNetwork) {
    if network.private_port.is_none() {
        return;
    }
    for Candidate { remote, plan, .. } in candidates {
        for module in &remote.machine.missing_modules {
            let package = match module.as_str() {
                "wireguard" => "wireguard-go, or ELRepo's kmod-wireguard on RHEL 8",
                _ => "the kernel's extra modules, which are kernel-modules-extra on RHEL 10",
            };
            say(format!(
                "Warning for {}: its kernel lacks the module {module}, which the private network needs. Install {package}.",
                plan.node
            ));
        }
    }
}

pub(super) fn warn(candidates: &[Candidate], applies: fn(&Candidate) -> bool, text: &str) {
    let concerned = candidates.iter().filter(|candidate| applies(candidate));
    let nodes: Vec<&str> = concerned.map(|candidate| candidate.plan.node.as_str()).collect();
    if !nodes.is_empty() {
        say(format!("Warning for {}: {text}", nodes.join(", ")));
    }
}
