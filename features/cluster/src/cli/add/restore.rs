//! `regrow cluster restore`.
//!
//! The first machine finds the backup, and founds the cluster on it. The others join, and then the cluster restores the data.
//! Each step can be repeated: the machines know whether they are nodes, and the store knows which data is still missing.

use super::destination::{Destination, choose_context};
use super::setup::{self, FirstStore};
use super::{Candidate, NodeRequest, Role, UNFINISHED, network, parse_machines, plan, recovery_key, redundancy, show};
use crate::cli::from_backup::Findings;
use crate::cli::machines::{MachineFlags, combined, named};
use crate::cli::waiting::{not_yet, retry};
use crate::client::package::Package;
use crate::client::remote::RemoteMachine;
use crate::client::scripts::PACKAGES;
use crate::decide::plan::Planner;
use crate::decide::succession::{self, Successor};
use clap::Args;
use ipnet::IpNet;
use regrow_backup::cli::{parse_time, restore_awaited};
use regrow_backup::cluster::{BackupSource, FoundBackup};
use regrow_client::connection::Client;
use regrow_client::context::Context;
use regrow_client::exit::{Code, Failure, plain, print, say};
use regrow_client::format::between;
use regrow_client::ssh::Ssh;
use regrow_client::target::Target;
use regrow_control::features::data_backup::recovery::ClusterSummary;
use regrow_control::status::{Overall, Status};
use regrow_model::backup::short_id;
use regrow_model::spec::BackupTarget;
use regrow_model::{Name, Time};
use regrow_text::counted;
use std::path::PathBuf;
use std::time::Duration;

/// The variables of this shell that restic gets.
const S3_VARIABLES: [&str; 5] =
    ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_DEFAULT_REGION", "AWS_ENDPOINT_URL"];

/// Rebuild a lost cluster on bare machines, from its off-site backups
///
/// It restores the store, the keys, the certificates, the releases and the data. The machines
/// get the names and the tags of the lost nodes. To show its plan, it installs Regrow on the
/// first machine, and reads the backup there.
///
/// For S3, set AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and the other variables of
/// `backups.environment` in this shell. After an interruption or a failure, run the same
/// command again.
///
/// Examples:
///   regrow cluster restore --from s3://my-bucket/prod root@10.0.1.1 root@10.0.1.2 root@10.0.1.3
///   regrow cluster restore --from /mnt/nas/prod --key-file recovery.key db1=root@10.0.1.1
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(in super::super) struct Restore {
    /// The new machines, as [NAME=][USER@]HOST[:PORT]. NAME: the lost node that it replaces
    #[arg(required = true, value_name = "MACHINE")]
    machines: Vec<String>,
    /// The place of the backups, as in `backups.to`
    #[arg(long, value_name = "TARGET")]
    from: String,
    /// File with the recovery key. Default: the variable REGROW_RECOVERY_KEY, else the key in the context
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// Use the last backup before this time, such as 2026-12-23T07:00:00Z, a local time, or 2h for two hours ago. Default: the newest
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    at: Option<Time>,
    /// The context of the cluster. Default: the current one, else `default`
    #[arg(long, value_name = "NAME")]
    cluster: Option<Name>,
    /// The network in which the nodes reach each other, such as 10.0.0.0/24. Default: the addresses that ssh connects to
    #[arg(long, value_name = "CIDR")]
    network: Option<IpNet>,
    /// Mirror of conda-forge, for a machine without restic; as `runtimes.mirror`
    #[arg(long, value_name = "URL")]
    mirror: Option<String>,
    /// How long to wait at the end until all instances are healthy
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = humantime::parse_duration)]
    wait: Duration,
    #[command(flatten)]
    flags: MachineFlags,
}

impl Restore {
    pub(in super::super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let requests = parse_machines(&self.machines)?;
        let context = choose_context(target, self.cluster.as_ref())?;
        let context =
            context.ok_or_else(|| Failure::usage("the restored cluster needs a context: add `--cluster NAME`"))?;
        let source = self.source(&context).await?;
        let package = Package::open(self.flags.package.as_deref())?;
        let remotes = self.open(&requests).await?;
        let Some(Findings { backup, running }) = self.find_backup(&remotes, &source, &package).await? else {
            say("The machines are reachable. A dry run installs nothing, so it has not read the backup.");
            return Ok(());
        };
        check_lost(&running, &backup, &source, &context)?;
        let destination = if remotes.iter().any(is_node) {
            Destination::find(target, Some(&context.name), &Vec::from_iter(&remotes)).await?
        } else {
            Destination::instead_of_lost(context.clone(), &backup.manifest.authority)?
        };

        let machines = as_successors(requests, remotes, &backup.manifest.cluster);
        let (candidates, failures) = plan(machines, self.network, &destination, &package);
        combined("not all machines can become nodes, so nothing was restored", &failures)?;
        print(&described(&backup, &source))?;
        show(&candidates, &destination, "restores the store")?;
        warnings(&backup, &source, &candidates).iter().for_each(|warning| say(format!("Warning: {}", plain(warning))));
        if self.flags.dry_run {
            return Ok(());
        }
        self.flags.confirm().await?;

        destination.forget_lost_nodes()?;
        let (nodes, mut failures) =
            setup::all(&candidates, &destination, &package, FirstStore::Restored(&source, &backup)).await;
        if !nodes.is_empty() {
            failures.extend(destination.save(&nodes, target).await.err());
            failures.extend(recovery_key::save(&context.folder, &source.key).err());
        }
        // The data of a machine that is missing would go to another node.
        combined(UNFINISHED, &failures)?;
        redundancy::ensure(&nodes, &destination).await?;
        self.start_apps(&nodes[0].remote.client()).await?;
        say(closing_words(&backup.manifest.cluster, &nodes));
        Ok(())
    }

