//! The agent as the APIs and commands use it.

use super::docker::DockerApi;
use super::driver::Message;
use super::gossip::MemberHistory;
use super::jobs::Secrets;
use super::logs::Logs;
use super::other_agents::OtherAgents;
use super::record_store::RecordStore;
use super::secrets::{self, Keychain};
use super::store_contact::StoreContact;
use super::usage::UsageGatherer;
use super::{events, jobs};
use regrow_api::wire::{EventsQuery, LogsQuery, RenderedFile, RenderedTemplate, UsageQuery};
use regrow_api::{Agent, AgentError, BoxFuture, Lines, OutputOf};
use regrow_control::apply::{self, Difference, Replication, Resolved};
use regrow_control::explain::{self, Explanation};
use regrow_control::features::deploy::DeployError;
use regrow_control::features::pool::PoolError;
use regrow_control::features::registry::RegistryError;
use regrow_control::features::secret::SecretError;
use regrow_control::metrics::Tally;
use regrow_control::reconcile::{Answer, Command, CommandError, Reconciler};
use regrow_control::status::hosts::ClusterHosts;
use regrow_control::status::usage::Usage;
use regrow_control::status::{self, Drained, Status};
use regrow_model::desired::StoreMember;
use regrow_model::feature::Feature;
use regrow_model::secret::Placeholder;
use regrow_model::spec::Encrypt;
use regrow_model::{Kind, Name, Plan, Ref, Standing};
use regrow_node::World;
use regrow_node::clock::now;
use regrow_queue::Queue;
use std::sync::{Arc, OnceLock};
use std::time::Instant;
use tokio::sync::{mpsc, oneshot};

/// A cheap clone of the way to the loop.
#[derive(Clone)]
pub struct Handle {
    inbox: mpsc::Sender<Message>,
    record_store: RecordStore,
    world: World,
    others: OtherAgents,
    secrets: Secrets,
    usage: UsageGatherer,
    history: Option<MemberHistory>,
    store_contact: StoreContact,
    /// The queue of runs, as soon as it is open.
    queue: Arc<OnceLock<Arc<dyn Queue>>>,
}

impl Handle {
    pub(super) fn new(
        inbox: mpsc::Sender<Message>,
        record_store: RecordStore,
        world: World,
        others: OtherAgents,
        secrets: Secrets,
        history: Option<MemberHistory>,
        store_contact: StoreContact,
    ) -> Handle {
        let usage = UsageGatherer::new(world.clone(), others.clone());
        Handle { inbox, record_store, world, others, secrets, usage, history, store_contact, queue: Arc::default() }
    }

    /// The figures of the last hour.
    pub(super) fn samples(&self) -> &super::dashboard::History {
        &self.usage.history
    }

    /// The Docker of each node.
    pub(super) fn docker(&self) -> DockerApi {
        let Handle { world, others, secrets, .. } = self.clone();
        DockerApi { agent: self.clone(), world, others, secrets }
    }

    /// Refuses while the store does not answer.
    pub(super) fn check_store(&self) -> Result<(), AgentError> {
        if let Some(outage) = self.store_contact.outage((Instant::now(), now())) {
            let message = format!("the store does not answer, so nothing was changed: {}", outage.reason);
            return Err(AgentError::Unavailable(message));
        }
        Ok(())
    }

    /// From now on runs are told of too.
    pub(super) fn knows_runs(&self, queue: Arc<dyn Queue>) {
        // There is one queue, and it is opened once.
        let _ = self.queue.set(queue);
    }

    /// What this agent has recorded since it started.
    pub fn tally(&self) -> Tally {
        self.record_store.tally()
    }

    /// Where gossip reaches the members that the store lists as alive.
    pub(super) async fn living_members(&self) -> Result<Vec<String>, AgentError> {
        self.look(|reconciler| {
            let members = reconciler.view().members.values();
            members.filter(|member| member.standing == Standing::Alive).map(|member| member.address.clone()).collect()
        })
        .await
    }

    /// How many other nodes the cluster has.
    pub(super) async fn others(&self) -> usize {
        let others =
            self.look(|reconciler| reconciler.view().nodes.keys().filter(|other| *other != reconciler.node()).count());
        others.await.unwrap_or(0)
    }

