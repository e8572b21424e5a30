//! The state that the proxy's tasks share, and their way to change records.

use crate::client::haproxy::Sockets;
use crate::client::resolver::Resolver;
use crate::decide::rotation::Rotation;
use crate::decide::traffic::Recorder;
use regrow_agent::Agent;
use regrow_control::reconcile::Command;
use regrow_model::proxy::ProxyState;
use regrow_network::RoutingWatch;
use regrow_proxy_planner::Request;
use tokio::sync::{Mutex, Notify, watch};

/// The proxy of a node.
pub struct Proxy {
    pub(crate) agent: Agent,
    pub(crate) routing: RoutingWatch,
    /// `None`: HAProxy does not run.
    pub(crate) sockets: watch::Sender<Option<Sockets>>,
    /// The servers that HAProxy has; `None`: unknown. The supervisor holds the lock during a reload.
    pub(crate) rotation: Mutex<Option<Rotation>>,
    /// Wakes the supervisor when the servers have become unknown.
    pub(crate) lost_track: Notify,
    pub(crate) resolver: Resolver,
    /// The supervisor's last result; `None`: it has none yet, or this node has no proxy.
    pub(crate) state: watch::Sender<Option<ProxyState>>,
    pub(crate) traffic: Mutex<Recorder>,
    /// The instances on other nodes that HAProxy cannot reach, as a problem for people.
    pub(crate) unreachable: watch::Sender<Option<String>>,
}

impl Proxy {
    pub(crate) fn new(agent: Agent, routing: RoutingWatch) -> Proxy {
        Proxy {
            agent,
            routing,
            sockets: Default::default(),
            rotation: Default::default(),
            lost_track: Notify::new(),
            resolver: Resolver::default(),
            state: Default::default(),
            traffic: Default::default(),
            unreachable: Default::default(),
        }
    }

    /// The supervisor's last result, with the problem of reaching instances if it has no other.
    pub(crate) fn reported_state(&self) -> Option<ProxyState> {
        let mut state = self.state.borrow().clone()?;
        state.problem = state.problem.or_else(|| self.unreachable.borrow().clone());
        Some(state)
    }
}

/// Commits a request, and waits until this agent's view has it.
pub(crate) async fn submit(agent: &Agent, request: Request) -> Result<(), regrow_api::AgentError> {
    agent.check_store()?;
    let answer = agent.ask(Command::Route(Box::new(request))).await?;
    // The channel closes only when the agent ends.
    let _ = agent.published.revision.clone().wait_for(|seen| Some(*seen) >= answer.revision).await;
    Ok(())
}
