//! An agent that serves, and its shutdown.

use crate::access::Journal;
use crate::agent::Agent;

use crate::background::Tasks;
use crate::config::Settings;
use crate::feature::Phase;
use crate::hangup;
use crate::inbox::{Message, StopReason};
use crate::leadership::Leadership;
use crate::listeners::Listeners;
use crate::record_store::Lease;
use crate::service_manager::{self, State};
use crate::store_members::MemberProcess;
use futures_util::future::join_all;
use regrow_api::BoxFuture;
use regrow_client::exit::{Failure, say};
use regrow_control::workers::Departure;
use regrow_model::observed::Node;
use std::pin::pin;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinHandle;

/// How long a node that leaves tries to tell the others: somewhat more than gossip itself takes.
const LEAVE_MAX: Duration = Duration::from_secs(8);

/// The parts that run since the node has joined, and must be ended in order.
pub(crate) struct RunningParts {
    pub agent: Agent,
    pub(crate) driver: JoinHandle<StopReason>,
    pub tasks: Tasks,
    pub journal: Journal,
    pub lease: Lease,
    pub record: Node,
    pub(crate) store_member: Option<MemberProcess>,
    pub(crate) is_alone: bool,
}

/// An agent with all its features.
pub struct Runtime {
    pub(crate) joined: RunningParts,
    pub(crate) settings: Settings,
    pub(crate) listeners: Listeners,
    pub(crate) drained: Vec<BoxFuture<'static, ()>>,
    pub(crate) flush: Vec<BoxFuture<'static, ()>>,
}

impl Runtime {
    /// Whether it has a store of its own, and no instance ran here when it started.
    pub fn is_alone(&self) -> bool {
        self.joined.is_alone
    }

    /// The agent, for commands.
    pub fn agent(&self) -> Agent {
        self.joined.agent.clone()
    }

    /// Runs until everything was halted, or until a signal. `halts`: the first signal stops all instances in order, and only the
    /// second leaves them running; without it the first one does.
    pub async fn run(self, halts: bool) -> Result<StopReason, Failure> {
        let RunningParts { agent, mut driver, tasks, journal, lease, record, store_member, .. } = self.joined;
        let listen =
            |kind| signal(kind).map_err(|error| Failure::failed(format!("cannot listen for signals: {error}")));
        let (mut interrupt, mut terminate) = (listen(SignalKind::interrupt())?, listen(SignalKind::terminate())?);
        let (mut hangup, mut drained) = (pin!(hangup::wait(self.settings.keys.is_some())), join_all(self.drained));
        let (mut ending, mut is_halting, mut is_drained, mut was_interrupted) = (None, false, false, false);
        let phase = || *agent.phase.borrow();
        let drain = || {
            service_manager::notify(State::Stopping { drain: self.settings.jobs.drain });
            agent.phase.send_replace(Phase::Draining);
        };
        // A halt drains the features after the loop has ended: `before_stop` hooks need the worker. Otherwise they drain first,
        // because runs may need the agent's APIs.
        while ending.is_none() || !is_drained {
            let mut is_signal = true;
            tokio::select! {
                end = &mut driver, if ending.is_none() => {
                    ending = Some(end);
                    if phase() == Phase::Running {
                        drain();
                    }
                    continue;
                }
                _ = &mut drained, if !is_drained => (is_drained, is_signal) = (true, false),
                _ = interrupt.recv() => was_interrupted = true,
                _ = terminate.recv() => {}
                () = &mut hangup, if halts && !is_halting => {}
            }
            match (is_signal, phase()) {
                (false, _) => {}
                (true, _) if halts && !std::mem::replace(&mut is_halting, true) => halt(&agent).await,
                (true, Phase::Running) => drain(),
                (true, Phase::Draining | Phase::Stopping) => _ = agent.phase.send_replace(Phase::Stopping),
            }
            if is_drained && phase() != Phase::Running {
                let _ = agent.inbox.send(Message::Leave).await;
            }
        }
        let ending = ending.unwrap_or(Ok(StopReason::Left));
        self.listeners.close();
        if matches!(ending, Ok(StopReason::Halted | StopReason::Removed)) {
            join_all(self.flush).await;
        }
        drop(tasks);
        journal.close();
        match (&ending, agent.records.uplink()) {
            (Ok(StopReason::Halted | StopReason::Removed), Some(uplink)) => uplink.depart(Departure::Final).await,
            (_, Some(uplink)) => uplink.depart(Departure::Restart).await,
            // Otherwise the other nodes would replace the instances that keep running here.
            (Ok(StopReason::Left), None) if agent.gossip.is_some() => {
                Leadership::rest(&*agent.store, &lease, agent.node.clone(), record).await
            }
            (_, None) => Leadership::end(&*agent.store, &lease).await,
        }
        if let Some(gossip) = &agent.gossip {
            // As Serf's agent: Ctrl-C takes the node out, and a service manager's SIGTERM is mostly a restart.
            let leaves = was_interrupted || matches!(ending, Ok(StopReason::Removed));
            if leaves && let Ok(Err(error)) = tokio::time::timeout(LEAVE_MAX, gossip.leave()).await {
                tracing::warn!("cannot announce to the other members that this node leaves: {error}");
            }
            gossip.stop().await;
        }
        if let (Ok(ending), Some(store_member)) = (&ending, store_member) {
            store_member.end(ending.into(), &*agent.store, &agent.node).await;
        }
        ending.map_err(|error| Failure::failed(format!("the agent failed: {error}")))
    }
}

/// Stops the instances of this node in order. In a cluster they move to the other nodes.
async fn halt(agent: &Agent) {
    let (doing, message) = match agent.others().await {
        0 => ("Stopping all services in order", Message::halt()),
        _ => ("Moving the services of this node to the other nodes", Message::stop(&agent.node)),
    };
    say(format!("{doing}. Press Ctrl-C again to exit and leave the rest running."));
    // A loop that takes no more messages is ending.
    let _ = agent.inbox.send(message).await;
}
