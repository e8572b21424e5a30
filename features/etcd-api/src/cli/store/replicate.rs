//! `store replicate`.

use super::relocate::Move;
use clap::Args;
use regrow_api::wire::{Applied, Replicate as Order};
use regrow_client::connection::Client;
use regrow_client::credentials::{Access, Endpoints, data_folder};
use regrow_client::exit::{Code, Failure, print, print_json, say};
use regrow_client::keys::Folder;
use regrow_client::store_target::{StoreTarget, failed};
use regrow_client::target::Target;
use regrow_model::desired::StoreMember;
use regrow_model::key::STORE_MEMBERS;
use regrow_model::{Name, observed};
use regrow_store::relocate::Standing;
use regrow_store::{Error, RangeRequest, Remote, Store};
use regrow_text::counted;
use std::path::Path;
use std::time::{Duration, Instant};

/// Keep the store on several nodes, so that no single node matters
///
/// Starts a member of an etcd cluster on each node, and moves the store there while it is
/// in use. The nodes need the program `etcd` and keys (`regrow init`). From then on,
/// Regrow keeps the members running. If a member's node is removed, or has been failed
/// for 10 minutes, another node takes its place.
///
/// If the command is interrupted, run it again to continue, or with `--cancel` to stop the
/// members. The old store stays in use until the move is complete.
///
/// Examples:
///   regrow store replicate --members 3 --dry-run
///   regrow store replicate --members 3
///   regrow store replicate --members 3 --nodes n1,n2,n3
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Replicate {
    /// How many members: 3 survive the loss of one node, 5 of two
    #[arg(long, value_name = "N", default_value = "3")]
    members: usize,
    /// The nodes. Default: those that are ready, by name; one whose member does not answer is left out
    #[arg(long, value_name = "NODE[,NODE]", value_delimiter = ',')]
    nodes: Vec<Name>,
    /// Port of the members for clients
    #[arg(long, value_name = "PORT", default_value = "2389")]
    client_port: u16,
    /// Port of the members for each other
    #[arg(long, value_name = "PORT", default_value = "2390")]
    peer_port: u16,
    /// How long to wait until the members run
    #[arg(long, value_name = "TIME", default_value = "2m", value_parser = humantime::parse_duration)]
    wait: Duration,
    /// Print the members, without starting them
    #[arg(long)]
    dry_run: bool,
    /// Stop the members that an interrupted run has started
    #[arg(long, conflicts_with_all = ["dry_run", "nodes"])]
    cancel: bool,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    pub(super) store: StoreTarget,
}

/// How long the leader may take to note that the store is on its members.
const NOTED_MAX: Duration = Duration::from_secs(20);

/// How long a member may fail to start: it may only be waiting for the others.
const FAILING_MAX: Duration = Duration::from_secs(15);

/// How long members may take to stop.
const STOPPED_MAX: Duration = Duration::from_secs(30);

/// Between two looks at the members.
const LOOK: Duration = Duration::from_millis(500);

impl Replicate {
    pub(super) async fn run(self, source: &Remote, target: &Target) -> Result<(), Failure> {
        let client = target.client()?;
        let (client_port, peer_port) = (self.client_port, self.peer_port);
        let mut order =
            Order { members: self.members, nodes: self.nodes.clone(), without: Vec::new(), client_port, peer_port };
        if self.cancel {
            let had_members = cancel(&client, source, &order).await?;
            say(if had_members { "The members have stopped." } else { "There are no members to stop." });
            return Ok(());
        }
        let data = target.data.as_deref();
        if Folder::found(&data_folder(data, false)).is_none() {
            let hint = "`regrow init --help` says how to create them";
            return Err(Failure::new(
                Code::Refused,
                format!("the members of a store need the keys of their nodes: {hint}"),
            ));
        }
        let mut members: Vec<StoreMember> = client.post("/api/store/members/plan", &order).await?;
        if self.dry_run {
            return if self.json { print_json(&members) } else { print(&table(&members)) };
        }
        let access = self.store.access.clone().or_of(&data_folder(data, false));
        loop {
            let _: Applied = client.post("/api/store/members", &order).await?;
            let nodes: Vec<&str> = members.iter().map(|member| member.node.as_str()).collect();
            say(format!("Starting members of the store on {}", nodes.join(", ")));
            let Some((node, why)) = failing(source, &members, &access, self.wait).await? else { break };
            order.without.push(node.clone());
            if client.post::<Vec<StoreMember>>("/api/store/members/plan", &order).await.is_err() {
                let hint = "run the same command again to continue, or `regrow store replicate --cancel`";
                return Err(Failure::new(Code::Unreachable, format!("the store was not moved: {why}")).with_hint(hint));
            }
            say(format!("Leaving out {node}: {why}"));
            cancel(&client, source, &order).await?;
            members = client.post("/api/store/members/plan", &order).await?;
        }
        let to = members.iter().map(|member| member.client.as_str()).collect::<Vec<_>>().join(",");
        Move::to(to, self.json, self.store.clone()).run(source, data).await?;
        // From then on the leader looks after the members.
        let start = Instant::now();
        while kept(source).await?.is_none() && start.elapsed() < NOTED_MAX {
            tokio::time::sleep(LOOK).await;
        }
        let losses = (members.len() - 1) / 2;
        say(format!("It survives the loss of {}", counted(losses, "node")));
        Ok(())
    }
}

