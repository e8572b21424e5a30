use super::machines::{MachineFlags, combined, named, whole_and_current};
use super::upgrade_notices;
use super::upgrade_programs::ProgramUpdates;
use super::waiting::{not_yet, retry};
use crate::client::package::{Package, Packages};
use crate::client::remote::RemoteMachine;
use crate::client::scripts::SERVICE;
use crate::decide::machine::AgentState;
use clap::Args;
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure, print, say};
use regrow_client::ssh::{Ssh, SshHost};
use regrow_client::target::Target;
use regrow_control::status::{MemberState, NodeStatus, Status};
use regrow_model::{Name, format};
use regrow_text::{columns, counted};
use std::collections::BTreeSet;
use std::time::Duration;

/// Holds a node's worker for 20 s, and answers whether its last run has ended.
const HOLD: &str = "/api/worker/hold";
const HOLD_EVERY: Duration = Duration::from_secs(5);
const BACK_MAX: Duration = Duration::from_secs(60);

/// Install a new version on one node after the other, over ssh
///
/// First it lists the changes of behaviour that affect this cluster; --dry-run stops there.
/// Instances keep running. A node takes no new jobs, and is upgraded when its running
/// ones have ended. The command stops at the first node that does not come back. Run it
/// again to continue: nodes that have the version are left alone.
///
/// Examples:
///   regrow node upgrade
///   regrow node upgrade n1 --package regrow_0.4.0_amd64.deb
///   regrow node upgrade admin@10.0.0.4 admin@10.0.0.5
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Upgrade {
    /// Nodes, by name or as [USER@]HOST[:PORT]. Default: all, except the machines of groups
    #[arg(value_name = "NODE")]
    nodes: Vec<SshHost>,
    /// The ssh user for nodes that were not added from this machine
    #[arg(long, value_name = "NAME", default_value = "root")]
    user: String,
    /// How long to wait for the running jobs of each node
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = humantime::parse_duration)]
    wait: Duration,
    #[command(flatten)]
    flags: MachineFlags,
}

/// A node that has passed its checks, with the file that it gets.
struct NodeUpgrade<'a> {
    node: &'a NodeStatus,
    remote: RemoteMachine,
    package: Package,
}

impl NodeUpgrade<'_> {
    fn is_done(&self) -> bool {
        let machine = &self.remote.machine;
        machine.agent == AgentState::Current && machine.digests.contains(&self.package.build.sha256)
    }
}

impl Upgrade {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let packages = self.flags.packages()?;
        let cluster = target.client()?;
        let status = current(&cluster).await?;
        target.context()?.iter().for_each(|context| context.announce());
        let logins = self.logins(target, &status)?;
        let (mut nodes, mut failures) = (Vec::new(), Vec::new());
        for (login, remote) in logins.iter().zip(self.flags.open(&logins).await) {
            let checked = async {
                let remote = remote?;
                let package = packages.choose(&remote.machine).await?;
                Ok(NodeUpgrade { node: check(&remote, &status, &package, target)?, remote, package })
            };
            match checked.await {
                Ok(node) => nodes.push(node),
                Err(failure) => failures.push(named(&login.host, failure)),
            }
        }
        combined("nothing was changed; to upgrade only the other nodes, name them", &failures)?;
        // A version that does not start costs least on a node without the store.
        // Workers come last, so that their control nodes understand all that they report.
        nodes.sort_by_key(|NodeUpgrade { node, .. }| (node.worker, node.hosts_store, node.name.clone()));
        nodes.dedup_by_key(|upgrade| &upgrade.node.name);
        print_plan(&nodes)?;
        let remotes = nodes.iter().map(|upgrade| (&upgrade.node.name, &upgrade.remote));
        let programs = ProgramUpdates::find(remotes, &packages.release).await?;
        for member in status.members.iter().filter(|it| it.state.has_failed()) {
            say(format!("Warning: node {} has failed. Upgrade it when it is back.", member.name));
        }
        let outdated = Vec::from_iter(nodes.iter().filter(|upgrade| !upgrade.is_done()));
        if !outdated.is_empty() {
            upgrade_notices::print_all(&nodes[0].remote).await?;
        }
        if self.flags.dry_run || outdated.is_empty() && programs.is_empty() {
            return Ok(());
        }
        self.flags.confirm().await?;
        for upgrade in &outdated {
            packages.fetch(&upgrade.package).await?;
        }
        programs.fetch().await?;
        if !outdated.is_empty() {
            self.upgrade_all(&outdated, &packages, &cluster).await?;
        }
        programs.install().await
    }

    async fn upgrade_all(
        &self,
        nodes: &[&NodeUpgrade<'_>],
        packages: &Packages,
        cluster: &Client,
    ) -> Result<(), Failure> {
        for (done, upgrade @ NodeUpgrade { node, .. }) in nodes.iter().enumerate() {
            let upgraded = self.upgrade(upgrade, packages, cluster).await;
            upgraded.map_err(|failure| {
                named(
                    format!(
                        "the upgrade has stopped after {done} of {}, at {}",
                        counted(nodes.len(), "node"),
                        node.name
                    ),
                    failure,
                )
            })?;
        }
        say(format!("Upgraded {}.", counted(nodes.len(), "node")));
        Ok(())
    }

    fn logins(&self, target: &Target, status: &Status) -> Result<Vec<Ssh>, Failure> {
        let saved = target.context()?.map(|context| context.routes.logins).unwrap_or_default();
        let login = |node: &NodeStatus| match saved.get(&node.name) {
            Some(login) => Ok(login.clone()),
            None => format!("{}@{}", self.user, node.address).parse().map(Ssh::new).map_err(Failure::usage),
        };
        if self.nodes.is_empty() {
            let is_of_group =
                |name: &Name| status.machine_groups.iter().flat_map(|it| &it.machines).any(|it| it.name == *name);
            return status.nodes.iter().filter(|node| !is_of_group(&node.name)).map(login).collect();
        }
        let by_name = |host: &SshHost| status.nodes.iter().find(|node| node.name.as_str() == host.to_string());
        let other = |host: &SshHost| {
            let known = saved.iter().find(|(name, _)| name.as_str() == host.to_string());
            known.map_or_else(|| Ssh::new(host.clone()), |(_, login)| login.clone())
        };
        self.nodes.iter().map(|host| by_name(host).map_or_else(|| Ok(other(host)), login)).collect()
    }

    async fn upgrade(&self, upgrade: &NodeUpgrade<'_>, packages: &Packages, cluster: &Client) -> Result<(), Failure> {
        let NodeUpgrade { node, remote, package } = upgrade;
        let (name, agent) = (&node.name, remote.client());
        // A worker runs no jobs.
        let can_hold = !node.worker;
        let idle = async || {
            let is_idle = !can_hold || agent.post(HOLD, &()).await?;
            is_idle.ok_or_else(|| not_yet(format!("jobs still run on {name}; `regrow job runs` lists them")))
        };
        let prepare_restart = async || retry(self.wait, &idle).await;
        prepare_restart().await?;
        if !remote.machine.digests.contains(&package.build.sha256) {
            say(format!("{name}: installing regrow"));
            tokio::select! {
                installed = remote.install(package, packages) => installed?,
                never = keep_holding(&agent), if can_hold => match never {},
            }
            // A package has restarted the agent already.
            if !package.build.is_packaged() {
                prepare_restart().await?;
            }
        }
        say(format!("{name}: restarting the agent"));
        remote.script(SERVICE, "upgrade").await?;
        let is_back = async || {
            let status = current(cluster).await?;
            let is_new = status.nodes.iter().any(|it| it.name == *name && it.since != node.since);
            let is_alive = status.members.iter().all(|it| it.name != *name || it.state == MemberState::Alive);
            (is_new && is_alive).ok_or_else(|| not_yet(format!("the other nodes do not see {name}")))
        };
        retry(BACK_MAX, is_back).await?;
        say(format!("{name}: ready"));
        Ok(())
    }
}

