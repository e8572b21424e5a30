//! A backend for every HTTP API that is never available.

use std::{collections::BTreeMap, sync::Arc};

use regrow_access::api::login::{Logins, Methods, Proof, Session};
use regrow_access::api::tokens::Registry;
use regrow_agent::api::docker::{Addressee, Archive, Docker, FindImage, FoundImage, PushedImage};
use regrow_agent::api::membership::{JoinResult, MemberList, Membership, MembershipError, QueryAnswer, TimedEvent};
use regrow_agent::api::metrics::Metrics;
use regrow_agent::api::secrets;
use regrow_api::mount::Api;
use regrow_api::wire::{
    AuditQuery, CreatedToken, EventsQuery, LogsQuery, RenderedTemplate, TokenLine, TokenRequest, UsageQuery,
};
use regrow_api::{Agent, AgentError, Backends, BoxFuture, Lines, OutputOf};
use regrow_consul::api::ConsulBackend;
use regrow_consul::registrations::{Catalogs, ServiceRegistry};
use regrow_control::features::registry;
use regrow_control::status::hosts::ClusterHosts;
use regrow_control::{
    apply::{Difference, Replication, Resolved},
    explain::Explanation,
    features::job::order::RunRequest,
    metrics::Page,
    reconcile::{Answer, Command},
    status::{Drained, Status as Overview, usage::Usage},
};
use regrow_control::{doctor::Finding, features::image::unused::Resource};
use regrow_deploy::api;
use regrow_gossip::{Coordinate, Input, KeyOp, KeyReport, QueryRequest};
use regrow_jobs::api::Jobs;
use regrow_jobs::api::wire::{LogPiece, RetryRequest, RunsQuery, ScheduleLine};
use regrow_logs::api;
use regrow_model::registry::Id;
use regrow_model::{
    Name, Plan, Ref, RunId,
    desired::StoreMember,
    run::{Run, Worker},
    spec::Job,
};
use regrow_model::{observed::WorldError, spec::ScriptFolder};
use regrow_notify::api::{Notifications, TargetStatus};
use regrow_notify::chat::api::ChatInbox;
use regrow_notify::chat::decide;
use regrow_notify::decide::Notice;
use regrow_page::api::{Dashboard, LogSource, Snapshot};
use regrow_page::scripts::Scripts;
use regrow_text::Secret;
use tokio::sync::{broadcast, mpsc};

/// An agent, a membership, a registry of tokens and a queue of jobs that cannot be reached.
pub(crate) struct Unavailable;

fn unavailable<T: Send + 'static>() -> BoxFuture<'static, Result<T, AgentError>> {
    Box::pin(async { Err(AgentError::Unavailable("it cannot be reached".to_owned())) })
}

fn no_membership<T: Send + 'static>() -> BoxFuture<'static, Result<T, MembershipError>> {
    Box::pin(async { Err(MembershipError::Unavailable("it cannot be reached".to_owned())) })
}

impl Agent for Unavailable {
    fn status(&self) -> BoxFuture<'_, Result<Overview, AgentError>> {
        unavailable()
    }
    fn hosts(&self) -> BoxFuture<'_, Result<ClusterHosts, AgentError>> {
        unavailable()
    }
    fn usage(&self, _: UsageQuery) -> BoxFuture<'_, Result<Usage, AgentError>> {
        unavailable()
    }
    fn preview(&self, _: Resolved) -> BoxFuture<'_, Result<(Vec<Difference>, Plan), AgentError>> {
        unavailable()
    }
    fn store_members(&self, _: Replication) -> BoxFuture<'_, Result<Vec<StoreMember>, AgentError>> {
        unavailable()
    }
    fn plan(&self) -> BoxFuture<'_, Result<Plan, AgentError>> {
        unavailable()
    }
    fn command(&self, _: Command) -> BoxFuture<'_, Result<Answer, AgentError>> {
        unavailable()
    }
    fn drained(&self, _: Name) -> BoxFuture<'_, Result<Vec<Drained>, AgentError>> {
        unavailable()
    }
    fn explain(&self, _: Ref) -> BoxFuture<'_, Result<Explanation, AgentError>> {
        unavailable()
    }
    fn require(&self, _: regrow_model::feature::Feature) -> BoxFuture<'_, Result<(), AgentError>> {
        unavailable()
    }
    fn template(&self, _: Name) -> BoxFuture<'_, Result<RenderedTemplate, AgentError>> {
        unavailable()
    }
    fn events(&self, _: EventsQuery) -> BoxFuture<'_, Result<Lines, AgentError>> {
        unavailable()
    }
    fn logs(&self, _: OutputOf, _: LogsQuery) -> BoxFuture<'_, Result<Lines, AgentError>> {
        unavailable()
    }
}