/// Stops the members that are not in use. Returns whether there were any.
async fn cancel(client: &Client, source: &Remote, order: &Order) -> Result<bool, Failure> {
    let applied: Applied = client.post("/api/store/members", &Order { members: 0, ..order.clone() }).await?;
    let start = Instant::now();
    while applied.revision.is_some() && runs_members(source).await? && start.elapsed() < STOPPED_MAX {
        tokio::time::sleep(LOOK).await;
    }
    Ok(applied.revision.is_some())
}

/// Whether a node runs a member, or has not said yet that it has stopped.
async fn runs_members(source: &Remote) -> Result<bool, Failure> {
    let found = source.range(RangeRequest::prefix(STORE_MEMBERS)).await.map_err(failed)?;
    Ok(!found.kvs.is_empty())
}

/// Waits until all members answer. If one does not, returns its node and the reason.
async fn failing(
    source: &Remote,
    members: &[StoreMember],
    access: &Access,
    wait: Duration,
) -> Result<Option<(Name, String)>, Failure> {
    let urls: Vec<String> = members.iter().map(|member| member.client.clone()).collect();
    let start = Instant::now();
    loop {
        let remote = access.open(&Endpoints(urls.clone()), "--store")?;
        let answers = remote.members().await;
        let missing = answers.iter().find_map(|member| Some((&member.endpoint, member.answer.as_ref().err()?)));
        let Some((endpoint, error)) = missing else { return Ok(None) };
        let mut told = None;
        for member in members {
            let reason = reason(source, &member.node).await?;
            told =
                told.or(reason.map(|reason| (member, format!("the member on {} does not run: {reason}", member.node))));
        }
        if start.elapsed() < if told.is_some() { wait.min(FAILING_MAX) } else { wait } {
            tokio::time::sleep(LOOK).await;
            continue;
        }
        let silent = members.iter().find(|member| member.client == *endpoint).unwrap_or(&members[0]);
        let (member, why) = told.unwrap_or_else(|| (silent, format!("{endpoint} does not answer: {error}")));
        return Ok(Some((member.node.clone(), why)));
    }
}

/// Why a node's member does not run, as its agent says.
async fn reason(source: &Remote, node: &Name) -> Result<Option<String>, Failure> {
    let key = regrow_model::Key::StoreMember(node.clone()).to_string();
    let found = source.range(RangeRequest::key(key)).await.map_err(failed)?;
    let status = found.kvs.first().and_then(|kv| serde_json::from_slice::<observed::StoreMember>(&kv.value).ok());
    Ok(status.and_then(|status| status.error))
}

fn table(members: &[StoreMember]) -> String {
    let width = members.iter().map(|member| member.node.as_str().len()).max().unwrap_or(0).max(4);
    let mut text = format!("{:<width$}  ADDRESS\n", "NODE");
    for member in members {
        text.push_str(&format!("{:<width$}  {}\n", member.node, member.client));
    }
    text
}

/// The members that Regrow keeps, if the store is there.
pub(super) async fn kept(source: &Remote) -> Result<Option<Vec<StoreMember>>, Failure> {
    let key = regrow_model::Key::StoreMembers.to_string();
    let found = match source.range(RangeRequest::key(key)).await {
        // The token is for other keys only.
        Err(Error::Denied { .. }) => return Ok(None),
        found => found.map_err(failed)?,
    };
    let record = found.kvs.first().map(|kv| serde_json::from_slice::<regrow_model::desired::StoreMembers>(&kv.value));
    Ok(record.and_then(Result::ok).filter(|record| record.in_use).map(|record| record.members))
}

/// The members that the agent of a data folder uses, when the store does not answer: which of them do.
pub(super) async fn outage(access: &Access, data: Option<&Path>, error: String) -> Failure {
    let mut message = format!("the store does not answer: {error}");
    let standing = std::fs::read(data_folder(data, false).join("store.json")).ok();
    let standing = standing.and_then(|text| serde_json::from_slice::<Standing>(&text).ok());
    let urls = standing.filter(|standing| standing.place.host.is_none()).map(|standing| standing.place.urls);
    let access = access.clone().or_of(&data_folder(data, false));
    if let Some(remote) = urls.and_then(|urls| access.open(&Endpoints(urls), "--store").ok()) {
        for member in remote.members().await {
            let state = member.answer.map_or_else(|error| format!("no answer: {error}"), |_| "answers".to_owned());
            message.push_str(&format!("\n  {}  {state}", member.endpoint));
        }
        message.push_str("\n  it needs a majority of its members");
    }
    Failure::new(Code::Unreachable, message)
}

/// Connects to the members with the keys of a data folder.
pub(super) fn open(members: &[StoreMember], access: &Access, data: Option<&Path>) -> Result<Remote, Failure> {
    let urls = members.iter().map(|member| member.client.clone()).collect();
    access.clone().or_of(&data_folder(data, false)).open(&Endpoints(urls), "--store")
}
