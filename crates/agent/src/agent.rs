//! The agent as its tasks, its APIs and the features use it.

use crate::background::Statuses;
use crate::feature::{Phase, Source, SpecCheck};
use crate::gossip::GossipHandle;
use crate::inbox::Message;
use crate::metrics::TimedStore;
use crate::other_agents::OtherAgents;
use crate::published::Published;
use crate::record_store::RecordStore;
use crate::samples::History;
use crate::secrets::{Keychain, Secrets};
use crate::store_contact::StoreContact;
use regrow_api::AgentError;
use regrow_api::access::Caller;
use regrow_control::access::Identity;
use regrow_control::doctor::clock::Offset;
use regrow_control::metrics::Page;
use regrow_control::reconcile::{Answer, Command, CommandError, Input, Reconciler};
use regrow_control::status::StoreOutage;
use regrow_control::status::usage::NodeUsage;
use regrow_control::workers::Lookup;
use regrow_model::{Name, Observation, Standing};
use regrow_node::LocalNode;
use regrow_node::clock::now;
use regrow_queue::Queue;
use regrow_store::Store;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Instant;
use tokio::sync::{Mutex, mpsc, oneshot, watch};

/// A running agent. Cheap to clone.
#[derive(Clone)]
pub struct Agent(Arc<Shared>);

/// The parts of an agent.
pub struct Shared {
    /// The name of its node.
    pub node: Name,
    /// Its data folder.
    pub data: PathBuf,
    /// The store, without checks of rights.
    pub store: Arc<dyn Store>,
    /// The records in the store.
    pub records: RecordStore,
    /// This machine.
    pub world: LocalNode,
    /// The agents of other nodes.
    pub others: OtherAgents,
    /// Reads what a spec names as a secret.
    pub secrets: Secrets,
    /// `None`: gossip is off.
    pub gossip: Option<GossipHandle>,
    /// The catalog and the revision, which can be read without asking the loop.
    pub published: Published,
    /// See `--share-keys`.
    pub shares_keys: bool,
    /// The figures of the last hour.
    pub samples: History,
    /// `None` on a worker.
    pub(crate) queue: Option<Arc<dyn Queue>>,
    pub(crate) inbox: mpsc::Sender<Message>,
    pub(crate) store_contact: StoreContact,
    pub(crate) timed_store: Arc<TimedStore>,
    pub(crate) tasks: Statuses,
    pub(crate) phase: watch::Sender<Phase>,
    pub(crate) last_usage: Mutex<Option<(tokio::time::Instant, NodeUsage)>>,
    /// How far this node's clock is from the cluster's.
    pub(crate) clock_offset: watch::Sender<Option<Offset>>,
    pub(crate) feature_metrics: OnceLock<Vec<Source<Page>>>,
    pub(crate) spec_checks: OnceLock<Vec<SpecCheck>>,
}

impl std::ops::Deref for Agent {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.0
    }
}

impl Agent {
    pub(crate) fn new(shared: Shared) -> Agent {
        Agent(Arc::new(shared))
    }

    /// Whether this node is a worker: its view has only the records that it needs, and it cannot write to the store.
    pub fn is_worker(&self) -> bool {
        self.records.uplink().is_some()
    }

    /// The queue of runs. Panics on a worker, which starts no feature that uses it.
    pub fn queue(&self) -> &Arc<dyn Queue> {
        self.queue.as_ref().expect("only control nodes use the queue")
    }

    /// Brings a name into the catalog of a worker, and keeps it up to date there.
    pub async fn follow(&self, lookup: Lookup) -> Result<(), AgentError> {
        let Some(uplink) = self.records.uplink() else { return Ok(()) };
        self.check_store()?;
        uplink.follow(lookup, self.until_published()).await.map_err(|error| AgentError::Unavailable(error.to_string()))
    }

    /// Whether the catalog has all that there is of a name.
    pub fn follows(&self, lookup: &Lookup) -> bool {
        self.records.uplink().is_none_or(|uplink| uplink.follows(lookup))
    }

    /// Refuses while the store does not answer.
    pub fn check_store(&self) -> Result<(), AgentError> {
        if let Some(outage) = self.store_outage() {
            let message = format!("the store does not answer, so nothing was changed: {}", outage.reason);
            return Err(AgentError::Unavailable(message));
        }
        Ok(())
    }