impl Membership for Unavailable {
    fn member_list(&self) -> BoxFuture<'_, Result<MemberList, MembershipError>> {
        no_membership()
    }
    fn coordinate(&self, _: String) -> BoxFuture<'_, Result<Option<Coordinate>, MembershipError>> {
        no_membership()
    }
    fn command(&self, _: Input) -> BoxFuture<'_, Result<(), MembershipError>> {
        no_membership()
    }
    fn join(&self, _: Vec<String>, _: bool) -> BoxFuture<'_, Result<JoinResult, MembershipError>> {
        no_membership()
    }
    fn leave(&self) -> BoxFuture<'_, Result<(), MembershipError>> {
        no_membership()
    }
    fn query(&self, _: QueryRequest) -> BoxFuture<'_, Result<mpsc::Receiver<QueryAnswer>, MembershipError>> {
        no_membership()
    }
    fn keys(&self, _: KeyOp, _: u8) -> BoxFuture<'_, Result<KeyReport, MembershipError>> {
        no_membership()
    }
    fn events(&self) -> broadcast::Receiver<Arc<TimedEvent>> {
        broadcast::channel(1).1
    }
    fn log(&self) -> broadcast::Receiver<Arc<(tracing::Level, String)>> {
        broadcast::channel(1).1
    }
}

impl Metrics for Unavailable {
    fn page(&self) -> BoxFuture<'_, Result<Page, AgentError>> {
        unavailable()
    }
}

impl Registry for Unavailable {
    fn list(&self) -> BoxFuture<'_, Result<Vec<TokenLine>, AgentError>> {
        unavailable()
    }
    fn create(&self, _: TokenRequest, _: String) -> BoxFuture<'_, Result<CreatedToken, AgentError>> {
        unavailable()
    }
    fn revoke(&self, _: Name, _: String) -> BoxFuture<'_, Result<TokenLine, AgentError>> {
        unavailable()
    }
    fn audit(&self, _: AuditQuery) -> BoxFuture<'_, Result<Lines, AgentError>> {
        unavailable()
    }
}

impl Jobs for Unavailable {
    fn jobs(&self) -> BoxFuture<'_, Result<BTreeMap<Name, Job>, AgentError>> {
        unavailable()
    }
    fn schedules(&self) -> BoxFuture<'_, Result<Vec<ScheduleLine>, AgentError>> {
        unavailable()
    }
    fn submit(&self, _: Name, _: RunRequest, _: String) -> BoxFuture<'_, Result<RunId, AgentError>> {
        unavailable()
    }
    fn retry(&self, _: RunId, _: RetryRequest, _: String) -> BoxFuture<'_, Result<RunId, AgentError>> {
        unavailable()
    }
    fn run(&self, _: RunId) -> BoxFuture<'_, Result<Option<Run>, AgentError>> {
        unavailable()
    }
    fn runs(&self, _: RunsQuery) -> BoxFuture<'_, Result<Vec<Run>, AgentError>> {
        unavailable()
    }
    fn waits(&self, _: RunId) -> BoxFuture<'_, Result<Vec<String>, AgentError>> {
        unavailable()
    }
    fn cancel(&self, _: RunId, _: String) -> BoxFuture<'_, Result<bool, AgentError>> {
        unavailable()
    }
    fn log(&self, _: RunId, _: Option<String>) -> BoxFuture<'_, Result<Vec<LogPiece>, AgentError>> {
        unavailable()
    }
    fn workers(&self) -> BoxFuture<'_, Result<Vec<Worker>, AgentError>> {
        unavailable()
    }
    fn webhook(&self, _: Name) -> BoxFuture<'_, Result<Option<Secret>, AgentError>> {
        unavailable()
    }
}