    async fn source(&self, context: &Context) -> Result<BackupSource, Failure> {
        let target = self.from.trim_end_matches('/').to_owned();
        if BackupTarget::parse(&target).is_none() {
            return Err(Failure::usage("--from: write s3://BUCKET/PATH, sftp://USER@HOST/PATH or an absolute path"));
        }
        let variables = S3_VARIABLES.into_iter().filter_map(|name| Some((name.to_owned(), std::env::var(name).ok()?)));
        Ok(BackupSource {
            target,
            environment: variables.collect(),
            key: recovery_key::read(self.key_file.as_deref(), &context.folder).await?,
            mirror: self.mirror.clone(),
            at: self.at,
        })
    }

    async fn open(&self, requests: &[NodeRequest]) -> Result<Vec<RemoteMachine>, Failure> {
        let logins = Vec::from_iter(requests.iter().map(|request| Ssh::new(request.host.clone())));
        let mut remotes = Vec::new();
        let mut failures = Vec::new();
        for (request, opened) in requests.iter().zip(self.flags.open(&logins).await) {
            match opened {
                Ok(remote) => remotes.push(remote),
                Err(failure) => failures.push(named(&request.host, failure)),
            }
        }
        combined(&format!("{} cannot be used; nothing was changed", counted(failures.len(), "machine")), &failures)?;
        Ok(remotes)
    }

    /// `None`: it is a dry run, and the first machine does not have Regrow.
    async fn find_backup(
        &self,
        remotes: &[RemoteMachine],
        source: &BackupSource,
        package: &Package,
    ) -> Result<Option<Findings>, Failure> {
        let mut refusal = None;
        // Only the first node of an earlier attempt knows the backup.
        for node in remotes.iter().filter(|remote| is_node(remote)) {
            match ask_for_backup(node, source).await {
                Ok(findings) => {
                    say("Continuing the restore that these machines have begun");
                    return Ok(Some(findings));
                }
                Err(failure) => refusal = refusal.or(Some(failure)),
            }
        }
        if let Some(refusal) = refusal {
            return Err(refusal);
        }

        let first = &remotes[0];
        let at_first = |failure| named(&first.login.host, failure);
        let mut planner = Planner {
            build: &package.build,
            network: self.network,
            nodes: Default::default(),
            host_names: Vec::new(),
            planned: Vec::new(),
        };
        let plan = planner.plan(&first.machine, None).map_err(|why| at_first(Failure::new(Code::Refused, why)))?;
        if self.flags.dry_run && plan.installs {
            return Ok(None);
        }
        if !self.flags.dry_run {
            say(format!("Installing regrow and its packages on {}", first.login.host));
            // S3 and conda-forge need the certificate authorities. A failure is reported when the machine is set up.
            let _ = first.script(PACKAGES, "").await;
        }
        if plan.installs {
            first.install(package).await.map_err(at_first)?;
        }
        say(format!("Reading the backups at {}", source.target));
        ask_for_backup(first, source).await.map(Some)
    }

    async fn start_apps(&self, client: &Client) -> Result<(), Failure> {
        network::until_connected(client).await?;
        combined(UNFINISHED, &restore_awaited(client).await?)?;
        let is_healthy = async || {
            let status: Status = client.get("/api/status").await?;
            if matches!(status.health, Overall::Healthy | Overall::Empty) {
                return Ok(());
            }
            let lacking = status.groups.iter().filter(|group| group.healthy < group.size as usize);
            let names = String::from_iter(lacking.map(|group| format!(" group/{}", group.name)));
            Err(not_yet(format!("not all is healthy yet{}{names}", if names.is_empty() { "" } else { ":" })))
        };
        retry(self.wait, is_healthy).await.map_err(|failure| {
            let hint = "the cluster and its data are restored, and `regrow status` says what is missing";
            Failure::new(failure.code, format!("{failure}\n  {hint}"))
        })
    }
}

fn is_node(remote: &RemoteMachine) -> bool {
    !remote.machine.authority.is_empty()
}

