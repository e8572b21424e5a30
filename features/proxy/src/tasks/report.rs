//! Writes this node's record: the supervisor's result, and how far the draining instances are.

use crate::Proxy;
use crate::decide::rotation::drain_progress;
use crate::state::submit;
use regrow_agent::Ticker;
use regrow_api::AgentError;
use regrow_model::observed::EndpointState;
use regrow_model::proxy::{DrainReport, ProxyState};
use regrow_model::{InstanceId, Name, Revision, View};
use regrow_proxy_planner::Request;
use regrow_scheduler::proxies::runs_proxy;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Interval between two readings while an instance drains.
const POLL: Duration = Duration::from_millis(200);

struct Draining {
    instance: InstanceId,
    service: Name,
    endpoint: Revision,
    /// The leader waits for this node's report.
    is_expected: bool,
}

pub(crate) async fn run(proxy: Arc<Proxy>, mut ticker: Ticker) {
    let mut states = proxy.state.subscribe();
    let mut unreachable = proxy.unreachable.subscribe();
    loop {
        states.mark_unchanged();
        let state = proxy.reported_state();
        let routing = proxy.routing.borrow().clone();
        let facts = proxy.agent.inspect(move |it| {
            let (view, node) = (it.view(), it.node());
            let (recorded, serves_routes) = (view.proxies.get(node).map(|it| it.value.clone()), runs_proxy(view, node));
            let is_needed = serves_routes || routing.is_none_or(|routing| !routing.links.is_empty());
            let draining = is_needed.then(|| draining(view, serves_routes, recorded.as_deref()));
            (recorded, draining, view.nodes.get(node).map(|agent| agent.since))
        });
        let Ok((recorded, draining, agent_since)) = facts.await else { return };
        let state = state.map(|state| ProxyState { agent_since, ..state });
        let result = match (&draining, state) {
            (None, _) if recorded.is_some() => write(&proxy, None).await,
            (Some(draining), Some(state)) => report(&proxy, state, recorded.as_deref(), draining).await,
            (None, _) | (Some(_), None) => Ok(()),
        };
        ticker.report(&result);
        ticker.ignore_instances(draining.is_none());
        let is_urgent = result.is_err() || draining.is_some_and(|it| !it.is_empty());
        tokio::select! {
            _ = states.changed() => {}
            _ = unreachable.changed() => {}
            () = ticker.tick() => {}
            () = tokio::time::sleep(POLL), if is_urgent => {}
        }
    }
}

async fn report(
    proxy: &Proxy,
    mut state: ProxyState,
    recorded: Option<&ProxyState>,
    draining: &[Draining],
) -> Result<(), AgentError> {
    let known = recorded.map(|it| it.drains.clone()).unwrap_or_default();
    // While HAProxy does not answer, the instances wait.
    let mut drains = progress(proxy, draining).await.unwrap_or_else(|| known.clone());
    // Nobody waits for the report on an idle instance that this node sends nothing to.
    for it in draining.iter().filter(|it| !it.is_expected && !known.contains_key(&it.instance)) {
        if drains.get(&it.instance).is_some_and(|drain| !drain.is_busy && !drain.has_callers) {
            drains.remove(&it.instance);
        }
    }
    // The entry of an instance that has stopped is not worth a write of its own.
    state.drains = if drains.iter().all(|(id, drain)| known.get(id) == Some(drain)) { known } else { drains };
    if recorded == Some(&state) { Ok(()) } else { write(proxy, Some(state)).await }
}

async fn write(proxy: &Proxy, state: Option<ProxyState>) -> Result<(), AgentError> {
    submit(&proxy.agent, Request::Report(proxy.agent.node.clone(), state)).await
}

async fn progress(proxy: &Proxy, draining: &[Draining]) -> Option<BTreeMap<InstanceId, DrainReport>> {
    let (mut current, mut old, sockets) = (Vec::new(), Vec::new(), proxy.sockets.borrow().clone());
    if let Some(sockets) = sockets.filter(|_| !draining.is_empty()) {
        let mut backends = BTreeSet::new();
        let known = proxy.rotation.lock().await;
        for it in draining {
            backends.extend(known.as_ref()?.backends_of(&it.instance.to_string(), &it.service).cloned());
        }
        drop(known);
        for backend in &backends {
            current.extend(sockets.stats(Some(backend)).await.ok()?);
        }
        old = sockets.old_stats().await.ok()?;
    }
    let drains = draining.iter().filter_map(|it| {
        Some((it.instance.clone(), drain_progress(&it.instance.to_string(), it.endpoint, &current, &old)?))
    });
    Some(drains.collect())
}

fn draining(view: &View, serves_routes: bool, recorded: Option<&ProxyState>) -> Vec<Draining> {
    let mut all = Vec::new();
    for (service, endpoints) in view.endpoints.iter() {
        let is_called = recorded.is_some_and(|it| it.links.contains(service));
        let in_reach = endpoints.iter().filter(|_| serves_routes || is_called);
        for (id, endpoint) in in_reach.filter(|(_, it)| it.state == EndpointState::Draining) {
            let is_expected =
                is_called || view.routes.values().any(|route| route.spec.service.as_ref() == Some(service));
            all.push(Draining {
                instance: id.clone(),
                service: service.clone(),
                endpoint: endpoint.revision,
                is_expected,
            });
        }
    }
    all
}