impl regrow_agent::api::doctor::Doctor for Unavailable {
    fn findings(&self, _: Addressee) -> regrow_api::Answer<'_, Vec<Finding>> {
        unavailable()
    }
}

impl api::Deploys for Unavailable {
    fn list(&self) -> regrow_api::Answer<'_, Vec<regrow_control::features::deploy::DeployDetails>> {
        unavailable()
    }

    fn diff(&self, _: Name, _: api::Revision) -> regrow_api::Answer<'_, api::Diff> {
        unavailable()
    }

    fn plan_back(&self, _: Name, _: api::Revision) -> regrow_api::Answer<'_, api::Diff> {
        unavailable()
    }

    fn webhook(&self, _: Name) -> regrow_api::Answer<'_, Option<regrow_text::Secret>> {
        unavailable()
    }
}

impl secrets::Secrets for Unavailable {
    fn status(&self) -> regrow_api::Answer<'_, regrow_control::features::secret::SecretsStatus> {
        unavailable()
    }

    fn set(
        &self,
        _: secrets::SetSecrets,
    ) -> regrow_api::Answer<'_, (Vec<secrets::SetSecret>, Option<regrow_model::CauseId>)> {
        unavailable()
    }

    fn rotate(&self, _: secrets::Rotate) -> regrow_api::Answer<'_, secrets::Rotated> {
        unavailable()
    }
}

impl Docker for Unavailable {
    fn nodes(&self, _: Option<String>) -> regrow_api::Answer<'_, Vec<Name>> {
        unavailable()
    }
    fn findings(&self, _: Addressee) -> regrow_api::Answer<'_, Vec<Finding>> {
        unavailable()
    }
    fn unused(&self, _: Addressee) -> regrow_api::Answer<'_, Vec<Resource>> {
        unavailable()
    }
    fn prune(&self, _: Addressee, _: Resource) -> regrow_api::Answer<'_, ()> {
        unavailable()
    }
    fn find(&self, _: Addressee, _: FindImage) -> regrow_api::Answer<'_, Option<FoundImage>> {
        unavailable()
    }
    fn layers(&self, _: Addressee, _: Vec<String>) -> regrow_api::Answer<'_, usize> {
        unavailable()
    }
    fn load(&self, _: Addressee, _: PushedImage, _: Archive) -> regrow_api::Answer<'_, ()> {
        unavailable()
    }
}

impl Dashboard for Unavailable {
    fn snapshot(&self) -> regrow_api::Answer<'_, Arc<Snapshot>> {
        unavailable()
    }
    fn explain(&self, _: Ref) -> regrow_api::Answer<'_, Explanation> {
        unavailable()
    }
    fn preview(&self, _: Command) -> regrow_api::Answer<'_, Plan> {
        unavailable()
    }
    fn check_run(&self, _: Name, _: RunRequest) -> regrow_api::Answer<'_, ()> {
        unavailable()
    }
    fn output(&self, _: LogSource) -> regrow_api::Answer<'_, Lines> {
        unavailable()
    }
}