    /// Reads what a spec names as a secret.
    pub fn secrets(&self) -> &Secrets {
        &self.secrets
    }

    pub(super) fn keychain(&self) -> &Keychain {
        &self.secrets.keychain
    }

    /// Gives the loop a command as it is.
    pub async fn ask(&self, command: Command) -> Result<Answer, AgentError> {
        let (sender, answer) = oneshot::channel();
        self.inbox.send(Message::Ask(Box::new(command), sender)).await.map_err(|_| ending())?;
        answer.await.map_err(|_| ending())?.map_err(|error| match error {
            CommandError::Order(error) => order(&error),
            CommandError::Store(_) | CommandError::Contention(_) => AgentError::Unavailable(error.to_string()),
        })
    }

    /// Reads something from the reconciler, inside the loop. What takes longer is for [`Handle::report`].
    pub(super) async fn look<T: Send + 'static>(
        &self,
        look: impl FnOnce(&Reconciler) -> T + Send + 'static,
    ) -> Result<T, AgentError> {
        let (sender, answer) = oneshot::channel();
        let message = Message::Look(Box::new(move |reconciler| drop(sender.send(look(reconciler)))));
        self.inbox.send(message).await.map_err(|_| ending())?;
        answer.await.map_err(|_| ending())
    }
}

fn ending() -> AgentError {
    AgentError::Unavailable("the agent is ending".to_owned())
}

