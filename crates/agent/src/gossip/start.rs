//! Starts gossip with its handlers, joins the seeds, and logs its events.

use super::address;
use super::disk::{self, Disk};
use super::handle::GossipHandle;
use super::history::MemberHistory;
use super::node::{self, ASKS, Parts, Sockets};
use super::settings::GossipSettings;
use crate::api::membership::{EVENTS_KEPT, TimedEvent};
use crate::handlers;
use crate::task::spawn;
use regrow_client::exit::Failure;
use regrow_gossip::{Config, Event};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{broadcast, mpsc};

pub(super) fn start(
    name: &str,
    data: &Path,
    bound: Sockets,
    settings: GossipSettings,
) -> Result<GossipHandle, Failure> {
    let refuse = |why: String| Failure::failed(format!("cannot start gossip: {why}"));
    let state = data.join("gossip.json");
    let snapshot = disk::read(&state);
    let mut config = Config::lan(name, address::advertised(bound.address, settings.advertise)?);
    config.tags = settings.tags;
    settings.limits.set(&mut config);
    let (ring, key_file) = settings.keys.unzip();
    config.envelope.keyring = ring;
    let keys_from = key_file.clone();
    // Seeds that are addresses are the machine's own; names are looked up again each time.
    config.seeds = settings.join.iter().filter_map(|seed| seed.parse().ok()).collect();
    let (asks, asked) = mpsc::channel(ASKS);
    let (events, _) = broadcast::channel(EVENTS_KEPT);
    let inbox = handlers::open(data, settings.handlers).map_err(|error| refuse(error.to_string()))?;
    let sink = inbox.clone();
    let disk = Disk::start(state, key_file, Box::new(move |event| sink.take(event)));
    let disk = disk.map_err(|error| refuse(error.to_string()))?;
    let source = bound.address.ip();
    let parts = Parts { bound, config, snapshot, asks: asked, events: events.clone(), disk };
    let (ready, started) = std::sync::mpsc::sync_channel(1);
    // Subscribed before the thread begins, so that nothing is missed.
    spawn(log(events.subscribe()));
    let history = MemberHistory::default();
    spawn(history.clone().follow(events.subscribe()));
    let thread = std::thread::Builder::new().name("gossip".to_owned()).spawn(move || node::run(parts, ready));
    let thread = thread.map_err(|error| refuse(error.to_string()))?;
    match started.recv() {
        Ok(Ok(())) => {}
        Ok(Err(why)) => return Err(refuse(why)),
        Err(_) => return Err(refuse("its thread has ended".to_owned())),
    }
    let gossip_handle =
        GossipHandle { asks, events, thread: Arc::new(Mutex::new(Some(thread))), history, key_file: keys_from, source };
    inbox.run(gossip_handle.clone());
    if !settings.join.is_empty() {
        spawn(keep_joining(gossip_handle.clone(), settings.join));
    }
    Ok(gossip_handle)
}

/// Time between two attempts to meet the first other member.
const JOIN_INTERVAL: Duration = Duration::from_secs(2);

/// Tries the seeds until one has let us in, or somebody has found us. The machine goes on with those that are
/// addresses.
async fn keep_joining(gossip_handle: GossipHandle, seeds: Vec<String>) {
    loop {
        match gossip_handle.join(seeds.clone(), true).await {
            Ok(joining) if !joining.joined.is_empty() => return,
            Ok(joining) => {
                for (address, why) in joining.failed {
                    tracing::info!("found no member at {address}: {why}");
                }
            }
            Err(_) => return,
        }
        tokio::time::sleep(JOIN_INTERVAL).await;
        match gossip_handle.living().await {
            Ok(1) => {}
            _ => return,
        }
    }
}

/// Tells the log what happens. On the agent's threads: a log that blocks must not reach the failure detector.
pub(crate) async fn log(mut events: broadcast::Receiver<Arc<TimedEvent>>) {
    loop {
        match events.recv().await {
            Ok(event) => tell(&event.event),
            Err(broadcast::error::RecvError::Lagged(count)) => {
                tracing::warn!("dropped {count} gossip events: they came faster than they could be processed");
            }
            Err(broadcast::error::RecvError::Closed) => return,
        }
    }
}

fn tell(event: &Event) {
    match event {
        Event::Member { change, member, by, .. } => {
            let by = by.as_ref().map(|by| format!(", according to {by}")).unwrap_or_default();
            let what = change.as_str();
            tracing::info!(object = format!("member/{}", member.name), "{what}: {}{by}", member.address);
        }
        Event::Suspected { name, by, evidence } => {
            tracing::info!(
                object = format!("member/{name}"),
                "suspected by {by}: {}",
                super::history::reason(*evidence)
            );
        }
        Event::Refuted { name } => {
            tracing::info!(object = format!("member/{name}"), "it denied the suspicion: it is running")
        }
        Event::UdpBlocked { name } => {
            tracing::warn!(object = format!("member/{name}"), "TCP works, but UDP packets do not arrive");
        }
        Event::Quarantined { name, returns, .. } => {
            tracing::warn!(object = format!("member/{name}"), "in quarantine: it has come back {returns} times");
        }
        Event::NameClaimed { name, known, claimed } => {
            tracing::warn!(object = format!("member/{name}"), "two nodes have this name: {known} and {claimed}");
        }
        Event::NameLost { other } => {
            tracing::error!("another node at {other} has this node's name: gossip has stopped; choose another --node");
        }
        Event::User { name, ltime, .. } => tracing::info!("user event {name} ({ltime})"),
        Event::Query { name, from, .. } => tracing::debug!("query {name} of {from}"),
        Event::Paused { millis } => {
            tracing::warn!("this agent was paused for {millis} ms: probe deadlines were extended")
        }
        Event::Dropped { from, reason, count } => {
            tracing::debug!("{count} messages dropped, the last from {from}: {reason}")
        }
        Event::Left => tracing::info!("this node has left the cluster"),
        Event::KeyringChanged { keys } => tracing::info!("the gossip keys were changed: {} are installed", keys.len()),
        _ => {}
    }
}
