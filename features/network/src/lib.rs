//! The addresses of services and instances on each node, the private network between the nodes, and the firewall of sandboxes.
//!
//! **Flow.** One task works out from the node's assignments which addresses it needs, and where they lead ([`NodeRouting`]). It
//! sets up routes, iptables and WireGuard for them, and hands the result to the feature `proxy`, which carries the calls to
//! services. Design: `docs/design/0073-network.md`.
//!
//! **Guarantees.** All of it outlives the agent, and is checked every ten seconds. A node whose instances have no sandbox and call nothing by name,
//! in a cluster without a private network, is not touched.

mod api;
mod client;
mod decide;
mod doctor;
mod error;
mod preflight;
mod tasks;

use regrow_agent::{Agent, Feature, Task, source};
use regrow_model::Digest;
use regrow_scheduler::network::NodeRouting;
use std::sync::Arc;
use std::time::Duration;
use tasks::probe::Probed;
use tasks::setup::NodeSetup;
use tokio::sync::{Mutex, watch};
use tokio::task::JoinHandle;

/// The newest routing of a node; `None` before its first round.
pub type RoutingWatch = watch::Receiver<Option<Arc<NodeRouting>>>;

/// The state that the tasks and the API share.
struct Network {
    agent: Agent,
    /// In the names of this agent's interface and chains. Agents can share a machine.
    id: String,
    routing: watch::Sender<Option<Arc<NodeRouting>>>,
    probed: watch::Sender<Probed>,
    /// Answers at WireGuard's port while the nodes test it.
    echo: Mutex<Option<JoinHandle<()>>>,
}

/// Starts the tasks.
pub fn start(agent: &Agent) -> (Feature, RoutingWatch) {
    let id = Digest::of([agent.data.as_os_str().as_encoded_bytes(), agent.node.as_str().as_bytes()]).to_string();
    let (routing, watch) = watch::channel(None);
    let network = Arc::new(Network {
        agent: agent.clone(),
        id: id[..6].to_owned(),
        routing,
        probed: Default::default(),
        echo: Mutex::default(),
    });
    let (setup, checker) = (Arc::new(Mutex::new(NodeSetup::new(network.clone()))), network.clone());
    let feature = Feature {
        tasks: vec![
            Task::new("network", setup.clone(), tasks::setup::run)
                .every(tasks::loaded::VERIFY)
                .on_change(Duration::from_millis(100)),
            Task::new("network-probe", network.clone(), tasks::probe::run)
                .every(tasks::probe::INTERVAL)
                .on_change(Duration::from_secs(1)),
            Task::new("container-hosts", network.clone(), tasks::hosts::run).every(Duration::from_secs(60)),
        ],
        apis: vec![api::api(network.clone())],
        findings: source(network, doctor::findings),
        spec_check: Some(Box::new(move |spec| Box::pin(preflight::check_spec(checker.clone(), spec.network.clone())))),
        flush: Some(Box::pin(async move { setup.lock().await.remove().await })),
        ..Feature::default()
    };
    (feature, watch)
}

impl Network {
    /// The name of WireGuard's interface.
    fn interface(&self) -> String {
        format!("regrow{}", self.id)
    }

    /// Frees WireGuard's port.
    async fn stop_echo(&self) {
        if let Some(echo) = self.echo.lock().await.take() {
            echo.abort();
            let _ = echo.await;
        }
    }
}
