use clap::{Args, Subcommand};
use regrow_backup::cli::DataMove;
use regrow_backup_planner::restore::MoveSource;
use regrow_client::confirm::{can_ask, confirm};
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure, print, print_json, say};
pub(crate) use regrow_client::node::order;
use regrow_client::node::parse_tags;
use regrow_client::node::say_visitors;
pub(crate) use regrow_client::node::until_empty;
pub(crate) use regrow_client::node::until_gone;
use regrow_client::target::Target;
use regrow_cluster::cli::NodeCommand;
use regrow_cluster::cli::removal::{Expulsion, TokenPolicy, say_if_only_holder};
use regrow_control::status::{Drained, Effect, MemberState, NodeStatus, Status};
use regrow_model::Name;
use regrow_model::registry::Health;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Add, list, upgrade, drain and remove nodes
///
/// Examples:
///   regrow node add root@10.0.0.1 root@10.0.0.2 root@10.0.0.3
///   regrow node ls
///   regrow node drain n2 --why "new kernel" --wait 10m
///   regrow node ready n2
///   regrow node remove n3
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Node {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    #[command(flatten)]
    Setup(Box<NodeCommand>),
    /// List nodes
    Ls {
        /// Print JSON instead of text
        #[arg(long)]
        json: bool,
    },
    /// Move all instances to other nodes, and start no more here
    ///
    /// Where a group has a service, a new instance serves on another node before the
    /// old one stops. `min_healthy` and the budget of changes hold. Instances with
    /// `data` stop until the node is ready again, unless you add --with-data. Instances
    /// of groups with `placement.per_node` stay. The node stays drained after a reboot.
    #[command(verbatim_doc_comment)]
    Drain {
        /// The node
        name: Name,
        /// The reason, for others who look at the cluster meanwhile
        #[arg(long, value_name = "TEXT")]
        why: Option<String>,
        /// First move the instances with `data` to other nodes, with their data
        #[arg(long)]
        with_data: bool,
        /// Print what would happen to each instance, without changing anything
        #[arg(long)]
        dry_run: bool,
        /// Do not ask on a terminal, even if a group loses its last instance
        #[arg(long, short)]
        yes: bool,
        /// Wait until the node is drained, at most this long
        #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
        wait: Option<Duration>,
    },
    /// Let a drained node run instances again
    Ready {
        /// The node
        name: Name,
    },
    /// Set or remove tags of a worker
    ///
    /// A worker brings its first tags when it joins, and cannot change them itself.
    /// Instances whose `placement` no longer fits move to other nodes, unless they
    /// have `data`.
    ///
    /// Examples:
    ///   regrow node tag w1 disk=ssd zone=b
    ///   regrow node tag w1 --remove disk
    #[command(verbatim_doc_comment)]
    Tag {
        /// The worker
        name: Name,
        /// The tags to set
        #[arg(value_name = "NAME=VALUE", required_unless_present = "remove")]
        tags: Vec<String>,
        /// A tag to remove; can be repeated
        #[arg(long, value_name = "NAME")]
        remove: Vec<String>,
    },
    /// Remove a node from the cluster
    ///
    /// A running node is drained first, and then its agent ends. If the node has
    /// failed, the other nodes stop trying to reach it. Then its certificate and the
    /// tokens that it made are revoked, its registered endpoints are removed, and the
    /// gossip key changes. To return, it must join again.
    #[command(verbatim_doc_comment)]
    Remove {
        /// The node
        name: Name,
        /// First move the instances with `data` to other nodes, with their data
        #[arg(long)]
        with_data: bool,
        /// Remove it even if it has the data of instances, and do not ask about its tokens
        #[arg(long)]
        yes: bool,
        /// Revoke nothing, so that the node returns when its agent starts
        #[arg(long)]
        keep_keys: bool,
        /// Revoke its certificate, but not the tokens that were created on it
        #[arg(long)]
        keep_tokens: bool,
        /// How long to wait until its instances have moved
        #[arg(long, value_name = "TIME", default_value = "10m", value_parser = humantime::parse_duration)]
        wait: Duration,
    },
}

/// How long the record of a failed node that is removed may take.
const RECORDED_MAX: Duration = Duration::from_secs(10);

const CUT_OFF: &str =
    "this node cannot reach the store, so the list may be out of date\n  `regrow status` says since when and why";

