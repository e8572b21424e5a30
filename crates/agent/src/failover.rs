//! Revokes the leases of nodes that have failed beyond doubt, and defends this node's own.
//! `scheduler::member::failover` has the rules.

use crate::record_store::Lease;
use crate::{Agent, Memo, Task, Ticker};
use futures_util::future::{OptionFuture, join_all};
use regrow_model::key::LEADER;
use regrow_model::{Key, Name, Standing};
use regrow_node::clock::now;
use regrow_scheduler::member::failover::{Candidate, PortState, SILENCE, candidates, is_accused, serves_nothing};
use regrow_store::{Error, LeaseId, LeaseTimeToLiveRequest, RangeRequest};
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

/// The time for one round of probes, or for a renewal.
const ROUND: Duration = Duration::from_millis(500);
/// Most nodes that are probed at a time.
const CANDIDATES_MAX: usize = 16;

pub(crate) fn task(agent: &Agent, lease: &Lease) -> Task {
    let task = Task::new("failover", (agent.clone(), lease.clone()), run);
    task.every(Duration::from_secs(60)).on_change(Duration::from_millis(250))
}

async fn run((agent, lease): (Agent, Lease), mut ticker: Ticker) {
    let mut silent_since = BTreeMap::<Candidate, Instant>::new();
    let mut any_failed =
        Memo::new(|view| view.versions.members, |view| view.members.values().any(|it| it.standing == Standing::Failed));
    loop {
        ticker.ignore_instances(true);
        while any_failed.get(&agent).await == Ok(&false) {
            ticker.tick().await;
        }
        ticker.ignore_instances(false);
        let look = agent.inspect(|it| (is_accused(it.view(), it.node()), candidates(it.view(), it.node(), now())));
        let Ok((is_accused, mut candidates)) = look.await else { return };
        candidates.truncate(CANDIDATES_MAX);
        silent_since.retain(|candidate, _| candidates.contains(candidate));
        if is_accused {
            // A lease that has ended is taken again by `leadership`.
            let _ = tokio::join!(timeout(ROUND, agent.store.lease_keep_alive(lease.get())), sleep(ROUND));
            continue;
        }
        if candidates.is_empty() {
            ticker.tick().await;
            continue;
        }
        let due = silent_since.iter().filter(|(_, since)| since.elapsed() >= SILENCE);
        // What a slow store answers is too old to act on. After an error, the lease expires by itself.
        let _ = timeout(ROUND, join_all(due.map(|(it, _)| revoke(&agent, lease.get(), &it.node)))).await;
        let begun = Instant::now();
        let probes = candidates.iter().map(is_silent);
        let (results, ()) = tokio::join!(join_all(probes), sleep(ROUND));
        for (candidate, silent) in candidates.into_iter().zip(results) {
            if silent {
                silent_since.entry(candidate).or_insert(begun);
            } else {
                silent_since.remove(&candidate);
            }
        }
    }
}

async fn is_silent(candidate: &Candidate) -> bool {
    let endpoints = join_all(candidate.endpoints.iter().copied().map(probe));
    let (endpoints, agent) = tokio::join!(endpoints, OptionFuture::from(candidate.agent.map(probe)));
    serves_nothing(&endpoints, agent)
}

async fn probe(address: SocketAddr) -> PortState {
    let Ok(result) = timeout(ROUND, TcpStream::connect(address)).await else { return PortState::Unreachable };
    match result.map_err(|error| error.kind()) {
        Ok(_) => PortState::Open,
        Err(ErrorKind::ConnectionRefused) => PortState::Closed,
        Err(ErrorKind::HostUnreachable) => PortState::Unreachable,
        Err(_) => PortState::Unknown,
    }
}

/// Revokes a lease that was not renewed. That is left to the leader, unless the lease is the leader's.
async fn revoke(agent: &Agent, own: LeaseId, node: &Name) -> Result<(), Error> {
    let Some(id) = lease_of(agent, Key::Node(node.clone()).to_string()).await? else { return Ok(()) };
    if lease_of(agent, LEADER.to_owned()).await?.is_some_and(|leader| leader != own && leader != id) {
        return Ok(());
    }
    let lease = agent.store.lease_time_to_live(LeaseTimeToLiveRequest { id, keys: false }).await?;
    // The time to live is rounded down.
    if lease.granted_ttl - lease.ttl > SILENCE.as_secs().cast_signed() {
        // First, because a slow store carries it out after the caller has stopped waiting.
        tracing::warn!(
            "revoking the lease of {node}: for {SILENCE:?} it was not renewed, and no instance there answered"
        );
        agent.store.lease_revoke(id).await?;
    }
    Ok(())
}

async fn lease_of(agent: &Agent, key: String) -> Result<Option<LeaseId>, Error> {
    Ok(agent.store.range(RangeRequest::key(key)).await?.kvs.first().map(|it| it.lease))
}