    /// Where gossip reaches the members that the store lists as alive.
    pub(super) async fn living_members(&self) -> Result<Vec<String>, AgentError> {
        self.inspect(|reconciler| {
            let members = reconciler.view().members.values();
            members
                .filter(|it| it.standing == Standing::Alive && !it.worker)
                .map(|member| member.address.clone())
                .collect()
        })
        .await
    }

    /// How many other nodes the cluster has.
    pub async fn others(&self) -> usize {
        let others = self
            .inspect(|reconciler| reconciler.view().nodes.keys().filter(|other| *other != reconciler.node()).count());
        others.await.unwrap_or(0)
    }

    /// Reports to the loop what a task has seen. `false`: the loop has ended.
    pub async fn observe(&self, observation: Observation) -> bool {
        self.inbox.send(Message::Input(Input::Seen(observation))).await.is_ok()
    }

    /// Sets the changes of this node's registrations that wait for the store. They count for this node's answers.
    pub async fn set_unsaved(&self, unsaved: regrow_model::registry::Unsaved) -> Result<(), AgentError> {
        self.inbox.send(Message::Input(Input::Unsaved(Arc::new(unsaved)))).await.map_err(|_| ending())?;
        self.until_published().await
    }

    /// Waits until the loop has published the effects of all messages before.
    pub(crate) async fn until_published(&self) -> Result<(), AgentError> {
        let (sender, published) = oneshot::channel();
        self.call_loop(Message::AfterPublishing(sender), published).await
    }

    /// The outage of the store, if it does not answer now.
    pub fn store_outage(&self) -> Option<StoreOutage> {
        self.store_contact.outage((Instant::now(), now()))
    }

    /// How far the shutdown is.
    pub fn phases(&self) -> watch::Receiver<Phase> {
        self.phase.subscribe()
    }

    /// The node that a caller acts for: another agent's, or this one for its root.
    pub fn node_of(&self, caller: &Caller) -> Option<Name> {
        match caller.identity()? {
            Identity::Owner => Some(self.node.clone()),
            Identity::Node { name } => name.parse().ok(),
            _ => None,
        }
    }

    /// The master keys of this node.
    pub fn master_keys(&self) -> Arc<regrow_encryption::MasterKeys> {
        self.keychain().masters.clone()
    }

    pub(super) fn keychain(&self) -> &Keychain {
        &self.secrets.keychain
    }

    /// Gives the loop a command as it is.
    pub async fn ask(&self, command: Command) -> Result<Answer, AgentError> {
        let (sender, answer) = oneshot::channel();
        self.call_loop(Message::Ask(Box::new(command), sender), answer).await?.map_err(|error| match error {
            CommandError::Order(error) => order(&error),
            CommandError::Store(_) | CommandError::Contention(_) => AgentError::Unavailable(error.to_string()),
        })
    }

    /// Reads something from the reconciler, inside the loop. What takes longer is for [`Agent::report`].
    pub async fn inspect<T: Send + 'static>(
        &self,
        look: impl FnOnce(&Reconciler) -> T + Send + 'static,
    ) -> Result<T, AgentError> {
        let (sender, answer) = oneshot::channel();
        let message = Message::Look(Box::new(move |reconciler| drop(sender.send(look(reconciler)))));
        self.call_loop(message, answer).await
    }

    async fn call_loop<T>(&self, message: Message, mut answer: oneshot::Receiver<T>) -> Result<T, AgentError> {
        self.inbox.send(message).await.map_err(|_| ending())?;
        tokio::select! {
            biased;
            answer = &mut answer => answer.map_err(|_| ending()),
            // A message that is sent while the loop ends stays in the channel, and is never dropped.
            // The loop can also have answered and ended since the line above.
            () = self.inbox.closed() => answer.try_recv().map_err(|_| ending()),
        }
    }
}

fn ending() -> AgentError {
    AgentError::Unavailable("the agent is ending".to_owned())
}

/// The refusal of an order, as an API answers it.
pub fn order(error: &regrow_control::apply::OrderError) -> AgentError {
    if error.is_not_found() {
        AgentError::NotFound(error.to_string())
    } else if error.is_retryable() {
        AgentError::Unavailable(error.to_string())
    } else {
        AgentError::Refused(error.to_string())
    }
}
