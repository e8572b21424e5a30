//! The part of this feature that runs in an agent.

use crate::tasks::supervisor::Supervisor;
use crate::{Proxy, api, doctor, metrics, tasks};
use regrow_agent::{Agent, Feature, Task, source};
use regrow_network::RoutingWatch;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

/// Starts the proxy's tasks. They do nothing until there is a route, or a call to a service.
pub fn start(agent: &Agent, routing: RoutingWatch) -> (Feature, Arc<Proxy>) {
    let proxy = Arc::new(Proxy::new(agent.clone(), routing));
    let supervisor = Arc::new(Mutex::new(Supervisor::new(proxy.clone())));
    let gap = Duration::from_millis(100);
    let idle = Duration::from_secs(10);
    let feature = Feature {
        tasks: vec![
            Task::new("proxy", supervisor.clone(), tasks::supervisor::run).every(idle).on_change(gap),
            Task::new("proxy-endpoints", proxy.clone(), tasks::endpoints::run).every(idle),
            Task::new("proxy-failover", proxy.clone(), tasks::failover::run).every(idle),
            Task::new("proxy-old-workers", proxy.clone(), tasks::old_workers::run).every(idle),
            Task::new("proxy-reach", proxy.clone(), tasks::reach::run).every(idle),
            Task::new("proxy-report", proxy.clone(), tasks::report::run).every(idle).on_change(gap),
            Task::new("proxy-traffic", proxy.clone(), tasks::traffic::run).every(idle),
            Task::new("proxy-history", proxy.clone(), tasks::history::clean_up).every(tasks::history::CLEANUP_PERIOD),
            Task::new("proxy-canaries", proxy.clone(), tasks::canaries::run)
                .on_leader()
                .on_change(tasks::canaries::PERIOD),
            Task::new("proxy-certificates", agent.clone(), tasks::certificates::run)
                .on_leader()
                .except_in_drills()
                .on_change(gap),
            Task::new("proxy-dns", agent.clone(), tasks::dns::run).on_leader().except_in_drills().on_change(gap),
            Task::new("proxy-visitors", agent.clone(), tasks::visitors::run).on_leader().on_change(gap),
            Task::new("proxy-floating", agent.clone(), tasks::floating::run).except_in_drills().on_change(gap),
        ],
        apis: vec![api::api(proxy.clone())],
        metrics: source(proxy.clone(), metrics::page),
        findings: source(proxy.clone(), doctor::findings),
        flush: Some(Box::pin(async move { supervisor.lock().await.stop().await })),
        ..Feature::default()
    };
    (feature, proxy)
}
