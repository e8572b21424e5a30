//! `regrow cluster restore`.
//!
//! The first machine finds the backup, and founds the cluster on it. The others join, and then the cluster restores the data.
//! Each step can be repeated: the machines know whether they are nodes, and the store knows which data is still missing.

mod guard;
mod report;

use super::destination::{Destination, choose_context};
use super::preflight::{NetworkFlags, Preflight};
use super::programs;
use super::setup::{self, FirstStore};
use super::{Candidate, NodeRequest, Role, UNFINISHED, network, parse_machines, plan, recovery_key, redundancy, show};
use crate::cli::machines::{MachineFlags, combined, named};
use crate::cli::waiting::{not_yet, retry};
use crate::client::package::Packages;
use crate::client::remote::RemoteMachine;
use crate::client::scripts::PACKAGES;
use crate::decide::plan::Planner;
use crate::decide::ports::ClusterNetwork;
use crate::decide::succession::{self, Successor};
use crate::wire::ClusterRestore;
use crate::wire::LostCluster;
use clap::Args;
use regrow_backup::cli::{parse_time, restore_awaited};
use regrow_backup::cluster::BackupSource;
use regrow_backup_planner::recovery::{BackupLocation, ClusterSummary};
use regrow_client::clock::now;
use regrow_client::connection::Client;
use regrow_client::context::Context;
use regrow_client::exit::{Code, Failure, plain, print, say};
use regrow_client::ssh::Ssh;
use regrow_client::target::Target;
use regrow_control::status::{Overall, Status};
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
/// get the names and the tags of the lost nodes. To show its plan, it installs Regrow and its
/// packages on the first machine, and reads the backup there.
///
/// For S3, set AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and the other variables of
/// `backups.environment` in this shell. After an interruption or a failure, run the same
/// command again. A script needs --yes.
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
    #[command(flatten)]
    network: NetworkFlags,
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
        let packages = self.flags.packages()?;
        let mut remotes = self.open(&requests).await?;
        let Some(lost) = self.find_backup(&remotes, &source, &packages).await? else {
            say("The machines are reachable. A dry run installs nothing, so it has not read the backup.");
            return Ok(());
        };
        let backup = &lost.search.chosen;
        let cluster = &backup.manifest.cluster;
        let destination = if remotes.iter().any(is_node) {
            Destination::find(target, Some(&context.name), &Vec::from_iter(&remotes)).await?
        } else {
            let destination = Destination::instead_of_lost(context.clone(), &backup.manifest.authority)?;
            guard::check_lost(&lost, &source.location, &context).await?;
            destination
        };

        let network = ClusterNetwork { private_port: cluster.private_port };
        let machines = remotes.iter_mut().collect();
        let preflight = Preflight::begin(&self.network, &self.flags, &destination, network, machines).await?;
        let planner = Planner { network: self.network.network, ..Planner::default() };
        let (mut candidates, mut failures) =
            plan(as_successors(requests, remotes, cluster), planner, &destination, &packages).await;
        failures.extend(programs::plan(&mut candidates, &destination, &packages.release).await?);
        combined("not all machines can become nodes, so nothing was restored", &failures)?;
        print(&report::backups(&lost.search, &source.location, now()))?;
        show(&candidates, &destination, "restores the store")?;
        let is_drill = guard::is_drill(&lost, &source.location, &context, self.cluster.as_ref());
        let mut warnings = report::warnings(&lost.search, &candidates);
        if is_drill {
            warnings.push(report::drill(&context.name));
        } else {
            warnings.extend(report::changed_settings(cluster, &source.location));
            warnings.extend(report::takeover(cluster, &source.location));
        }
        warnings.iter().for_each(|warning| say(format!("Warning: {}", plain(warning))));
        let checked = preflight.check(&candidates).await?;
        if self.flags.dry_run {
            return Ok(());
        }
        self.flags.confirm_explicitly().await?;
        programs::fetch(&candidates, &packages).await?;
        checked.open_firewalls().await?;

        let revoked_tokens =
            lost.search.newest.iter().flat_map(|newest| newest.manifest.revoked_tokens.clone()).collect();
        let request = ClusterRestore {
            source,
            backup: backup.clone(),
            revoked_tokens,
            new_name: is_drill.then_some(context.name),
        };
        destination.forget_lost_nodes()?;
        let (nodes, mut failures) =
            setup::all(&candidates, &destination, &packages, network, FirstStore::Restored(&request)).await;
        if !nodes.is_empty() {
            failures.extend(destination.certify(&nodes).await.err());
            failures.extend(checked.remember_admitted(&nodes).err());
        }
        if !nodes.is_empty() && !is_drill {
            failures.extend(destination.make_current(target).err());
        }
        // The data of a machine that is missing would go to another node.
        combined(UNFINISHED, &failures)?;
        recovery_key::save(&context.folder, &nodes[0].remote.client()).await?;
        self.finish(&request, &nodes, &destination).await
    }

    /// The apps start also if the store cannot be replicated.
    async fn finish(
        &self,
        request: &ClusterRestore,
        nodes: &[&Candidate],
        destination: &Destination,
    ) -> Result<(), Failure> {
        let cluster = &request.backup.manifest.cluster;
        let first = &nodes[0].remote;
        for (name, value) in request.source.location.new_secrets(cluster) {
            first.regrow(&format!("secret set {name}"), value).await?;
        }
        let client = first.client();
        network::until_connected(&client).await?;
        let mut failures = restore_awaited(&client).await?;
        let is_restored = failures.is_empty();
        failures.extend(redundancy::ensure(nodes, destination).await.err());
        if is_restored {
            self.until_healthy(&client, cluster).await?;
            say(report::success(cluster, nodes));
        }
        combined(UNFINISHED, &failures)
    }

    async fn source(&self, context: &Context) -> Result<BackupSource, Failure> {
        let target = self.from.trim_end_matches('/').to_owned();
        if BackupTarget::parse(&target).is_none() {
            return Err(Failure::usage("--from: write s3://BUCKET/PATH, sftp://USER@HOST/PATH or an absolute path"));
        }
        let variables = S3_VARIABLES.into_iter().filter_map(|name| Some((name.to_owned(), std::env::var(name).ok()?)));
        Ok(BackupSource {
            location: BackupLocation { target, environment: variables.collect() },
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
        packages: &Packages,
    ) -> Result<Option<LostCluster>, Failure> {
        let mut refusal = None;
        // Only the first node of an earlier attempt knows the backup.
        for node in remotes.iter().filter(|remote| is_node(remote)) {
            match ask_for_backup(node, source).await {
                Ok(lost) => {
                    say("Continuing the restore that these machines have begun");
                    return Ok(Some(lost));
                }
                Err(failure) => refusal = refusal.or(Some(failure)),
            }
        }
        if let Some(refusal) = refusal {
            return Err(refusal);
        }

        let first = &remotes[0];
        let at_first = |failure| named(&first.login.host, failure);
        let mut planner = Planner { network: self.network.network, ..Planner::default() };
        let package = packages.choose(&first.machine).await.map_err(at_first)?;
        let plan = planner
            .plan(&first.machine, &package.build, None)
            .map_err(|why| at_first(Failure::new(Code::Refused, why)))?;
        if self.flags.dry_run && plan.installs {
            return Ok(None);
        }
        if !self.flags.dry_run {
            say(format!("Installing regrow and its packages on {}", first.login.host));
            // S3 and conda-forge need the certificate authorities. A failure is reported when the machine is set up.
            let _ = first.script(PACKAGES, "").await;
        }
        if plan.installs {
            first.install(&package, packages).await.map_err(at_first)?;
        }
        say(format!("Reading the backups at {}", source.location.target));
        ask_for_backup(first, source).await.map(Some)
    }

    /// A group whose data had no backup waits for the user.
    async fn until_healthy(&self, client: &Client, cluster: &ClusterSummary) -> Result<(), Failure> {
        let without_backup = cluster.data.iter().filter(|(_, data)| data.backup.is_none());
        let excused = Vec::from_iter(without_backup.map(|(slot, _)| &slot.group));
        let is_healthy = async || {
            let status: Status = client.get("/api/status").await?;
            let lacking = status.groups.iter().filter(|group| group.healthy < group.size as usize);
            let (waiting, starting): (Vec<_>, Vec<_>) =
                lacking.map(|group| &group.name).partition(|name| excused.contains(name));
            if matches!(status.convergence(), Overall::Healthy | Overall::Empty)
                || starting.is_empty() && !waiting.is_empty()
            {
                return Ok(());
            }
            let names = String::from_iter(starting.iter().map(|name| format!(", group/{name}")));
            Err(not_yet(format!("not yet healthy: the cluster{names}")))
        };
        retry(self.wait, is_healthy).await.map_err(|failure| {
            let hint = "the cluster and its data are restored, and `regrow status` says what is missing";
            failure.with_hint(hint)
        })
    }
}

fn is_node(remote: &RemoteMachine) -> bool {
    !remote.machine.authority.is_empty()
}

async fn ask_for_backup(remote: &RemoteMachine, source: &BackupSource) -> Result<LostCluster, Failure> {
    let output = remote.regrow("node find-backup", &serde_json::json!(source).to_string()).await;
    let lost = output.and_then(|output| serde_json::from_str(&output).map_err(Failure::failed));
    lost.map_err(|failure| named(&remote.login.host, failure))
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
    let replaced = Vec::from_iter(names.iter().flatten().filter_map(|name| cluster.nodes.get(name)));
    let role = |old| if succession::stays_worker(old, &replaced) { Role::Worker } else { Role::Control };
    let any_needs_docker = cluster.nodes.values().any(|node| node.needs_docker);
    for (request, name) in requests.iter_mut().zip(names) {
        let old = name.as_ref().and_then(|name| cluster.nodes.get(name));
        request.role = old.map(role);
        request.tags = old.iter().flat_map(|old| &old.tags).map(|(name, value)| format!("{name}={value}")).collect();
        request.needs_docker = old.map_or(any_needs_docker, |old| old.needs_docker);
        request.name = name;
    }
    let mut machines = Vec::from_iter(requests.into_iter().zip(remotes.into_iter().map(Ok)));
    machines.sort_by_key(|(request, _)| request.role != Some(Role::Control));
    machines
}
