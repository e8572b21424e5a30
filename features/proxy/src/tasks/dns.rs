//! The leader keeps the domains' records in DNS, or looks whether they point to a lost node.

use crate::client::dns_provider::{ProviderError, Zone};
use crate::client::resolver::lookup;
use crate::state::submit;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use regrow_agent::{Agent, Ticker};
use regrow_api::AgentError;
use regrow_model::proxy::DnsName;
use regrow_model::spec::PublicDns;
use regrow_model::view::TableVersion;
use regrow_model::{Domain, Time, View};
use regrow_node::clock::now;
use regrow_proxy_planner::Request;
use regrow_proxy_planner::dns::{self, Change, Existing, Job, Step, Targets};
use regrow_scheduler::proxies;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;

/// Names that are worked on at a time. Route 53 allows only five requests a second.
const RUNNING_MAX: usize = 4;
/// The pause of a job whose result the store did not take.
const UNSAVED_PAUSE: Duration = Duration::from_secs(1);
const WAIT_MAX: Duration = Duration::from_secs(10);
const CONNECT_MAX: Duration = Duration::from_secs(2);

/// The parts of a view that all jobs of one plan share.
struct Context {
    targets: Targets,
    /// The spec's folder.
    root: String,
    http_port: u16,
}

/// One job, with its record as it is in the store.
struct Attempt<'a> {
    agent: &'a Agent,
    context: &'a Context,
    domain: &'a Domain,
    record: DnsName,
}

#[derive(Debug, thiserror::Error)]
enum UpdateError {
    #[error(transparent)]
    Store(#[from] AgentError),
    #[error(transparent)]
    Provider(#[from] ProviderError),
    #[error("no node that serves has a public address; name them in `proxy.dns.addresses`")]
    NoPublicAddress,
}

pub(crate) async fn run(agent: Agent, mut ticker: Ticker) {
    let reporter = ticker.clone();
    let mut running = FuturesUnordered::new();
    let mut busy = BTreeSet::new();
    let mut planned = None;
    let mut recheck: Option<Time> = None;
    ticker.ignore_instances(true);
    loop {
        let is_due = recheck.is_some_and(|at| at <= now());
        let news = agent.inspect(move |state| {
            let view = state.view();
            let is_new = is_due || planned != Some(inputs(view));
            is_new.then(|| (inputs(view), dns::may_have_work(view).then(|| view.clone())))
        });
        let Ok(news) = news.await else { return };
        if let Some((inputs, view)) = news {
            planned = Some(inputs);
            let view = view.unwrap_or_default();
            let context = Arc::new(Context::of(&view));
            let plan = dns::plan(&view, &context.targets, now());
            recheck = plan.recheck;
            for job in plan.jobs {
                if busy.len() < RUNNING_MAX && busy.insert(job.domain.clone()) {
                    running.push(work(&agent, context.clone(), job, &reporter));
                }
            }
        }
        let wait = recheck.map_or(WAIT_MAX, |at| at.since(now()).min(WAIT_MAX));
        tokio::select! {
            () = ticker.tick_within(wait) => {}
            Some(domain) = running.next() => {
                busy.remove(&domain);
                planned = None;
            }
        }
    }
}

/// The versions of the tables that a plan reads.
fn inputs(view: &View) -> ([TableVersion; 9], usize) {
    let all = &view.versions;
    let tables = [
        all.cluster,
        all.halt,
        all.routes,
        all.nodes,
        all.members,
        all.node_goals,
        all.proxies,
        all.pools,
        all.dns_names,
    ];
    (tables, view.unknown.len())
}

async fn work(agent: &Agent, context: Arc<Context>, job: Job, ticker: &Ticker) -> Domain {
    let Job { domain, record, step } = job;
    tracing::debug!("DNS of {domain}: {step:?}");
    let result = Attempt { agent, context: &context, domain: &domain, record }.run(step).await;
    if let Some(why) = ticker.report(&result) {
        tracing::warn!("cannot save the state of {domain} in DNS: {why}");
    }
    if result.is_err() {
        tokio::time::sleep(UNSAVED_PAUSE).await;
    }
    domain
}

impl Context {
    fn of(view: &View) -> Context {
        let root = view.cluster.as_ref().map(|cluster| cluster.root.clone()).unwrap_or_default();
        Context { targets: Targets::of(view), root, http_port: proxies::settings(view).http }
    }
}

impl Attempt<'_> {
    async fn run(mut self, step: Step) -> Result<(), AgentError> {
        let targets = &self.context.targets;
        let new = match (step, &targets.settings) {
            (Step::Update, Some(settings)) => match self.update(settings).await {
                Ok(new) => new,
                Err(UpdateError::Store(error)) => return Err(error),
                Err(error) => dns::failed(&self.record, &error.to_string(), targets, now()),
            },
            (Step::Confirm, _) => dns::confirmed(&self.record, targets),
            (Step::Observe, _) => self.observe().await,
            (Step::Forget, _) | (Step::Update, None) => DnsName::default(),
        };
        self.save(new).await
    }

    async fn update(&mut self, settings: &PublicDns) -> Result<DnsName, UpdateError> {
        let Context { targets, root, .. } = self.context;
        if targets.has_ready_node && targets.ready.is_empty() {
            return Err(UpdateError::NoPublicAddress);
        }
        let zone = Zone::of(self.agent, settings, root, self.domain).await?;
        let mut existing = zone.read(self.domain).await?;
        // A long TTL must not keep a lost node in DNS.
        if self.record.is_changing
            && let Err(error) = zone.repair_ttl(self.domain, &existing).await
        {
            tracing::warn!("cannot set the TTL of {}: {error}", self.domain);
        }
        if existing == Existing::default() && self.record.owned.is_empty() {
            // A record of its own would take the name away from the server that a wildcard points to.
            existing = zone.read_wildcard_of(self.domain).await?;
            if !existing.is_foreign(targets) {
                existing = Existing::default();
            }
        }
        let change = Change::of(&self.record, existing, targets);
        if !change.is_empty() {
            // This also fails if another leader has changed the name meanwhile.
            self.save(change.started(&self.record, settings, now())).await?;
            tracing::debug!("DNS of {}: adding {:?}, removing {:?}", self.domain, change.add, change.remove);
            zone.apply(self.domain, &change).await?;
        } else if !change.remaining().is_empty() {
            zone.check_access(self.domain).await?;
        }
        Ok(change.finished(&self.record, settings, targets, now()))
    }

    /// A proxy outlives its agent, so an address counts only if nothing listens there.
    async fn observe(&self) -> DnsName {
        let Context { targets, http_port, .. } = self.context;
        // A resolver that is down does not end the problem.
        let known = || self.record.stale.keys().copied().collect();
        let addresses = lookup(self.domain.as_str()).await.unwrap_or_else(|_| known());
        let lost = targets.lost_for(&self.record);
        let mut silent = BTreeSet::new();
        for address in addresses.into_iter().filter(|address| lost.contains_key(address)) {
            let connection = tokio::time::timeout(CONNECT_MAX, TcpStream::connect((address, *http_port))).await;
            if !matches!(connection, Ok(Ok(_))) {
                silent.insert(address);
            }
        }
        dns::observed(&self.record, &silent, targets, now())
    }

    async fn save(&mut self, new: DnsName) -> Result<(), AgentError> {
        let old = Box::new(self.record.clone());
        submit(self.agent, Request::DnsName { domain: self.domain.clone(), old, new: Box::new(new.clone()) }).await?;
        self.record = new;
        Ok(())
    }
}
