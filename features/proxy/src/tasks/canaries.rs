//! Reads the counters of all proxies while a canary is watched, and adds them to its record.

use crate::Proxy;
use crate::client::haproxy::SocketError;
use crate::decide::canary::{Meter, Reading};
use crate::wire::COUNTERS;
use regrow_agent::{Ticker, other_agents};
use regrow_api::AgentError;
use regrow_client::connection::Client;
use regrow_control::reconcile::Command;
use regrow_model::{Digest, Name, Time, View};
use regrow_node::clock::now;
use regrow_scheduler::canary;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Interval between two readings.
pub(crate) const PERIOD: Duration = Duration::from_secs(2);
const IDLE_PERIOD: Duration = Duration::from_secs(60);
const ANSWER_MAX: Duration = Duration::from_secs(2);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Watched {
    group: Name,
    version: Digest,
    since: Time,
}

/// Why a node cannot read its counters now. The text follows the node's name.
#[derive(Debug, thiserror::Error)]
enum CountersError {
    #[error("its HAProxy does not run")]
    NotRunning,
    #[error("its HAProxy is being reloaded")]
    Reloading,
    /// The counters could be those of two workers.
    #[error("its HAProxy was reloaded meanwhile")]
    Reloaded,
    #[error(transparent)]
    Socket(#[from] SocketError),
}

/// Why a reading was not added to the record of a canary.
#[derive(Debug, thiserror::Error)]
enum MeasureError {
    #[error(transparent)]
    Agent(#[from] AgentError),
    /// `missing`: the nodes that did not respond, and why.
    #[error("there are no figures for the canary of group/{group}{}", first_reason(missing))]
    NoFigures { group: Name, missing: BTreeMap<Name, String> },
    #[error("cannot save the figures of group/{group}'s canary: {error}")]
    Save { group: Name, error: AgentError },
}

pub(crate) async fn run(proxy: Arc<Proxy>, mut ticker: Ticker) {
    let mut meters: BTreeMap<Watched, Meter> = BTreeMap::new();
    ticker.ignore_instances(true);
    while let Ok(all) = proxy.agent.inspect(|it| watched(it.view())).await {
        meters.retain(|known, _| all.contains(known));
        let mut result = Ok(());
        for canary in all {
            result = result.and(measure(&proxy, &canary, meters.entry(canary.clone()).or_default()).await);
        }
        if let Some(why) = ticker.report(&result) {
            tracing::warn!("{why}");
        }
        ticker.tick_within(if meters.is_empty() { IDLE_PERIOD } else { PERIOD }).await;
    }
}

impl Proxy {
    /// The counters of a group's servers on this node.
    pub(crate) async fn counters(&self, group: Name) -> Result<Reading, AgentError> {
        let name = group.clone();
        let routes = self.agent.inspect(move |it| routes_to(it.view(), &name)).await?;
        self.read_counters(&group, &routes).await.map_err(|error| AgentError::Unavailable(error.to_string()))
    }

    async fn read_counters(&self, group: &Name, routes: &[Name]) -> Result<Reading, CountersError> {
        let sockets = self.sockets.borrow().clone().ok_or(CountersError::NotRunning)?;
        let worker = sockets.worker().await?.pid;
        let loaded = self.rotation.lock().await.as_ref().map(|it| it.loaded(routes));
        let mut stats = Vec::new();
        for route in loaded.ok_or(CountersError::Reloading)? {
            stats.extend(sockets.stats(Some(&route)).await?);
        }
        if sockets.worker().await?.pid != worker {
            return Err(CountersError::Reloaded);
        }
        Ok(Reading::of(worker, group, stats))
    }
}

/// The nodes that answer are a sample of both versions alike, so one with requests is enough.
async fn measure(proxy: &Proxy, canary: &Watched, meter: &mut Meter) -> Result<(), MeasureError> {
    let (agent, Watched { group, version, since }, at) = (&proxy.agent, canary, now());
    let ask = async |node, client: Option<Client>| match client {
        Some(client) => Ok((node, client.get(&format!("{COUNTERS}/{group}")).await.map_err(other_agents::refused)?)),
        None => Ok((node, proxy.counters(group.clone()).await?)),
    };
    let mut readings = Vec::new();
    let missing = proxy.ask_proxies(ANSWER_MAX, ask, |reading| readings.push(reading)).await?;
    let (mut next, is_silent) = (meter.clone(), readings.is_empty());
    let (new, old) = next.take(*version, readings);
    // The clients may all be at a node that has not answered.
    if is_silent || !missing.is_empty() && new.requests + old.requests == 0 {
        *meter = next;
        return Err(MeasureError::NoFigures { group: group.clone(), missing });
    }
    let recorded = agent.command(Command::Canary(group.clone(), canary::Request::Read { since: *since, at, new, old }));
    recorded.await.map_err(|error| MeasureError::Save { group: group.clone(), error })?;
    *meter = next;
    Ok(())
}

fn watched(view: &View) -> Vec<Watched> {
    let all = canary::watched(view);
    all.filter_map(|(group, it)| Some(Watched { group: group.clone(), version: it.version, since: it.since? }))
        .collect()
}

fn routes_to(view: &View, group: &Name) -> Vec<Name> {
    let service = view.groups.get(group).and_then(|group| group.spec.service.as_ref());
    let routes = view.routes.iter().filter(|(_, route)| service.is_some() && route.spec.service.as_ref() == service);
    routes.map(|(name, _)| name.clone()).collect()
}

fn first_reason(missing: &BTreeMap<Name, String>) -> String {
    missing.first_key_value().map(|(node, why)| format!(": node/{node}: {why}")).unwrap_or_default()
}
