//! Carries out a request, and writes it to the audit log.

use super::Bot;
use super::client::Message;
use super::decide::{self, Change, Choice, Command, Input, Refusal, Request};
use super::reply::Reply;
use regrow_api::AgentError;
use regrow_api::access::{Caller, Outcome, Source, Target};
use regrow_control::job::RunRequest;
use regrow_control::reconcile::{self, Snapshot};
use regrow_control::status;
use regrow_jobs::api::Jobs;
use regrow_model::spec::Chat;
use regrow_model::{CauseId, Name};
use regrow_node::clock::now;
use std::sync::Arc;

/// Why a request was not carried out.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error(transparent)]
    Agent(#[from] AgentError),
    #[error(transparent)]
    Store(#[from] regrow_store::Error),
}

/// The audit log's entry for a request. It is filled in as the request is understood.
pub(super) struct AuditEntry {
    verb: &'static str,
    pub(super) line: String,
    cause: Option<CauseId>,
}

/// A change as the agent takes it.
pub(super) enum Order {
    Command(reconcile::Command),
    Run(Name, RunRequest),
}

impl Bot {
    pub(super) async fn execute(&self, request: &Request) -> Reply {
        let mut entry = AuditEntry { verb: "command", line: String::new(), cause: None };
        let result = match &request.input {
            Input::Text(line) => self.command(request, line, &mut entry).await,
            Input::Click { choice, proposal, .. } => {
                entry.verb = match choice {
                    Choice::Approve => "approve",
                    Choice::Cancel => "cancel",
                };
                self.click(request, *choice, *proposal, &mut entry).await
            }
        };
        let (outcome, reply) = match result {
            Ok(reply) => (Outcome::Done(None), reply),
            Err(Failure::Refused(why)) => (Outcome::Refused(why.to_string()), Reply::text(format!("Refused: {why}"))),
            Err(why) => (Outcome::Failed(why.to_string()), Reply::text(format!("Failed: {why}"))),
        };
        let what = Target::Named(format!("{} in {}: {}", request.user, request.channel, entry.line));
        let from = Source { api: "chat", remote: None };
        self.api.audit.record_with_cause(&self.caller(request), from, entry.verb, what, entry.cause, outcome);
        reply
    }

    pub(super) fn caller(&self, request: &Request) -> Arc<Caller> {
        Caller::of(decide::identity(&self.settings, &request.user))
    }

    /// Decides with the current spec, not the bot's copy, so that a role ends with the apply that removes it.
    pub(super) async fn decide<T: Send + 'static>(
        &self,
        decide: impl FnOnce(&Chat, &Snapshot) -> Result<T, Refusal> + Send + 'static,
    ) -> Result<T, Failure> {
        let look = self.api.agent.report(|it| Some(decide(it.view.cluster.as_ref()?.chat.as_ref()?, it)));
        Ok(look.await?.ok_or_else(|| AgentError::Refused("the spec has no `chat` any more".to_owned()))??)
    }

    /// Makes a change in the name of the sender of `request`.
    pub(super) async fn carry_out(
        &self,
        request: &Request,
        change: Change,
        entry: &mut AuditEntry,
    ) -> Result<Reply, Failure> {
        let by = self.caller(request).name().to_owned();
        match Order::of(change, &by) {
            Order::Command(command) => {
                entry.cause = Some(self.api.agent.command(command).await?.cause);
                Ok(Reply::text(format!("Done: `{}`", entry.line)))
            }
            Order::Run(job, run) => {
                let run = RunRequest { key: Some(format!("chat/{}", request.id)), ..run };
                let id = self.api.jobs.submit(job.clone(), run, by.clone()).await?;
                let reply = Reply::text(format!("Run {id} of {job} by {by}: queued"));
                Ok(Reply { run: Some(id), ..reply })
            }
        }
    }

    async fn command(&self, request: &Request, line: &str, entry: &mut AuditEntry) -> Result<Reply, Failure> {
        entry.line = line.to_owned();
        let (sender, typed) = (request.clone(), line.to_owned());
        let decision = self.decide(move |settings, it| {
            let command = decide::authorize(settings, &it.view, &sender, &typed, now())?;
            Ok((matches!(&command, Command::Change(change) if change.needs_approval(settings)), command))
        });
        let (needs_approval, command) = decision.await?;
        let agent = &self.api.agent;
        let message = match command {
            Command::Help => {
                Message::new("Commands", self.decide(|settings, it| Ok(decide::help(settings, &it.view))).await?)
            }
            Command::Status => Message::new("Status", status::render(&agent.status().await?, false)),
            Command::Explain(object) => Message::new(object.to_string(), agent.explain(object).await?.to_string()),
            Command::Change(change) if needs_approval => {
                entry.verb = "plan";
                self.propose(request, line, change).await?
            }
            Command::Change(change) => return self.carry_out(request, change, entry).await,
        };
        Ok(Reply { message, ..Reply::default() })
    }
}

impl Order {
    pub(super) fn of(change: Change, by: &str) -> Order {
        match change {
            Change::Scale(group, size) => Order::Command(reconcile::Command::Scale(group, size)),
            Change::Pause(reason) => {
                let why =
                    if reason.is_empty() { format!("by {by} in chat") } else { format!("{reason} (by {by} in chat)") };
                Order::Command(reconcile::Command::Pause { why, length: None })
            }
            Change::Resume => Order::Command(reconcile::Command::Resume),
            Change::Run(job, answers) => {
                Order::Run(job, RunRequest { parameters: answers.into_iter().collect(), ..RunRequest::default() })
            }
        }
    }
}