impl Node {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        // These can run before there is a cluster.
        if let Verb::Setup(verb) = self.verb {
            return verb.run(target).await;
        }
        let client = target.client()?;
        match self.verb {
            Verb::Setup(_) => unreachable!("handled before"),
            Verb::Ls { json } => {
                let status: Status = client.get("/api/status").await?;
                if json { print_json(&status.nodes) } else { print(&list(&status)) }?;
                if status.partial {
                    say("A worker lists only itself. For the cluster, ask a control node, or add --token-file.");
                }
                match status.store_outage {
                    Some(_) => Err(Failure::new(Code::Unreachable, CUT_OFF)),
                    None => Ok(()),
                }
            }
            Verb::Drain { name, with_data, dry_run: true, .. } => {
                let data_move = plan_data_move(&client, &name, with_data).await?;
                let drained = drain_effects(&client, &name, data_move.as_ref()).await?;
                print(&effects(&name, &drained, false))?;
                say_outages(&name, &drained);
                say_irreplaceable(&client, &name).await;
                say_registered(&client, &name).await;
                Ok(())
            }
            Verb::Drain { name, why, with_data, yes, wait, .. } => {
                let data_move = plan_data_move(&client, &name, with_data).await?;
                let drained = drain_effects(&client, &name, data_move.as_ref()).await?;
                if say_outages(&name, &drained) && !yes && can_ask() {
                    confirm(&format!("Drain node {name}?"))?;
                }
                if let Some(data_move) = data_move {
                    data_move.run(&client, yes).await.map_err(|failure| not_drained(&name, &failure))?;
                }
                let since = order(&client, &name, "drain", why).await?;
                say(effects(&name, &drained, false).trim_end());
                say_irreplaceable(&client, &name).await;
                say_registered(&client, &name).await;
                match wait {
                    Some(wait) => {
                        until_empty(&client, &name, since, wait).await?;
                        say(format!("Node {name} is drained."));
                        Ok(())
                    }
                    None => {
                        say_visitors(&client, &name, since).await;
                        Ok(())
                    }
                }
            }
            Verb::Ready { name } => {
                order(&client, &name, "ready", None).await?;
                say(format!("Node {name} can run instances again."));
                Ok(())
            }
            Verb::Tag { name, tags, remove } => {
                let set = parse_tags(&tags)?.into_iter().map(|(tag, value)| (tag, Some(value)));
                let tags: BTreeMap<_, _> = remove.into_iter().map(|tag| (tag, None)).chain(set).collect();
                client.post::<serde_json::Value>(&format!("/api/nodes/{name}/tags"), &tags).await?;
                say(format!("The tags of node {name} are set."));
                Ok(())
            }
            Verb::Remove { name, with_data, yes, keep_keys, keep_tokens, wait } => {
                let data_move = plan_data_move(&client, &name, with_data).await?;
                if let Some(data_move) = &data_move {
                    data_move.run(&client, yes).await.map_err(|failure| not_drained(&name, &failure))?;
                }
                let drained = check_data(&client, &name, data_move.as_ref(), yes).await;
                if let Err(failure) = &drained
                    && failure.code != Code::NotFound
                {
                    return Err(failure.clone());
                }
                let revocation = if yes { TokenPolicy::Revoke } else { TokenPolicy::Ask };
                let tokens = if keep_tokens { TokenPolicy::Keep } else { revocation };
                let expulsion =
                    if keep_keys { None } else { Expulsion::prepare(target, &client, &name, tokens).await? };
                match (async { remove(&client, &name, &drained?, wait).await }.await, expulsion) {
                    (Ok(()), Some(expulsion)) => expulsion.finish(target).await.map(drop),
                    // A machine can have a certificate although its agent never ran, or has left long ago.
                    (Err(unknown), Some(expulsion)) if unknown.code == Code::NotFound => {
                        expulsion.finish(target).await?.ok_or(unknown)
                    }
                    (result, _) => result,
                }
            }
        }
    }
}

async fn plan_data_move(client: &Client, name: &Name, with_data: bool) -> Result<Option<DataMove>, Failure> {
    if !with_data {
        return Ok(None);
    }
    DataMove::plan(client, MoveSource::Node(name.clone()), None).await.map(Some)
}

fn not_drained(name: &Name, failure: &Failure) -> Failure {
    failure.clone().with_hint(format!("node {name} keeps its other instances"))
}

