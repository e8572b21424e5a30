//! Sets up the machines side by side. Each waits only for the first node of the cluster.

use super::destination::Destination;
use super::{Candidate, Role};
use crate::cli::machines::named;
use crate::cli::waiting::{not_yet, retry};
use crate::client::package::Packages;
use crate::client::remote::AT_ONCE;
use crate::client::scripts::{PACKAGES, SERVICE};
use crate::decide::plan::Entry;
use crate::decide::ports::ClusterNetwork;
use crate::wire::ClusterRestore;
use crate::wire::{CreatedToken, REACH, TOKENS, TokenRequest};
use futures_util::future::join_all;
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure, say};
use regrow_control::status::Status;
use regrow_model::Name;
use regrow_text::shell::quoted;
use std::sync::OnceLock;
use std::time::Duration;
use tokio::sync::{Mutex, Semaphore};

const TOKEN_SECONDS: u64 = 600;
const CLUSTER_MAX: Duration = Duration::from_secs(30);

/// The store that the first node of a new cluster starts with.
#[derive(Clone, Copy)]
pub(super) enum FirstStore<'a> {
    Empty,
    Restored(&'a ClusterRestore),
}

struct Setup<'a> {
    destination: &'a Destination,
    packages: &'a Packages,
    has_private_network: bool,
    first_store: FirstStore<'a>,
    /// A client of the cluster, once it answers.
    cluster: OnceLock<Client>,
    /// Taken in the order of the machines, so that the next one founds the cluster if the first fails.
    founding: Mutex<()>,
}

/// Returns the candidates that are nodes now, and the failures of the others.
pub(super) async fn all<'a>(
    candidates: &'a [Candidate],
    destination: &Destination,
    packages: &Packages,
    network: ClusterNetwork,
    first_store: FirstStore<'_>,
) -> (Vec<&'a Candidate>, Vec<Failure>) {
    let cluster = destination.client.clone().map(OnceLock::from).unwrap_or_default();
    let has_private_network = network.private_port.is_some();
    let setup = Setup { destination, packages, has_private_network, first_store, cluster, founding: Mutex::default() };
    if setup.cluster.get().is_none() {
        // All at once: a store may need several of them.
        join_all(candidates.iter().filter(|it| it.plan.entry == Entry::Returning).map(|it| setup.restart(it))).await;
    }
    let places = Semaphore::new(AT_ONCE);
    let one = async |candidate: &Candidate| {
        let _place = places.acquire().await;
        let result = setup.add(candidate).await;
        match &result {
            Ok(()) => progress(candidate, "ready"),
            // The others may need minutes more.
            Err(failure) => progress(candidate, &format!("failed: {}", failure.summary())),
        }
        result
    };
    // The others join at the new address of the store.
    let moves_store = |candidate: &&Candidate| {
        let hosts_store = destination.node(&candidate.plan.node).is_some_and(|node| node.hosts_store);
        hosts_store && candidate.plan.entry == Entry::Moved
    };
    let (first, others): (Vec<&Candidate>, Vec<&Candidate>) = candidates.iter().partition(moves_store);
    let mut nodes = Vec::new();
    let mut failures = Vec::new();
    for batch in [first, others] {
        let results = join_all(batch.iter().copied().map(&one)).await;
        for (candidate, result) in batch.into_iter().zip(results) {
            match result {
                Ok(()) => nodes.push(candidate),
                Err(failure) => failures.push(named(&candidate.remote.login.host, failure)),
            }
        }
    }
    (nodes, failures)
}