fn print_plan(nodes: &[NodeUpgrade<'_>]) -> Result<(), Failure> {
    let mut rows = vec![["NODE", "MACHINE", "VERSION", "PLAN"].map(str::to_owned).to_vec()];
    for upgrade @ NodeUpgrade { node, remote, .. } in nodes {
        let plan = if upgrade.is_done() { "has this version" } else { "gets this version" };
        let version = remote.machine.version.clone().unwrap_or_default();
        rows.push(vec![node.name.to_string(), remote.login.host.to_string(), version, plan.to_owned()]);
    }
    let sources = BTreeSet::from_iter(nodes.iter().map(|upgrade| upgrade.package.name()));
    print(&format!("To install: {}\n{}", Vec::from_iter(sources).join(", "), columns(&rows)))
}

/// The node that a machine is, if it can be upgraded.
fn check<'a>(
    remote: &RemoteMachine,
    status: &'a Status,
    package: &Package,
    target: &Target,
) -> Result<&'a NodeStatus, Failure> {
    let (machine, refuse) = (&remote.machine, |why: &str| Failure::new(Code::Refused, why));
    let is_trusted = target.context()?.is_none_or(|context| context.trusts(&machine.authority));
    let is_it = |node: &&NodeStatus| {
        machine.node.as_ref().is_none_or(|name| *name == node.name)
            && machine.addresses.iter().any(|ip| ip.to_string() == node.address)
    };
    let node = status.nodes.iter().find(is_it).filter(|_| is_trusted).ok_or_else(|| {
        refuse("it is no running node of this cluster: `regrow node add --package FILE` installs and starts one")
    })?;
    if !format::can_roll_from(&node.version) {
        let previous = format::PREVIOUS_RELEASE;
        return Err(refuse(&format!("it has release {}: upgrade the cluster to {previous} first", node.version)));
    }
    match machine.agent {
        AgentState::Current | AgentState::Outdated => {}
        AgentState::Stopped => return Err(refuse("no agent runs in /var/lib/regrow: `regrow node add` starts it")),
        AgentState::Unmanaged => {
            return Err(refuse("its agent was started neither as regrow.service nor by `regrow node add`"));
        }
    }
    let mismatch = package.build.mismatch(machine).filter(|_| !machine.digests.contains(&package.build.sha256));
    mismatch.map_or(Ok(node), |why| Err(refuse(&why.to_string())))
}

async fn current(cluster: &Client) -> Result<Status, Failure> {
    whole_and_current(cluster.get("/api/status").await?)
}

async fn keep_holding(agent: &Client) -> std::convert::Infallible {
    loop {
        tokio::time::sleep(HOLD_EVERY).await;
        let _ = agent.post::<bool>(HOLD, &()).await;
    }
}
