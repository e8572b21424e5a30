//! `regrow node add`: finds the cluster (`destination`), plans, tests the network (`preflight`), sets up each machine (`setup`), and then makes the cluster
//! safe against the loss of one (`redundancy`). `restore` takes the same steps, with a backup as the first store.

mod destination;
mod moves;
mod network;
mod plan_text;
mod preflight;
mod programs;
pub(super) mod recovery_key;
mod redundancy;
mod restore;
mod setup;

pub(super) use restore::Restore;

use super::machines::{MachineFlags, combined, named, parse_tag};
use crate::client::package::{Package, Packages};
use crate::client::remote::RemoteMachine;
use crate::decide::plan::{Entry, Plan, Planner, is_public};
use crate::decide::ports::ClusterNetwork;
use crate::decide::programs::Program;
use crate::decide::release::ReleaseFile;
use clap::Args;
use destination::Destination;
use plan_text::{show, warn, warn_of_missing_modules};
use preflight::{NetworkFlags, Preflight};
use redundancy::RedundancyReport;
use regrow_client::exit::{Code, Failure, print, say};
use regrow_client::ssh::{Ssh, SshHost};
use regrow_client::target::Target;
use regrow_model::spec::NodeNetwork;
use regrow_model::{Name, NameError};
use regrow_text::counted;
use setup::FirstStore;
use std::collections::BTreeMap;

const UNFINISHED: &str = "not all is done: remove the cause, and run the same command again";