/// The effects of a drain on the instances that do not move with their data.
async fn drain_effects(client: &Client, name: &Name, moved: Option<&DataMove>) -> Result<Vec<Drained>, Failure> {
    let mut drained: Vec<Drained> = client.get(&format!("/api/nodes/{name}/drain")).await?;
    drained.retain(|drained| !moved.is_some_and(|moved| moved.includes(&drained.instance)));
    Ok(drained)
}

/// The effects of a removal. Refuses a node with the data of instances, unless `yes`.
async fn check_data(
    client: &Client,
    name: &Name,
    moved: Option<&DataMove>,
    yes: bool,
) -> Result<Vec<Drained>, Failure> {
    let drained = drain_effects(client, name, moved).await?;
    let with_data = drained.iter().filter(|drained| drained.effect == Effect::Stops);
    let with_data: Vec<String> = with_data.map(|drained| drained.instance.to_string()).collect();
    if !with_data.is_empty() && !yes {
        let all = with_data.join(", ");
        let message = format!("node {name} has the data of {all}");
        return Err(Failure::new(Code::Refused, message).with_hint(format!(
            "to move it first, add --with-data; to start an instance elsewhere without its \
             data, run `regrow group move {} --to NODE`; to remove the node all the same, add --yes",
            with_data[0]
        )));
    }
    Ok(drained)
}

async fn remove(client: &Client, name: &Name, drained: &[Drained], wait: Duration) -> Result<(), Failure> {
    let status: Status = client.get("/api/status").await?;
    if !status.nodes.iter().any(|node| node.name == *name) {
        remove_failed(client, name, wait).await?;
        say(format!("Node {name} is removed from the cluster."));
        say_if_store_member(&status, name);
        return Ok(());
    }
    order(client, name, "stop", None).await?;
    say(effects(name, drained, true).trim_end());
    let here = status.node.as_ref() == Some(name);
    until_gone(client, name, here, wait).await?;
    if !here {
        // One that had just failed could not leave by itself.
        let status: Status = client.get("/api/status").await?;
        if status.members.iter().any(|member| member.name == *name && member.state.has_failed()) {
            remove_failed(client, name, wait).await?;
        }
    }
    say(format!("Node {name} has left the cluster."));
    say_if_store_member(&status, name);
    Ok(())
}

/// `status`: from before the removal.
fn say_if_store_member(status: &Status, name: &Name) {
    let is_member = |node: &Name| status.store_members.iter().any(|member| member.node == *node);
    if is_member(name) {
        say(match status.nodes.iter().any(|node| !is_member(&node.name) && !node.worker && node.goal.is_none()) {
            true => {
                "Another node takes over its member of the store. Wait for that before you stop the next: `regrow store status`."
            }
            false => "Warning: the store lacks a member until you add a control node.",
        });
    }
}

