//! Tests whether machines reach ports of each other, without installing anything there.
//!
//! A TCP port is open if it accepts or refuses a connection. For UDP, the senders send a known number of datagrams, and the
//! receiver reads how many its kernel has counted for ports without a listener. That needs no ICMP, which clouds often filter.

use super::remote::RemoteMachine;
use super::scripts::PROBE;
use futures_util::future::try_join_all;
use regrow_client::exit::Failure;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

/// From each sender to each receiver. Half of those of one sender may get lost. They must outnumber stray ones, such as
/// the queries of sudo to a missing resolver.
const DATAGRAMS: u64 = 60;
/// For the last datagram to cross an ocean.
const TRAVEL_MAX: Duration = Duration::from_millis(300);
/// Enough for two further attempts of the kernel.
const CONNECT_MAX: Duration = Duration::from_secs(4);

/// A UDP port to test, on which nothing listens.
pub(crate) struct UdpTarget<'a> {
    pub(crate) receiver: &'a RemoteMachine,
    pub(crate) at: SocketAddr,
    pub(crate) senders: Vec<&'a RemoteMachine>,
}

/// Those of these TCP ports that a machine does not reach.
pub(crate) async fn closed_tcp(from: &RemoteMachine, targets: &[SocketAddr]) -> Result<BTreeSet<SocketAddr>, Failure> {
    if targets.is_empty() {
        return Ok(BTreeSet::new());
    }
    let report = from.script(PROBE, &format!("connect {}", words(targets))).await?;
    let is_closed = |target: &&SocketAddr| report.lines().any(|line| line == format!("closed {}", word(target)));
    Ok(targets.iter().filter(is_closed).copied().collect())
}

/// Whether this machine reaches a TCP port.
pub(crate) async fn is_open_from_here(target: SocketAddr) -> bool {
    match timeout(CONNECT_MAX, TcpStream::connect(target)).await {
        Ok(Ok(_)) => true,
        Ok(Err(error)) => error.kind() == std::io::ErrorKind::ConnectionRefused,
        Err(_) => false,
    }
}

/// The receivers that at least one of their senders does not reach. Each receiver may be in one target only.
pub(crate) async fn closed_udp(targets: &[UdpTarget<'_>]) -> Result<BTreeSet<IpAddr>, Failure> {
    if targets.is_empty() {
        return Ok(BTreeSet::new());
    }
    let count_all = || try_join_all(targets.iter().map(|target| count(target.receiver)));
    let before = count_all().await?;
    let sent = send(targets).await?;
    sleep(TRAVEL_MAX).await;
    let after = count_all().await?;

    let mut closed = BTreeSet::new();
    for (target, counts) in targets.iter().zip(before.into_iter().zip(after)) {
        let (Some(before), Some(after)) = counts else { continue };
        let expected = sent.get(&target.at).copied().unwrap_or_default();
        let arrived = after.saturating_sub(before);
        tracing::debug!("{arrived} of {expected} datagrams have arrived at {}", target.at);
        if arrived + DATAGRAMS / 2 < expected {
            closed.insert(target.at.ip());
        }
    }
    Ok(closed)
}

/// Returns the number of datagrams that were sent to each target.
async fn send(targets: &[UdpTarget<'_>]) -> Result<BTreeMap<SocketAddr, u64>, Failure> {
    let mut by_sender: BTreeMap<String, (&RemoteMachine, Vec<SocketAddr>)> = BTreeMap::new();
    for target in targets {
        for sender in &target.senders {
            by_sender.entry(sender.login.host.to_string()).or_insert((sender, Vec::new())).1.push(target.at);
        }
    }
    let send_from = async |(sender, targets): (&RemoteMachine, Vec<SocketAddr>)| {
        let report = sender.script(PROBE, &format!("send {DATAGRAMS} {}", words(&targets))).await?;
        Ok::<_, Failure>(if report.trim() == "sent" { targets } else { Vec::new() })
    };
    let mut sent = BTreeMap::new();
    for target in try_join_all(by_sender.into_values().map(send_from)).await?.into_iter().flatten() {
        *sent.entry(target).or_default() += DATAGRAMS;
    }
    Ok(sent)
}

/// `None`: the machine cannot tell.
async fn count(machine: &RemoteMachine) -> Result<Option<u64>, Failure> {
    Ok(machine.script(PROBE, "count").await?.trim().parse().ok())
}

fn words(targets: &[SocketAddr]) -> String {
    Vec::from_iter(targets.iter().map(word)).join(" ")
}

fn word(target: &SocketAddr) -> String {
    format!("{}/{}", target.ip(), target.port())
}