impl Agent for Handle {
    fn status(&self) -> BoxFuture<'_, Result<Status, AgentError>> {
        Box::pin(async {
            let status =
                self.report(|it| Status { node: Some(it.node.clone()), ..status::status(&it.view, &it.held, now()) });
            let status = status.await?;
            let store_outage = self.store_contact.outage((Instant::now(), status.at));
            Ok(Status { store_outage, ..status })
        })
    }

    fn hosts(&self) -> BoxFuture<'_, Result<ClusterHosts, AgentError>> {
        Box::pin(self.report(|it| status::hosts::hosts(&it.view)))
    }

    fn usage(&self, query: UsageQuery) -> BoxFuture<'_, Result<Usage, AgentError>> {
        Box::pin(self.usage.gather(self, query))
    }

    fn preview(&self, resolved: Resolved) -> BoxFuture<'_, Result<(Vec<Difference>, Plan), AgentError>> {
        Box::pin(async { self.dry_run(move |it| it.of_spec(&resolved, now())).await?.map_err(|error| order(&error)) })
    }

    fn store_members(&self, wanted: Replication) -> BoxFuture<'_, Result<Vec<StoreMember>, AgentError>> {
        Box::pin(async move {
            let members = self.look(move |reconciler| apply::members(reconciler.view(), &wanted)).await?;
            members.map_err(|error| order(&error))
        })
    }

    fn plan(&self) -> BoxFuture<'_, Result<Plan, AgentError>> {
        Box::pin(self.dry_run(|it| it.plan(now())))
    }

    fn command(&self, mut command: Command) -> BoxFuture<'_, Result<Answer, AgentError>> {
        Box::pin(async move {
            // What the agent knows may be old: even `nothing to do` could be wrong.
            self.check_store()?;
            match &mut command {
                Command::Apply(resolved) => {
                    self.docker().pin(resolved).await?;
                    if resolved.spec.store.encrypt == Encrypt::All {
                        secrets::keyring(self).await?;
                    }
                }
                Command::Replace { group, pull: true, pinned } => *pinned = self.docker().newest(group).await?,
                _ => {}
            }
            let is_apply = matches!(command, Command::Apply(_));
            let mut answer = self.ask(command).await?;
            if is_apply {
                answer.warnings = self.docker().moved_tags().await;
            }
            Ok(answer)
        })
    }

    fn require(&self, feature: Feature) -> BoxFuture<'_, Result<(), AgentError>> {
        Box::pin(async move { self.look(move |it| apply::require(it.view(), feature)).await?.map_err(|it| order(&it)) })
    }

    fn drained(&self, node: Name) -> BoxFuture<'_, Result<Vec<Drained>, AgentError>> {
        Box::pin(async move {
            let wanted = node.clone();
            let known = self.look(move |reconciler| {
                let view = reconciler.view();
                let is_known = view.nodes.contains_key(&wanted) || view.members.contains_key(&wanted);
                is_known.then(|| status::drained(view, &wanted))
            });
            known.await?.ok_or_else(|| AgentError::NotFound(format!("there is no node `{node}`: `regrow node ls`")))
        })
    }

    fn explain(&self, object: Ref) -> BoxFuture<'_, Result<Explanation, AgentError>> {
        Box::pin(async move {
            let (events, missing) = match events::all(&self.record_store).await {
                Ok(events) => (events, None),
                Err(error) => {
                    (Vec::new(), Some(format!("the store does not answer, so its events are missing: {error}")))
                }
            };
            let (name, job, is_job) = (object.to_string(), object.name.clone(), object.kind == Kind::Job);
            let history = self.history.as_ref().filter(|_| object.kind == Kind::Node);
            let history = history.map(|history| history.of(object.name.as_str())).unwrap_or_default();
            let mut explanation =
                self.report(move |it| explain::explain(&it.view, &events, &it.held, &object, now())).await?;
            explanation.now.extend(missing);
            if let Some(queue) = self.queue.get().filter(|_| is_job) {
                explanation.now.extend(jobs::last_runs(&**queue, &job, now()).await);
            }
            explanation
                .now
                .extend(history.into_iter().map(|(at, what)| format!("{}  {what}", regrow_node::clock::text(at))));
            if explanation.is_unknown() {
                return Err(AgentError::NotFound(format!("there is no {name}: `regrow status` lists all objects")));
            }
            Ok(explanation)
        })
    }

    fn template(&self, name: Name) -> BoxFuture<'_, Result<RenderedTemplate, AgentError>> {
        Box::pin(async move {
            let wanted = name.clone();
            let (rendered, placed) =
                self.dry_run(move |it| (it.render(&wanted), it.view.local.written.get(&wanted).cloned())).await?;
            let set = match rendered {
                None => return Err(AgentError::NotFound(format!("there is no template `{name}`"))),
                Some(Err(error)) => return Err(AgentError::Refused(error.to_string())),
                Some(Ok(set)) => set,
            };
            // A destination has the values of its secrets. The set that it was written from has placeholders.
            let placed = placed.map(|set| set.contents).filter(|all| all.iter().any(|text| Placeholder::is_in(text)));
            let files = set.files.into_iter().enumerate().map(|(at, file)| RenderedFile {
                current: match &placed {
                    Some(contents) => contents.get(at).map(ToString::to_string),
                    None if file.secrets.is_empty() => std::fs::read_to_string(&file.destination).ok(),
                    None => None,
                },
                destination: file.destination,
                content: file.content.to_string(),
            });
            Ok(RenderedTemplate { files: files.collect() })
        })
    }

    fn events(&self, query: EventsQuery) -> BoxFuture<'_, Result<Lines, AgentError>> {
        Box::pin(events::lines(self.record_store.clone(), query))
    }

    fn logs(&self, of: OutputOf, query: LogsQuery) -> BoxFuture<'_, Result<Lines, AgentError>> {
        let Handle { world, record_store, others, .. } = self.clone();
        Box::pin(Logs { agent: self.clone(), world, record_store, others }.lines(of, query))
    }
}

pub(super) fn order(error: &regrow_control::apply::OrderError) -> AgentError {
    use regrow_control::apply::OrderError;
    match error {
        OrderError::NoGroup { .. }
        | OrderError::NoInstance(_)
        | OrderError::NoNode { .. }
        | OrderError::Deploy(DeployError::NotFound(_) | DeployError::NoCommit { .. })
        | OrderError::Pool(PoolError::NotFound(_))
        | OrderError::Secret(SecretError::NotFound(_))
        | OrderError::Registry(RegistryError::NotFound(_)) => AgentError::NotFound(error.to_string()),
        _ => AgentError::Refused(error.to_string()),
    }
}
