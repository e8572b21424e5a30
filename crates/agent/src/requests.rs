//! The requests that APIs and commands make of the agent.

use super::docker::DockerApi;
use super::{events, secrets};
use crate::agent::{Agent, order};
use crate::output::Logs;
use regrow_api::wire::{EventsQuery, LogsQuery, RenderedFile, RenderedTemplate, UsageQuery};
use regrow_api::{AgentError, BoxFuture, Lines, OutputOf};
use regrow_control::apply::{self, Replication};
use regrow_control::explain::{self, Explanation};
use regrow_control::reconcile::{Answer, Command};
use regrow_control::status::hosts::ClusterHosts;
use regrow_control::status::usage::Usage;
use regrow_control::status::{self, Drained, Status};
use regrow_model::desired::StoreMember;
use regrow_model::secret::Placeholder;
use regrow_model::spec::Encrypt;
use regrow_model::{Kind, Name, Plan, Ref};
use regrow_node::clock::now;
use regrow_plan::{Difference, Resolved};
use regrow_scheduler::data::warnings::{of_move, of_scale};

use std::time::Instant;

impl Agent {
    /// The cluster at a glance.
    pub fn status(&self) -> BoxFuture<'_, Result<Status, AgentError>> {
        Box::pin(async {
            let is_worker = self.is_worker();
            let status = self.report(move |it| match is_worker {
                true => status::of_worker(&it.view, &it.node, &it.held, now()),
                false => status::status(&it.view, &it.all_held(now()), now()),
            });
            let status = status.await?;
            let store_outage = self.store_contact.outage((Instant::now(), status.at));
            Ok(Status { node: Some(self.node.clone()), store_outage, ..status })
        })
    }

    /// The machines of the cluster.
    pub fn hosts(&self) -> BoxFuture<'_, Result<ClusterHosts, AgentError>> {
        Box::pin(self.report(|it| status::hosts::hosts(&it.view)))
    }

    /// The resource usage of nodes and their instances.
    pub fn usage(&self, query: UsageQuery) -> BoxFuture<'_, Result<Usage, AgentError>> {
        Box::pin(crate::usage::gather(self, query))
    }

    /// The changes that applying a spec would make, and the agent's first actions.
    pub fn preview(&self, resolved: Resolved) -> BoxFuture<'_, Result<(Vec<Difference>, Plan), AgentError>> {
        Box::pin(async { self.dry_run(move |it| it.of_spec(&resolved, now())).await?.map_err(|error| order(&error)) })
    }

    /// The members that an order to replicate the store would start.
    pub fn store_members(&self, wanted: Replication) -> BoxFuture<'_, Result<Vec<StoreMember>, AgentError>> {
        Box::pin(async move {
            let members = self.inspect(move |reconciler| apply::members(reconciler.view(), &wanted)).await?;
            members.map_err(|error| order(&error))
        })
    }

    /// The actions that the agent would take now, without a change of the spec.
    pub fn plan(&self) -> BoxFuture<'_, Result<Plan, AgentError>> {
        Box::pin(self.dry_run(|it| it.plan(now())))
    }

    /// Changes something.
    pub fn command(&self, mut command: Command) -> BoxFuture<'_, Result<Answer, AgentError>> {
        Box::pin(async move {
            // The agent's view may be stale: even `nothing to do` could be wrong.
            self.check_store()?;
            let mut warnings = Vec::new();
            match &mut command {
                Command::Apply(resolved) => {
                    self.docker().pin(resolved).await?;
                    if !resolved.spec.routes.is_empty() {
                        let spec = resolved.spec.clone();
                        warnings =
                            self.report(move |it| regrow_proxy_planner::unknown_services(&it.view, &spec)).await?;
                    }
                    if resolved.spec.store.encrypt == Encrypt::All {
                        secrets::keyring(self).await?;
                    }
                }
                Command::Replace { group, pull: true, pinned } => *pinned = self.docker().newest(group).await?,
                &mut Command::Scale(ref group, size) => {
                    let group = group.clone();
                    let found = self.inspect(move |reconciler| of_scale(reconciler.view(), &group, size)).await?;
                    warnings = found.map_err(|split| AgentError::Refused(split.to_string()))?;
                }
                Command::Move { instance, node } => {
                    let instance = instance.clone();
                    let node = node.clone();
                    warnings = self.inspect(move |reconciler| of_move(reconciler.view(), &instance, &node)).await?;
                }
                _ => {}
            }
            let is_apply = matches!(command, Command::Apply(_));
            let mut answer = self.ask(command).await?;
            if is_apply {
                warnings.extend(self.docker().moved_tags().await);
            }
            answer.warnings = warnings;
            Ok(answer)
        })
    }

    /// The effect that draining a node would have on each instance there.
    pub fn drained(&self, node: Name) -> BoxFuture<'_, Result<Vec<Drained>, AgentError>> {
        Box::pin(async move {
            let wanted = node.clone();
            let known = self.inspect(move |reconciler| {
                let view = reconciler.view();
                let is_known = view.nodes.contains_key(&wanted) || view.members.contains_key(&wanted);
                is_known.then(|| status::drained(view, &wanted))
            });
            known.await?.ok_or_else(|| AgentError::NotFound(format!("there is no node `{node}`: `regrow node ls`")))
        })
    }

    /// Why an object is as it is.
    pub fn explain(&self, object: Ref) -> BoxFuture<'_, Result<Explanation, AgentError>> {
        Box::pin(async move {
            let missing = self.catch_up().await.err();
            let missing = missing.map(|error| format!("the store does not answer, so new events are missing: {error}"));
            let (name, job, is_job) = (object.to_string(), object.name.clone(), object.kind == Kind::Job);
            let history = self.gossip.as_ref().filter(|_| object.kind == Kind::Node);
            let history = history.map(|gossip| gossip.history().of(object.name.as_str())).unwrap_or_default();
            let mut explanation =
                self.report(move |it| explain::explain(&it.view, &it.all_held(now()), &object, now())).await?;
            explanation.now.extend(missing);
            if let Some(queue) = self.queue.as_deref().filter(|_| is_job) {
                explanation.now.extend(crate::last_runs::last_runs(queue, &job, now()).await);
            }
            explanation.now.extend(history.into_iter().map(|(at, what)| format!("{}  {what}", at.time_of_day())));
            if explanation.is_unknown() {
                return Err(AgentError::NotFound(format!("there is no {name}: `regrow status` lists all objects")));
            }
            Ok(explanation)
        })
    }

    /// A template's files as they render now, and as they are on disk.
    pub fn template(&self, name: Name) -> BoxFuture<'_, Result<RenderedTemplate, AgentError>> {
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

    /// Events, oldest first.
    pub fn events(&self, query: EventsQuery) -> BoxFuture<'_, Result<Lines, AgentError>> {
        Box::pin(events::lines(self, query))
    }

    /// Output of instances, oldest first, from whichever nodes have it.
    pub fn logs(&self, of: OutputOf, query: LogsQuery) -> BoxFuture<'_, Result<Lines, AgentError>> {
        let (world, others) = (self.world.clone(), self.others.clone());
        Box::pin(Logs { agent: self.clone(), world, others }.lines(of, query))
    }
}

impl Agent {
    /// The Docker of each node.
    pub fn docker(&self) -> DockerApi {
        DockerApi {
            agent: self.clone(),
            world: self.world.clone(),
            others: self.others.clone(),
            secrets: self.secrets.clone(),
        }
    }
}