/// Tells the others that a node is gone for good.
async fn remove_failed(client: &Client, name: &Name, wait: Duration) -> Result<(), Failure> {
    let wanted = regrow_api::wire::members::ForceLeave { name: name.to_string(), prune: false };
    match client.post::<serde_json::Value>("/api/gossip/force-leave", &wanted).await {
        // Gossip does not know workers, nor after a restart the nodes that failed before. The store does.
        Err(failure) if matches!(failure.code, Code::NotFound | Code::Refused) => {
            order(client, name, "stop", None).await.map_err(|_| failure)?;
        }
        left => drop(left?),
    }
    let removed = async {
        loop {
            let status: Status = client.get("/api/status").await?;
            let member = status.members.iter().find(|member| member.name == *name);
            if member.is_none_or(|member| member.state == MemberState::Left) {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    // The others have been told, whether or not it is recorded in time.
    tokio::time::timeout(wait.min(RECORDED_MAX), removed).await.unwrap_or(Ok::<(), Failure>(()))?;
    Ok(())
}

/// What a drain does to each instance of a node, as text. `removed`: the node does not return.
fn effects(node: &Name, drained: &[Drained], removed: bool) -> String {
    if drained.is_empty() {
        return format!("No instances run on node {node}.\n");
    }
    let width = drained.iter().map(|drained| drained.instance.to_string().len()).max().unwrap_or(0);
    let line = |drained: &Drained| {
        let effect = match drained.effect {
            Effect::Moves => "moves to another node".to_owned(),
            Effect::Stops if removed => "stops: its data is there".to_owned(),
            Effect::Stops => format!("stops until node {node} is ready again: its data is there"),
            Effect::Waits => "stops until another node can run it: none can now".to_owned(),
            Effect::Stays if removed => "stops: its group runs on each node".to_owned(),
            Effect::Stays => "stays: its group runs on each node".to_owned(),
        };
        format!("{:<width$}  {effect}\n", drained.instance.to_string())
    };
    drained.iter().map(line).collect()
}

/// Warns of each group that a drain takes down. Returns whether there is one.
fn say_outages(node: &Name, drained: &[Drained]) -> bool {
    let last = drained.iter().filter(|drained| drained.takes_group_down);
    let groups: BTreeSet<&Name> = last.map(|drained| &drained.instance.group).collect();
    for group in &groups {
        say(format!("Warning: group {group} and all that depends on it is down while node {node} is drained."));
    }
    if drained.iter().any(|drained| drained.takes_group_down && drained.effect == Effect::Stops) {
        say("With --with-data, instances move to another node together with their data.");
    }
    !groups.is_empty()
}

/// Warns if the cluster cannot do without a node.
async fn say_irreplaceable(client: &Client, name: &Name) {
    let Ok(status) = client.get::<Status>("/api/status").await else { return };
    if status.nodes.len() > 1 {
        say_if_only_holder(client, name).await;
    }
    if status.nodes.len() > 1 && status.nodes.iter().any(|node| node.name == *name && node.hosts_store) {
        say(format!(
            "Only {name} has the store. While its agent is down, nothing can be changed or moved on any node. \
             `regrow store replicate` keeps the store on three nodes."
        ));
    }
}

/// Names the registered endpoints of a node, which a drain cannot move.
async fn say_registered(client: &Client, node: &Name) {
    let Ok(status) = client.get::<Status>("/api/status").await else { return };
    let all = status.services.iter().flat_map(|service| &service.registered);
    for id in all.filter(|it| it.node.as_str() == node.as_str() && it.state != Health::Critical).map(|it| &it.id) {
        say(format!(
            "The registered endpoint {id} on {node} stays in rotation: `regrow service disable` takes it out."
        ));
    }
}

fn list(status: &Status) -> String {
    let failed = status.members.iter().filter(|member| member.state.has_failed());
    let failed = failed.filter(|member| !status.nodes.iter().any(|node| node.name == member.name));
    let mut rows =
        vec![["NODE", "STATE", "ADDRESS", "INSTANCES", "VERSION", "ROLE", "TAGS"].map(str::to_owned).to_vec()];
    for node in &status.nodes {
        let member =
            status.members.iter().find(|member| member.name == node.name && member.state != MemberState::Alive);
        let tags: Vec<String> = node.tags.iter().map(|(tag, value)| format!("{tag}={value}")).collect();
        rows.push(vec![
            node.name.to_string(),
            member.map_or_else(|| state(node).to_owned(), |member| member.state.to_string()),
            node.address.clone(),
            node.instances.to_string(),
            node.version.clone(),
            if node.worker { "worker" } else { "control" }.to_owned(),
            tags.join(","),
        ]);
    }
    for member in failed {
        let state = member.state.as_str();
        let address = member.address.rsplit_once(':').map_or(member.address.as_str(), |(ip, _)| ip);
        rows.push([member.name.as_str(), state, address, "-", "-", "-", ""].map(str::to_owned).to_vec());
    }
    if !status.nodes.iter().any(|node| node.worker) {
        rows.iter_mut().for_each(|row| drop(row.remove(row.len() - 2)));
    }
    let problems = status.nodes.iter().flat_map(|node| {
        node.problems.iter().map(|problem| format!("\n{}: {}\n", node.name, regrow_client::exit::plain(problem)))
    });
    [regrow_text::columns(&rows)].into_iter().chain(problems).collect()
}

fn state(node: &NodeStatus) -> &'static str {
    use regrow_model::desired::NodeGoal;
    match (node.goal, node.has_reached_goal()) {
        (None, _) if !node.problems.is_empty() => "sick",
        (None, _) => "ready",
        (Some(NodeGoal::Drain), true) => "drained",
        (Some(NodeGoal::Drain), false) => "draining",
        (Some(NodeGoal::Leave), true) => "left",
        (Some(NodeGoal::Leave | NodeGoal::Stop), _) => "leaving",
    }
}