async fn ask_for_backup(remote: &RemoteMachine, source: &BackupSource) -> Result<Findings, Failure> {
    let output = remote.regrow("node find-backup", &serde_json::json!(source).to_string()).await;
    let findings = output.and_then(|output| serde_json::from_str(&output).map_err(Failure::failed));
    findings.map_err(|failure| named(&remote.login.host, failure))
}

/// Two clusters at one target would delete each other's backups. A copy of the target is safe, under a new context.
fn check_lost(running: &[Name], backup: &FoundBackup, source: &BackupSource, context: &Context) -> Result<(), Failure> {
    if running.is_empty() {
        return Ok(());
    }
    let hint = if is_same_target(backup, source) {
        "if the cluster is beyond repair, turn these nodes off; `regrow store recover` repairs it from one control node"
    } else if !context.routes.logins.is_empty() || !context.routes.agents.is_empty() {
        "for a second cluster from a copy of the backups, add `--cluster NAME`, with a new name"
    } else {
        return Ok(());
    };
    let nodes = Vec::from_iter(running.iter().map(Name::as_str)).join(", ");
    Err(Failure::new(
        Code::Refused,
        format!("the cluster of this backup still runs on {nodes}, so nothing was restored\n  {hint}"),
    ))
}

fn is_same_target(backup: &FoundBackup, source: &BackupSource) -> bool {
    backup.manifest.cluster.target.trim_end_matches('/') == source.target
}

/// Gives the machines the names, roles and tags of the lost nodes. Control nodes come first.
fn as_successors(
    mut requests: Vec<NodeRequest>,
    remotes: Vec<RemoteMachine>,
    cluster: &ClusterSummary,
) -> Vec<(NodeRequest, Result<RemoteMachine, Failure>)> {
    let successors = requests.iter().zip(&remotes).map(|(request, remote)| Successor {
        fixed_name: request.name.as_ref().or(remote.machine.node.as_ref()),
        host_name: &remote.machine.host_name,
    });
    let names = succession::names(&Vec::from_iter(successors), &cluster.nodes);
    let any_needs_docker = cluster.nodes.values().any(|node| node.needs_docker);
    for (request, name) in requests.iter_mut().zip(names) {
        let old = name.as_ref().and_then(|name| cluster.nodes.get(name));
        request.role = old.filter(|old| !old.is_worker).map(|_| Role::Control);
        request.tags = old.iter().flat_map(|old| &old.tags).map(|(name, value)| format!("{name}={value}")).collect();
        request.needs_docker = old.map_or(any_needs_docker, |old| old.needs_docker);
        request.name = name;
    }
    let mut machines = Vec::from_iter(requests.into_iter().zip(remotes.into_iter().map(Ok)));
    machines.sort_by_key(|(request, _)| request.role != Some(Role::Control));
    machines
}

fn described(backup: &FoundBackup, source: &BackupSource) -> String {
    let age = between(backup.at, regrow_node::clock::now());
    let id = short_id(&backup.id);
    format!(
        "The backup {id} at {} is of {}, {age} ago. All later changes are missing.\n",
        source.target,
        backup.at.utc()
    )
}

fn warnings(backup: &FoundBackup, source: &BackupSource, candidates: &[Candidate]) -> Vec<String> {
    let cluster = &backup.manifest.cluster;
    let mut warnings = Vec::new();
    for id in &cluster.without_backup {
        warnings.push(format!("{id} has no backup there, and waits until you run `regrow data accept {id}`."));
    }
    let is_replaced = |name: &&Name| candidates.iter().any(|candidate| candidate.plan.node == **name);
    let left_out = Vec::from_iter(cluster.nodes.keys().filter(|name| !is_replaced(name)).map(Name::as_str));
    if !left_out.is_empty() {
        let names = left_out.join(", ");
        warnings
            .push(format!("no machine replaces {names}. Data from there goes to other nodes, within its `placement`."));
    }
    if !backup.manifest.authority.is_empty() && !backup.manifest.has_authority_key {
        warnings
            .push("the backup lacks the key of the certificate authority, so the cluster gets a new one.".to_owned());
    }
    if !is_same_target(backup, source) {
        warnings.push(format!(
            "`backups.to` changes from {} to {}; write that in your spec too.",
            cluster.target, source.target
        ));
    }
    warnings
}

fn closing_words(cluster: &ClusterSummary, nodes: &[&Candidate]) -> String {
    let mut text =
        format!("The cluster is restored on {}, and its instances are healthy.", counted(nodes.len(), "node"));
    if !cluster.domains.is_empty() {
        let domains = Vec::from_iter(cluster.domains.iter().map(|domain| plain(domain))).join(", ");
        let addresses = Vec::from_iter(nodes.iter().map(|node| node.plan.address.to_string())).join(", ");
        text += &format!("\nPoint the DNS records of {domains} to the new machines: {addresses}");
    }
    text
}
