//! The service registry of an agent: its catalog, its checks, its service files, and the sessions of Consul's API.

pub mod api;
pub mod cli;
mod dns;
mod heartbeat;
pub mod registrations;
mod registry;
mod settings;
mod tasks;
mod unsaved;
mod watch;

use api::{Consul, ConsulBackend};
use futures_util::FutureExt;
use registry::RegistryApi;

use regrow_agent::config::dns::DnsConfig;
use regrow_agent::config::registry::{DNS_DEFAULT, RegistrySettings};

use regrow_agent::{Feature, ListeningAgent, Setup, Task, Ticker, source};

use regrow_control::doctor::Finding;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

/// How long DNS queries wait for an agent that starts.
const QUICK_START: Duration = Duration::from_secs(2);

/// Completes an agent's settings with those of Consul in its folder of service files.
pub async fn adopt_settings(own: &mut RegistrySettings) {
    // The task `service-files` reports a folder that cannot be read.
    settings::ConsulSettings::of(&tasks::files::read(own.folders.clone()).await.unwrap_or_default()).apply(own);
}

/// Starts the registry, Consul's API and DNS.
pub async fn start(setup: &mut Setup) -> Feature {
    let (agent, settings) = (&setup.agent, &setup.settings.registry);
    let registry = RegistryApi::new(agent.clone(), settings.folders.clone());
    let events = api::Events::default();
    // It fails only when the agent ends.
    let _ = agent.set_unsaved(registry.unsaved.lock().await.clone()).await;
    registry.until_listed().await;
    let (read, files) = tokio::sync::watch::channel(Default::default());
    let mut tasks = vec![
        Task::new("registered-checks", registry.clone(), tasks::checks::run)
            .every(Duration::from_secs(10))
            .on_change(tasks::checks::LIST_PAUSE),
        Task::new("service-files", (registry.clone(), settings.dns.clone(), read), tasks::files::follow),
        Task::new("unsaved-registrations", registry.clone(), unsaved::save),
        Task::new("consul-sessions", registry.clone(), reap_sessions).on_leader(),
    ];
    if !settings.folders.is_empty() {
        tasks.push(Task::new("consul-watches", (registry.clone(), files), tasks::watches::run));
    }
    tasks.extend(agent.gossip.clone().map(|gossip| {
        let state = (events.clone(), gossip, registry.clone());
        Task::new("consul-events", state, |(events, gossip, registry), _| events.follow(gossip.events(), registry))
    }));
    let backend = ConsulBackend { dns: settings.dns.clone(), store: agent.store.clone(), events };
    let membership = agent.gossip.clone();
    let consul = Consul::new(backend, registry.clone(), agent.clone(), membership);
    let lacks_dns = settings.dns_address.is_none() && setup.listeners.dns.is_none();
    let (config, catalogs, node) = (settings.dns.clone(), registry.catalogs(), registry.node());
    let worker = agent.is_worker().then(|| agent.clone());
    let dns = setup.listeners.dns.take().map(async move |listener| {
        if let Err(error) = dns::serve(&listener, config, catalogs, node, worker).await {
            tracing::error!("DNS has ended: {error}");
        }
    });
    Feature {
        tasks,
        apis: vec![api::api(consul), registrations::http::api(registry.clone())],
        servers: dns.into_iter().map(FutureExt::boxed).collect(),
        findings: source((registry, settings.dns.clone(), lacks_dns), findings),
        ..Feature::default()
    }
}

/// Serves DNS without a catalog while an agent waits for its store: SERVFAIL for the zones, and other names are forwarded.
/// During a quick start, queries wait in the kernel and get their real answers.
pub fn serve_dns_early(bound: &ListeningAgent) -> impl Future<Output = Infallible> + use<> {
    let (listener, config, node) =
        (bound.listeners.dns.clone(), bound.settings.registry.dns.clone(), (&bound.settings.node).into());
    async move {
        tokio::time::sleep(QUICK_START).await;
        if let Some(listener) = listener {
            let _ = dns::serve(&listener, config, tokio::sync::watch::channel(Arc::default()).1, node, None).await;
        }
        std::future::pending().await
    }
}

async fn reap_sessions(registry: Arc<RegistryApi>, _: Ticker) {
    api::reap_sessions(&*registry.agent.store, &registry).await;
}

async fn findings((registry, config, lacks_dns): (Arc<RegistryApi>, DnsConfig, bool)) -> Vec<Finding> {
    let wrong = |why| Finding::problem(format!("--services: {why}")).with_fix("correct the file, or remove it");
    let dns = lacks_dns.then(|| {
        Finding::problem(format!("DNS is off: {DNS_DEFAULT} was taken when the agent started"))
            .with_fix("free the port or set --dns, then: systemctl restart regrow")
    });
    let (problems, warnings) = tasks::files::review(registry.folders.clone(), &config).await;
    let notes = warnings.into_iter().map(|warning| Finding::note(format!("--services: {warning}")));
    problems.into_iter().map(wrong).chain(notes).chain(dns).collect()
}