/// Make machines nodes of a cluster, over ssh
///
/// Checks each machine and the ports between them, shows the plan, installs Regrow, etcd and HAProxy, and joins the
/// nodes. Without a cluster, the first machine founds one. The first three are control
/// nodes, which replicate the store; further ones are workers. Afterwards, commands on
/// this machine talk to that cluster.
///
/// It uses your own ssh, and sudo where you are not root. After an interruption or a
/// failure, run the same command again.
///
/// Examples:
///   regrow node add root@10.0.0.1 root@10.0.0.2 root@10.0.0.3
///   regrow node add db1=admin@10.0.0.4 --tag disk=ssd -J bastion
///   regrow node add root@10.0.0.13 --moved
///   regrow node add --cluster staging root@10.1.0.1 --package regrow_0.4.0_arm64.deb
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Add {
    /// The machines, as [NAME=][USER@]HOST[:PORT]. Without NAME, a node gets its host's name
    #[arg(required = true, value_name = "MACHINE")]
    machines: Vec<String>,
    /// The context of the cluster; a new name founds a new cluster. Default: the current one, else `default`
    #[arg(long, value_name = "NAME")]
    cluster: Option<Name>,
    #[command(flatten)]
    network: NetworkFlags,
    /// Tag of the new nodes, for placement; can be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_tag)]
    tag: Vec<String>,
    /// The role of the new nodes. Default: control nodes until three run, then workers
    #[arg(long, value_enum)]
    role: Option<Role>,
    /// Do not turn on WireGuard in a new cluster. The traffic between its nodes is then not encrypted
    #[arg(long)]
    no_private_network: bool,
    /// These machines are nodes whose addresses have changed. They keep their names and their data
    #[arg(long)]
    moved: bool,
    /// New machines must not join a cluster that none of them is in.
    #[arg(skip)]
    is_founding: bool,
    #[command(flatten)]
    flags: MachineFlags,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Role {
    /// Has the store and the cluster's keys, and can lead
    Control,
    /// Has only what its own instances need
    Worker,
}

/// A machine to add, with the name, the role and the tags that it should get.
struct NodeRequest {
    host: SshHost,
    name: Option<Name>,
    role: Option<Role>,
    tags: Vec<String>,
    needs_docker: bool,
}

/// A machine that has passed its checks.
struct Candidate {
    remote: RemoteMachine,
    plan: Plan,
    package: Package,
    /// The programs that it gets from the release.
    brings: BTreeMap<Program, ReleaseFile>,
    /// Its role, unless it has a valid certificate already.
    role: Role,
    tags: Vec<String>,
    needs_docker: bool,
}

/// Why an argument is not `[NAME=]HOST`.
#[derive(Debug, thiserror::Error)]
enum MachineArgumentError {
    #[error(transparent)]
    Name(#[from] NameError),
    #[error("{0}")]
    Host(String),
}

impl NodeRequest {
    fn new(host: SshHost, name: Option<Name>) -> NodeRequest {
        NodeRequest { host, name, role: None, tags: Vec::new(), needs_docker: false }
    }
}

impl Candidate {
    /// The programs that its package manager installs.
    fn system_packages(&self) -> Vec<&'static str> {
        let mut missing = self.remote.machine.missing();
        missing.retain(|name| !self.brings.keys().any(|program| program.as_str() == *name));
        missing
    }
}

impl Add {
    /// The same command as `regrow cluster create`.
    pub(super) fn founding(self) -> Add {
        Add { is_founding: true, ..self }
    }

    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let mut machines = parse_machines(&self.machines)?;
        for machine in &mut machines {
            machine.role = self.role;
            machine.tags.clone_from(&self.tag);
        }
        let packages = self.flags.packages()?;
        let logins: Vec<Ssh> = machines.iter().map(|machine| Ssh::new(machine.host.clone())).collect();
        let mut remotes = self.flags.open(&logins).await;
        let reached: Vec<&RemoteMachine> = remotes.iter().flatten().collect();
        let destination = Destination::find(target, self.cluster.as_ref(), &reached).await?;
        if destination.is_new() && self.role == Some(Role::Worker) {
            return Err(Failure::usage("a worker needs a cluster: first add a machine without `--role worker`"));
        }
        if self.moved {
            let dependents = moves::dependent_nodes(&destination, &reached)?;
            machines.extend(dependents.iter().map(|login| NodeRequest::new(login.host.clone(), None)));
            remotes.extend(self.flags.open_quietly(&dependents).await);
            moves::replace_public_addresses(&mut remotes);
            remotes = moves::refuse_copies(remotes, &destination).await;
        }
        let network = self.cluster_network(&destination);
        let reached = remotes.iter_mut().flatten().collect();
        let preflight = Preflight::begin(&self.network, &self.flags, &destination, network, reached).await?;
        let planner = Planner { network: self.network.network, accepts_moves: self.moved, ..Planner::default() };
        let (mut candidates, mut failures) =
            plan(machines.into_iter().zip(remotes).collect(), planner, &destination, &packages).await;
        failures.extend(programs::plan(&mut candidates, &destination, &packages.release).await?);
        let are_all_new =
            !candidates.is_empty() && candidates.iter().all(|candidate| candidate.plan.entry == Entry::New);
        if self.is_founding && !destination.is_new() && are_all_new {
            return Err(Failure::new(Code::Refused, "this context has a cluster already; nothing was changed")
                .with_hint(
                    "for a second cluster, add `--cluster NAME`; for more nodes in this one, run `regrow node add`",
                ));
        }
        if !candidates.is_empty() {
            self.show_plan(&candidates, &failures, &destination)?;
        }
        let checked = preflight.check(&candidates).await.map_err(|failure| with_others(failure, &failures))?;
        if self.flags.dry_run || candidates.is_empty() {
            return combined(
                &format!("{} cannot be added; nothing was changed", counted(failures.len(), "machine")),
                &failures,
            );
        }
        self.flags.confirm().await?;
        programs::fetch(&candidates, &packages).await?;
        checked.open_firewalls().await.map_err(|failure| with_others(failure, &failures))?;

        let (nodes, failed) = setup::all(&candidates, &destination, &packages, network, FirstStore::Empty).await;
        failures.extend(failed);
        if !nodes.is_empty() {
            checked.shut_out_former_addresses(&nodes).await;
            failures.extend(checked.remember_admitted(&nodes).err());
            failures.extend(self.complete(&nodes, &destination, target).await);
        }
        combined(UNFINISHED, &failures)
    }

    fn show_plan(
        &self,
        candidates: &[Candidate],
        left_out: &[Failure],
        destination: &Destination,
    ) -> Result<(), Failure> {
        show(candidates, destination, "founds the cluster")?;
        if self.turns_on_private_network(destination) {
            print("The nodes get a private network, which needs UDP port 7947 between them.\n")?;
        } else {
            let text =
                "without the private network, instances listen on a public address. Use a firewall, or --network.";
            warn(candidates, |candidate| is_public(candidate.plan.address), text);
        }
        warn_of_missing_modules(candidates, self.cluster_network(destination));
        for failure in left_out {
            say(format!("Left out: {}", failure.summary()));
        }
        Ok(())
    }

    /// The steps after the machines have become nodes. It goes on after a failure, and returns all of them.
    async fn complete(&self, nodes: &[&Candidate], destination: &Destination, target: &Target) -> Vec<Failure> {
        let mut failures = Vec::new();
        if self.turns_on_private_network(destination) {
            failures.extend(Add::turn_on_private_network(nodes).await.err());
        }
        let secured = redundancy::ensure(nodes, destination).await;
        failures.extend(destination.save(nodes, target).await.err());
        match secured {
            Ok(RedundancyReport { summary, key_files }) => {
                say(summary);
                if self.is_founding && destination.context_folder().is_some() {
                    failures.extend(recovery_key::hand_over(nodes, destination).await.err());
                } else if let Some(advice) = key_files.filter(|_| !recovery_key::is_in_context(destination)) {
                    say(advice);
                }
            }
            Err(failure) => failures.push(failure),
        }
        failures
    }

    /// The settings that the cluster will have after this command.
    fn cluster_network(&self, destination: &Destination) -> ClusterNetwork {
        let default_port = self.turns_on_private_network(destination).then(|| NodeNetwork::default().port);
        ClusterNetwork { private_port: destination.network.private_port.or(default_port) }
    }

    fn turns_on_private_network(&self, destination: &Destination) -> bool {
        !self.no_private_network && (self.is_founding || destination.is_new())
    }

    async fn turn_on_private_network(nodes: &[&Candidate]) -> Result<(), Failure> {
        for node in nodes {
            if !node.remote.is_worker().await? {
                return network::turn_on(&node.remote).await;
            }
        }
        Ok(())
    }
}

