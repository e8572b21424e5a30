//! The proxy of a node. It sends long requests to the endpoints that its agent last told it of, with or without that agent.

use super::{Fleet, REPORT, Rule};
use regrow_control::reconcile::{Command, Input};
use regrow_model::observed::EndpointState;
use regrow_model::proxy::{DrainReport, ProxyState};
use regrow_model::spec::Route;
use regrow_model::{InstanceId, Time};
use regrow_proxy_planner::Request;
use std::collections::BTreeMap;
use std::time::Duration;

const REQUEST_MAX_MS: u64 = 20_000;
/// The leader may take so long to learn that a node is back.
const RETURN: Duration = Duration::from_secs(1);

/// An instance and its incarnation.
type Server = (InstanceId, u64);

#[derive(Debug, Default)]
pub(super) struct Proxy {
    rotation: Vec<Server>,
    /// When the request on each server ends.
    requests: BTreeMap<Server, Time>,
    /// When its node was last without a lease. Nobody waits for the proxy of such a node.
    failed_at: Time,
}

impl Fleet<'_> {
    pub(super) fn run_proxy(&mut self, host: usize) {
        let (now, truth, one) = (self.timeline.now(), self.store.truth(), &mut self.hosts[host]);
        if truth.routes.is_empty() {
            return;
        }
        if !one.up {
            one.proxy = Proxy { failed_at: one.proxy.failed_at, ..Proxy::default() };
        }
        if one.paused {
            return;
        }
        let Proxy { rotation, requests, .. } = &mut one.proxy;
        requests.retain(|_, end| *end > now);
        for server in rotation {
            requests.entry(server.clone()).or_insert_with(|| now.after(self.rng.millis(0, REQUEST_MAX_MS)));
        }
        self.update_proxy(host);
    }

    /// The agent gives the proxy its servers, and reports on those that drain.
    fn update_proxy(&mut self, host: usize) {
        let one = &mut self.hosts[host];
        let Some(view) = one.agent.as_ref().map(|agent| agent.view()) else { return };
        let endpoints = |state| view.endpoints.values().flatten().filter(move |(_, it)| it.state == state);
        one.proxy.rotation = endpoints(EndpointState::Passing).map(|(id, it)| (id.clone(), it.incarnation)).collect();
        let drains = endpoints(EndpointState::Draining).map(|(id, it)| {
            let is_busy = one.proxy.requests.contains_key(&(id.clone(), it.incarnation));
            (id.clone(), DrainReport { endpoint: it.revision, is_busy, is_awaited: false, has_callers: false })
        });
        let state = ProxyState { drains: drains.collect(), ..ProxyState::default() };
        if self.network.store[host] && view.proxies.get(&one.name).is_none_or(|recorded| **recorded != state) {
            let (life, report) = (one.life, Box::new(Request::Report(one.name.clone(), Some(state))));
            self.tell(host, life, Input::Asked { ticket: REPORT, command: Box::new(Command::Route(report)) });
        }
    }

    /// Call it before each commit: a node can have a new lease within milliseconds.
    pub(super) fn note_failed_proxies(&mut self) {
        let truth = self.store.truth();
        for host in &mut self.hosts {
            if !truth.nodes.contains_key(&host.name) {
                host.proxy.failed_at = self.timeline.now();
            }
        }
    }

    /// Judges the order to stop an instance. See [`Rule::Drained`].
    pub(super) fn judge_drain(&mut self, id: &InstanceId, incarnation: u64) {
        self.note_failed_proxies();
        let (now, truth, server) = (self.timeline.now(), self.store.truth(), (id.clone(), incarnation));
        let endpoint = truth.endpoints.values().find_map(|all| all.get(id)).filter(|it| it.incarnation == incarnation);
        let has_time = endpoint
            .is_some_and(|it| it.state == EndpointState::Draining && now.since(it.since) < Route::default().timeout.0);
        if truth.routes.is_empty() || !has_time {
            return;
        }
        self.tally.drains += 1;
        let mut awaited = self.hosts.iter().filter(|host| now.since(host.proxy.failed_at) > RETURN);
        if let Some(host) = awaited.find(|host| host.proxy.requests.contains_key(&server)) {
            self.breaks(Rule::Drained, format!("{id} is stopped, and the proxy on {} has a request on it", host.name));
        }
    }
}
