use super::replace_cluster::ReplaceCluster;
use clap::Args;
use regrow_api::wire::Applied;
use regrow_app_planner::Progress;
use regrow_client::bundle;
use regrow_client::confirm::{can_ask, confirm};
use regrow_client::exit::{Code, Failure, print, print_json, say};
use regrow_client::plan::{differences, print_plan};
use regrow_client::target::Target;
use regrow_control::apply::{DroppedProtections, keeps_protections};
use regrow_control::status::{GroupStatus, MemberState, Overall, Status, TemplateState};
use regrow_model::{Name, Revision};
use regrow_plan::{Difference, Unconfirmed};
use regrow_proxy_planner::RouteState;
use regrow_scheduler::data::DataError;
use regrow_scheduler::network::TunnelHealth;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// How many unhealthy objects are listed when `--wait` times out.
const NAMED_MAX: usize = 5;

/// Apply a spec: start, update and remove services
///
/// Objects that are no longer in the spec are removed. If the spec has an error,
/// nothing is changed. A spec with the name of another cluster is refused, unless
/// --replace-cluster allows it. So is a spec with which an instance could start
/// without its data, unless --orphan-data confirms that, and one that ends a
/// protection such as off-site backups, unless --drop-protection does.
///
/// Examples:
///   regrow apply
///   regrow apply shop/ --dry-run
///   regrow apply regrow.yaml --wait 1m
///   regrow apply --replace-cluster shop
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Apply {
    /// The spec: a file, or a folder with *.yaml, *.yml and *.json files
    #[arg(value_name = "FILE", default_value = bundle::DEFAULT)]
    file: PathBuf,
    /// Print what would change, without changing it. The exit code is 3 if the spec would be refused
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    replace_cluster: ReplaceCluster,
    /// Confirm a change that leaves data behind, so that an instance can start empty, or that puts data at risk
    #[arg(long)]
    orphan_data: bool,
    /// Confirm a spec that ends the off-site backups, all notifications, a way to log in, the shipping of logs or a protection of the store
    #[arg(long)]
    drop_protection: bool,
    /// Wait until all groups and templates are healthy, at most this long
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    wait: Option<Duration>,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

impl Apply {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let mut bundle = bundle::read(&self.file)?;
        let client = target.client()?;
        if self.dry_run {
            let plan: Applied = client.post("/api/plan", &bundle).await?;
            print_plan(&plan, self.json)?;
            let refusal = ReplaceCluster::refusal(&client, &bundle, self.replace_cluster.name.as_ref()).await?;
            let is_confirmed = self.orphan_data || self.replace_cluster.name.is_some();
            let unconfirmed = Unconfirmed::check(&plan.differences).err().filter(|_| !is_confirmed);
            let refusal = refusal.or(unconfirmed.map(|risks| DataError::Unconfirmed(risks).into()));
            let dropped = keeps_protections(&plan.differences).err().filter(|_| !self.drop_protection);
            let refusal = refusal.or(dropped.map(Into::into));
            return refusal.map_or(Ok(()), |why| Err(Failure::new(Code::Refused, why)));
        }
        bundle.replace_cluster = match self.replace_cluster.name {
            None if can_ask() => {
                let status: Status = client.get("/api/status").await?;
                ReplaceCluster::ask(status.cluster, &bundle)?
            }
            given => given,
        };
        bundle.orphan_data = self.orphan_data;
        bundle.drop_protection = self.drop_protection;
        if can_ask() {
            let plan: Applied = client.post("/api/plan", &bundle).await?;
            bundle.orphan_data = self.orphan_data || ask_about_data(&plan.differences)?;
            bundle.drop_protection = self.drop_protection || ask_about_protections(&plan.differences)?;
        }
        let applied: Applied = client.post("/api/apply", &bundle).await?;
        if self.json {
            print_json(&applied)?;
        } else {
            print(&differences(&applied.differences))?;
            match (&applied.revision, &applied.cause) {
                (Some(revision), Some(cause)) => say(format!(
                    "Applied at revision {revision}. To see the effects, run `regrow events --cause {cause}`."
                )),
                _ => say("Nothing to do: the cluster already matches the spec."),
            }
        }
        applied.warnings.iter().for_each(|warning| say(format!("Warning: {warning}")));
        if applied.revision.is_none()
            && let Ok(status) = client.get("/api/status").await
        {
            say_refused(&status);
        }
        match self.wait {
            Some(wait) => until_healthy(target, applied.revision, wait).await,
            None => Ok(()),
        }
    }
}