/// A failure of the whole command, with those of single machines, so that the user sees all problems at once.
fn with_others(mut failure: Failure, others: &[Failure]) -> Failure {
    for other in others {
        failure = failure.with_hint(other.to_string().replace('\n', "\n  "));
    }
    failure
}

/// Refuses a role that a running node does not have, and tags that would not reach a worker.
fn check_unchanged(request: &NodeRequest, name: &Name, destination: &Destination) -> Result<(), Failure> {
    let Some(node) = destination.node(name) else { return Ok(()) };
    let is_new = |tag: &&String| !node.tags.iter().any(|(name, value)| **tag == format!("{name}={value}"));
    let why = match request.tags.iter().find(is_new) {
        _ if request.role.is_some_and(|role| node.worker != (role == Role::Worker)) => {
            format!("{name} has the other role: to change it, first run `regrow node remove {name}`")
        }
        Some(tag) if node.worker => format!("{name} is a worker already: run `regrow node tag {name} {tag}`"),
        _ => return Ok(()),
    };
    Err(Failure::new(Code::Refused, why))
}

async fn plan(
    machines: Vec<(NodeRequest, Result<RemoteMachine, Failure>)>,
    mut planner: Planner,
    destination: &Destination,
    packages: &Packages,
) -> (Vec<Candidate>, Vec<Failure>) {
    planner.nodes =
        destination.nodes.iter().filter_map(|node| Some((node.name.clone(), node.address.parse().ok()?))).collect();
    let reached = machines.iter().flat_map(|(_, remote)| remote);
    planner.host_names = reached.map(|remote| remote.machine.host_name.clone()).collect();
    let mut candidates = Vec::new();
    let mut failures = Vec::new();
    let mut control_nodes = destination.nodes.iter().filter(|node| !node.worker).count();
    for (request, remote) in machines {
        let candidate = async {
            let remote = remote?;
            let package = packages.choose(&remote.machine).await?;
            destination.accepts(&remote.machine).map_err(|why| Failure::new(Code::Refused, why))?;
            let plan = planner.plan(&remote.machine, &package.build, request.name.as_ref());
            let plan = plan.map_err(|problems| Failure::new(Code::Refused, problems))?;
            check_unchanged(&request, &plan.node, destination)?;
            let lacks_control = control_nodes < destination.control_nodes_wanted;
            let role = match plan.entry {
                Entry::Moved if remote.machine.is_worker => Role::Worker,
                Entry::Moved => Role::Control,
                _ => request.role.unwrap_or(if lacks_control { Role::Control } else { Role::Worker }),
            };
            let is_counted =
                plan.entry == Entry::Member || plan.entry == Entry::Moved && destination.node(&plan.node).is_some();
            control_nodes += usize::from(role == Role::Control && !is_counted);
            let NodeRequest { ref tags, needs_docker, .. } = request;
            Ok(Candidate { remote, plan, package, brings: BTreeMap::new(), role, tags: tags.clone(), needs_docker })
        };
        match candidate.await {
            Ok(candidate) => candidates.push(candidate),
            Err(failure) => failures.push(named(&request.host, failure)),
        }
    }
    (candidates, failures)
}

/// Not by clap, whose message would repeat a password in front of the host.
fn parse_machines(texts: &[String]) -> Result<Vec<NodeRequest>, Failure> {
    let request = |(name, host)| NodeRequest::new(host, name);
    texts.iter().map(|text| parse_machine(text).map(request).map_err(Failure::usage)).collect()
}

fn parse_machine(text: &str) -> Result<(Option<Name>, SshHost), MachineArgumentError> {
    let (name, host) = match text.split_once('=') {
        // After a colon, the sign is part of a password.
        Some((name, host)) if !name.contains(':') => (Some(Name::new(name)?), host),
        Some(_) | None => (None, text),
    };
    let host = host.parse().map_err(MachineArgumentError::Host)?;
    Ok((name, host))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_repeats_no_part_of_a_password() {
        for text in ["root:hunter=2@n1", "n1=root:hunter=2@n1"] {
            let error = parse_machine(text).map(drop).expect_err("a password is refused").to_string();
            assert!(!error.contains("hunter"), "{error}");
        }
    }
}