impl Logins for Unavailable {
    fn methods(&self) -> regrow_api::Answer<'_, Methods> {
        unavailable()
    }
    fn log_in(&self, _: Proof) -> regrow_api::Answer<'_, Option<Session>> {
        unavailable()
    }
    fn log_out(&self, _: Secret) -> regrow_api::Answer<'_, ()> {
        unavailable()
    }
    fn authorization_url(&self, _: String, _: String, _: Secret) -> regrow_api::Answer<'_, String> {
        unavailable()
    }
    fn device_code(&self) -> regrow_api::Answer<'_, serde_json::Value> {
        unavailable()
    }
    fn people(&self, _: Option<String>) -> regrow_api::Answer<'_, Vec<regrow_control::access::Person>> {
        unavailable()
    }
}

impl Scripts for Unavailable {
    fn folders(&self) -> regrow_api::Answer<'_, BTreeMap<String, ScriptFolder>> {
        unavailable()
    }
    fn list(&self, _: ScriptFolder) -> regrow_api::Answer<'_, Vec<String>> {
        unavailable()
    }
    fn run(
        &self,
        _: ScriptFolder,
        _: String,
        _: Vec<(String, String)>,
        _: bytes::Bytes,
    ) -> BoxFuture<'_, Result<Vec<u8>, WorldError>> {
        unreachable!("there are no folders")
    }
}

impl Notifications for Unavailable {
    fn targets(&self) -> regrow_api::Answer<'_, Vec<TargetStatus>> {
        unavailable()
    }
    fn test(&self, _: Name, _: String) -> regrow_api::Answer<'_, Notice> {
        unavailable()
    }
}

impl api::Logs for Unavailable {
    fn search(&self, _: api::SearchRequest) -> regrow_api::Answer<'_, api::SearchResponse> {
        unavailable()
    }
    fn status(&self, _: api::StatusQuery) -> regrow_api::Answer<'_, api::LogsStatus> {
        unavailable()
    }
    fn load(&self, _: api::LoadRequest) -> regrow_api::Answer<'_, regrow_logs::ship::Reply> {
        unavailable()
    }
}

impl ChatInbox for Unavailable {
    fn signing_secret(&self) -> regrow_api::Answer<'_, Option<Secret>> {
        unavailable()
    }
    fn accept(&self, _: decide::Request) -> regrow_api::Answer<'_, ()> {
        unavailable()
    }
}

impl ServiceRegistry for Unavailable {
    fn node(&self) -> Id {
        Id::derived("n1")
    }
    fn catalogs(&self) -> Catalogs {
        tokio::sync::watch::channel(Arc::default()).1
    }
    fn change(&self, _: registry::Request) -> regrow_api::Answer<'_, ()> {
        unavailable()
    }
    fn preview(&self, _: registry::Request) -> regrow_api::Answer<'_, Vec<String>> {
        unavailable()
    }
    fn catch_up(&self) -> regrow_api::Answer<'_, regrow_model::Revision> {
        unavailable()
    }
    fn reload(&self) -> regrow_api::Answer<'_, ()> {
        unavailable()
    }
    fn store_silence(&self) -> Option<std::time::Duration> {
        None
    }
}

/// All HTTP APIs, over backends that cannot be reached, and `jobs`.
pub(crate) fn apis(jobs: Arc<dyn Jobs>) -> Vec<Api> {
    let agent = Arc::new(Unavailable);
    let (membership, registry) = (Some(agent.clone() as Arc<dyn Membership>), agent.clone());
    let store =
        regrow_store::Remote::with_options(&["http://127.0.0.1:1".to_owned()], &Default::default()).expect("a URL");
    regrow_api::apis(Backends {
        agent: agent.clone(),
        membership,
        registry,
        jobs,
        docker: agent.clone(),
        cache: regrow_delivery::cache::Cache::new("/dev/null/cache".into()),
        secrets: agent.clone(),
        deploys: agent.clone(),
        doctor: agent.clone(),
        dashboard: agent.clone(),
        logins: agent.clone(),
        scripts: agent.clone(),
        logs: agent.clone(),
        notifications: agent.clone(),
        chat: agent.clone(),
        services: agent.clone(),
        consul: ConsulBackend { datacenter: "dc1".to_owned(), store: Arc::new(store), events: Default::default() },
        metrics: agent,
    })
}