impl Setup<'_> {
    async fn restart(&self, candidate: &Candidate) {
        progress(candidate, "starting the agent");
        let started = async {
            if candidate.plan.installs {
                candidate.remote.install(&candidate.package, self.packages).await?;
            }
            candidate.remote.script(SERVICE, "start").await?;
            candidate.remote.is_worker().await
        };
        match started.await {
            Ok(true) => {}
            Ok(false) => _ = self.cluster.set(candidate.remote.client()),
            Err(failure) => progress(candidate, &failure.to_string()),
        }
    }

    async fn add(&self, candidate: &Candidate) -> Result<(), Failure> {
        let turn = async {
            let turn = self.founding.lock().await;
            // Only now: the machine whose turn it was before may have founded the cluster.
            self.cluster.get().is_none().then_some(turn)
        };
        let (turn, installed) = tokio::join!(biased; turn, self.install(candidate));
        installed?;
        match (self.cluster.get(), candidate.plan.entry) {
            (_, Entry::Member) => {}
            (Some(cluster), _) => self.join(candidate, cluster).await?,
            (None, _) if self.destination.is_new() => self.found(candidate).await?,
            (None, _) => {
                let hint = "a machine keeps the keys of its cluster, also after `node remove`; to found a new one, move its /var/lib/regrow and /etc/regrow away";
                return Err(Failure::new(Code::Unreachable, "no node of the cluster answers").with_hint(hint));
            }
        }
        self.destination.remember(candidate).await?;
        drop(turn);
        let node = &candidate.plan.node;
        match self.cluster.get() {
            Some(cluster) if candidate.remote.is_worker().await? => {
                retry(CLUSTER_MAX, async || reach(cluster, node).await).await
            }
            _ => until_connected(&candidate.remote.client(), node).await,
        }
    }

    async fn install(&self, candidate: &Candidate) -> Result<(), Failure> {
        for (program, file) in &candidate.brings {
            progress(candidate, &format!("installing {}", file.name));
            candidate.remote.bring(*program, file, &self.packages.release).await?;
        }
        let missing = candidate.system_packages();
        if !missing.is_empty() {
            progress(candidate, &format!("installing {}", missing.join(", ")));
            let mut optional = Vec::new();
            if candidate.role == Role::Worker {
                optional.push("etcd");
            }
            if !self.has_private_network {
                optional.push("wireguard-tools");
            }
            match candidate.remote.script(PACKAGES, &optional.join(" ")).await {
                Ok(_) => {}
                Err(failure) if candidate.plan.entry == Entry::New => return Err(failure),
                Err(failure) => progress(candidate, &format!("warning: {failure}")),
            }
        }
        if candidate.needs_docker {
            progress(candidate, "installing Docker, if it is missing");
            candidate.remote.script(regrow_build::docker::INSTALL_SCRIPT, "").await?;
        }
        if candidate.plan.installs {
            progress(candidate, "installing regrow");
            candidate.remote.install(&candidate.package, self.packages).await?;
        }
        Ok(())
    }

    async fn found(&self, candidate: &Candidate) -> Result<(), Failure> {
        let (activity, verb, input) = match self.first_store {
            FirstStore::Empty => ("founding the cluster", "init", String::new()),
            FirstStore::Restored(request) => {
                let request = serde_json::json!(request).to_string();
                ("restoring the store, the keys and the releases", "init-from-backup", request)
            }
        };
        progress(candidate, activity);
        let result = candidate.remote.regrow(&format!("node {verb} {}", flags(candidate)), &input).await;
        // A machine that may have keys now is the founder, even if its agent does not run: there must not be two clusters.
        if result.is_ok() || !candidate.remote.inspect().await.is_ok_and(|machine| machine.authority.is_empty()) {
            let _ = self.cluster.set(candidate.remote.client());
        }
        result.map(drop)
    }

    async fn join(&self, candidate: &Candidate, cluster: &Client) -> Result<(), Failure> {
        progress(candidate, "joining");
        let request = TokenRequest { seconds: TOKEN_SECONDS, uses: 1, worker: candidate.role == Role::Worker };
        let created: CreatedToken = retry(CLUSTER_MAX, async || cluster.post(TOKENS, &request).await).await?;
        let result =
            candidate.remote.regrow(&format!("node join --wait 1m {}", flags(candidate)), &created.token).await;
        // Otherwise it expires.
        let _ = cluster.post::<()>(&format!("{TOKENS}/{}/revoke", created.line.id), &()).await;
        result.map(drop)
    }
}

fn flags(Candidate { plan, tags, .. }: &Candidate) -> String {
    let tags: String = tags.iter().map(|tag| format!(" --tag={}", quoted(tag))).collect();
    let nat = if plan.is_behind_nat { " --behind-nat" } else { "" };
    let moved = if plan.entry == Entry::Moved { " --moved" } else { "" };
    format!("--node {} --address {}{nat}{moved}{tags}", plan.node, plan.address)
}

/// A node that reaches the store, but that the others do not reach, would be taken for a failed one.
async fn until_connected(client: &Client, node: &Name) -> Result<(), Failure> {
    let is_connected = async || {
        // The others answer for their own connections to the oldest node.
        let status: Status = client.get("/api/status").await?;
        if status
            .nodes
            .iter()
            .filter(|it| !it.worker)
            .min_by_key(|it| it.since)
            .is_some_and(|first| first.name == *node)
        {
            return Ok(());
        }
        reach(client, node).await?;
        // An agent without gossip refuses.
        match client.get::<Vec<serde_json::Value>>("/api/members?status=alive").await {
            Ok(alive) if alive.len() < 2 => {
                Err(not_yet(format!("{node} reaches no other node by gossip: open port 7946, TCP and UDP")))
            }
            _ => Ok(()),
        }
    };
    retry(CLUSTER_MAX, is_connected).await
}

async fn reach(client: &Client, node: &Name) -> Result<(), Failure> {
    client.get::<()>(&format!("{REACH}/{node}")).await.map_err(|why| {
        let hint = format!("open its ports, or run `regrow node remove {node}` and add it with another --network");
        not_yet(format!("no other node reaches {node}: {why}\n  {hint}"))
    })
}

fn progress(candidate: &Candidate, text: &str) {
    say(format!("{}: {text}", candidate.plan.node));
}