/// Asks on the terminal if the spec leaves data behind. Returns whether that was confirmed.
fn ask_about_data(differences: &[Difference]) -> Result<bool, Failure> {
    let risks = differences.iter().flat_map(|difference| &difference.data_risks);
    let lines: String = risks.filter(|risk| risk.orphans_data()).map(|risk| format!("  {risk}\n")).collect();
    if lines.is_empty() {
        return Ok(false);
    }
    confirm(&format!("This change leaves data behind, or puts it at risk:\n{lines}Apply it?"))?;
    Ok(true)
}

/// The same if it ends a protection.
fn ask_about_protections(differences: &[Difference]) -> Result<bool, Failure> {
    let Err(DroppedProtections(dropped)) = keeps_protections(differences) else { return Ok(false) };
    let lines: String = dropped.iter().map(|protection| format!("  {protection}\n")).collect();
    confirm(&format!("A spec replaces all of the cluster's settings. This one ends:\n{lines}Apply it?"))?;
    Ok(true)
}

/// Waits until the cluster is healthy and the agent has seen revision `since`. A version that failed and was rolled back
/// ends the wait, because it is not retried.
pub(super) async fn until_healthy(target: &Target, since: Option<Revision>, wait: Duration) -> Result<(), Failure> {
    let client = target.client()?;
    let (mut last, mut is_only_watched) = (None, false);
    let healthy = async {
        loop {
            let status: Status = client.get("/api/status").await?;
            // An older status does not include the change yet.
            let is_settled =
                status.revision >= since.unwrap_or_default() && status.groups.iter().all(|group| group.settled);
            let is_healthy = is_settled && matches!(status.convergence(), Overall::Healthy | Overall::Empty);
            let watched: Vec<&GroupStatus> = status.groups.iter().filter(|group| group.watched).collect();
            let is_checked = status.services.iter().flat_map(|service| &service.endpoints).all(|it| !it.unchecked);
            if is_healthy && is_checked && watched.is_empty() {
                for group in status.groups.iter().filter(|group| group.on_trial && group.size > 0) {
                    say(format!(
                        "group/{} is healthy. It is still rolled back if it crashes again and again in its first minute.",
                        group.name
                    ));
                }
                return Ok(());
            }
            if let Some(refused) = refused(&status).filter(|_| is_settled && !is_healthy) {
                return Err(Failure::failed(refused));
            }
            is_only_watched = is_healthy && watched.iter().flat_map(|group| &group.instances).all(|it| it.crashes == 0);
            last = Some(status);
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    let ended = tokio::time::timeout(wait, healthy).await;
    ended.unwrap_or_else(|_| {
        // A limit that is shorter than the watch, or than a new check takes, is no failure as long as nothing has failed.
        if is_only_watched {
            return Ok(());
        }
        let after = humantime::format_duration(wait);
        let mut text = format!("the cluster is not healthy after {after}; `regrow status` shows the details");
        let lines: Vec<String> = last.iter().flat_map(unfinished).collect();
        text.extend(lines.iter().take(NAMED_MAX).map(|line| format!("\n  {line}")));
        if lines.len() > NAMED_MAX {
            text.push_str(&format!("\n  and {} more", lines.len() - NAMED_MAX));
        }
        text.extend(last.as_ref().and_then(refused).map(|refused| format!("\n  {refused}")));
        Err(Failure::new(Code::TimedOut, text))
    })
}

/// A node whose failure is not handled yet: it is still counted, or its instances are.
fn failed_node(status: &Status) -> Option<&Name> {
    let is_node = |name: &Name| status.nodes.iter().any(|node| node.name == *name);
    let members = status.members.iter().filter(|member| member.state == MemberState::Failed && is_node(&member.name));
    let instances = status.groups.iter().flat_map(|group| &group.instances).map(|instance| &instance.node);
    members.map(|member| &member.name).chain(instances.filter(|node| !is_node(node))).next()
}

/// The same, also while the agent is still starting or cannot reach the store, and while a node's failure is not handled.
pub(super) async fn until_answers_healthy(target: &Target, wait: Duration) -> Result<(), Failure> {
    let client = target.client()?;
    let start = Instant::now();
    loop {
        let left = wait.saturating_sub(start.elapsed());
        let failure = match tokio::time::timeout(left, client.get::<Status>("/api/status")).await {
            Ok(Ok(status)) => match (&status.store_outage, failed_node(&status)) {
                (Some(outage), _) => regrow_client::exit::old(&outage.reason),
                (None, Some(node)) => {
                    let message = format!("node {node} has failed, and its instances are not replaced yet");
                    Failure::new(Code::TimedOut, message)
                }
                (None, None) => return until_healthy(target, None, left).await,
            },
            Ok(Err(failure)) if matches!(failure.code, Code::Unreachable | Code::TimedOut) => failure,
            Ok(Err(failure)) => return Err(failure),
            Err(_) => Failure::new(Code::TimedOut, "the agent does not answer: its log says what it waits for"),
        };
        if start.elapsed() >= wait {
            return Err(failure);
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Lists groups that run an older version than the spec's because the new one was rolled back. Applying the same spec
/// again does not retry it.
fn say_refused(status: &Status) {
    let Some(refused) = refused(status) else { return };
    say(format!("Warning: {refused}"));
    for group in status.groups.iter().filter(|group| group.refused.is_some()) {
        say(format!("To retry it, run `regrow group replace {}`.", group.name));
    }
}

/// The versions that were rolled back, as text.
fn refused(status: &Status) -> Option<String> {
    let refused = status.groups.iter().filter_map(|group| {
        let why = group.refused.as_ref()?;
        let (name, version) = (&group.name, &group.version);
        let hint = format!("`regrow logs {name}` shows the output of its instances");
        // A group that runs once has no size, and nothing to roll back.
        let end = if group.size == 0 { "" } else { " and was rolled back" };
        Some(format!("version {version} of group {name} failed{end}: {why}\n  {hint}"))
    });
    let never_ran = status
        .deploys
        .iter()
        .filter(|deploy| deploy.source.is_git() && deploy.preview_of.is_none())
        .filter(|deploy| deploy.commit.is_none() && deploy.state == Progress::Failed);
    let machines = status.machine_groups.iter().filter_map(|group| {
        Some(format!("version {} of group {} failed: {}", group.version, group.name, group.refused.as_ref()?))
    });
    let refused: Vec<String> = refused
        .chain(machines)
        .chain(never_ran.map(|it| format!("deploy/{}: {}", it.name, it.notes.join("; "))))
        .collect();
    (!refused.is_empty()).then(|| refused.join("\n"))
}

/// One line for each unhealthy group and template, with the reason if it is known.
fn unfinished(status: &Status) -> Vec<String> {
    let group = |group: &GroupStatus| {
        let instance = group
            .instances
            .iter()
            .find_map(|instance| Some(format!("{} is {}: {}", instance.id, instance.state, instance.reason.as_ref()?)));
        let crashed = group.instances.iter().find(|instance| instance.crashes > 0);
        let instance = instance.or(crashed.map(|it| format!("{} has exited {} times in a row", it.id, it.crashes)));
        let held = status.waiting.iter().find(|held| held.object == format!("group/{}", group.name));
        let why =
            group.refused.clone().or(instance).or(held.map(|held| held.why.clone())).or_else(|| group.rollout.clone());
        let why = why.unwrap_or_else(|| format!("{} of {} are healthy", group.healthy, group.size));
        format!("group/{}: {why}", group.name)
    };
    let groups = status.groups.iter().filter(|group| !group.settled || group.watched).map(group);
    let templates =
        status.templates.iter().filter(|template| template.state != TemplateState::Loaded).map(|template| {
            let why = template.problem.as_ref().map(|problem| format!(": {problem}")).unwrap_or_default();
            format!("template/{} is {}{why}", template.name, template.state)
        });
    let deploys = status.deploys.iter().filter_map(|it| Some(format!("deploy/{}: {}", it.name, it.notes.first()?)));
    let machines = status.machine_groups.iter().filter(|it| !it.settled);
    let proxies = status.proxies.iter().filter(|it| it.problem.is_some() || !it.is_current);
    let proxies = proxies.map(|it| format!("proxy on {}: {}", it.node, it.problem.as_deref().unwrap_or(it.state())));
    let routes = status.routes.iter().filter(|it| matches!(it.state, RouteState::Starting | RouteState::Failing));
    let routes =
        routes.map(|it| format!("route/{}: {}", it.name, it.problems.first().map_or("starting", String::as_str)));
    let network = status.network.iter().filter(|it| it.state != TunnelHealth::Connected);
    let network = network
        .map(|it| format!("private network on {}: {}", it.node, it.problem.as_deref().unwrap_or(it.state.as_str())));
    let unknown = status.unknown_records.iter().map(|it| format!("cannot read {}: {}", it.key, it.why));
    unknown
        .chain(network)
        .chain(deploys)
        .chain(machines.map(|it| format!("group/{}: {}", it.name, it.summary())))
        .chain(groups)
        .chain(templates)
        .chain(proxies)
        .chain(routes)
        .collect()
}
