//! The leader obtains and renews the certificates. Each step is in the store before the next, so another leader can continue.

mod attempt;
mod keys;

use crate::decide::renewal::{self, Job};
use attempt::Attempt;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use keys::Keys;
use regrow_agent::{Agent, Ticker};
use regrow_api::AgentError;
use regrow_model::desired::Cluster;
use regrow_model::spec::Spec;
use regrow_model::{CauseId, Domain, Key, Name, Time, View};
use regrow_node::clock::now;
use regrow_proxy_planner as route;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Jobs at a time: so many that need an authority, and so many that do not.
const RUNNING_MAX: usize = 8;
/// The pause of a job whose result the store did not take.
const UNSAVED_PAUSE: Duration = Duration::from_secs(5);
const WAIT_MAX: Duration = Duration::from_secs(10);

/// Why a job has left no result in the store. It is tried again.
#[derive(Debug, thiserror::Error)]
enum JobError {
    #[error("the cluster's settings cannot be read")]
    NoSettings,
    #[error(transparent)]
    Store(AgentError),
}

pub(crate) async fn run(agent: Agent, mut ticker: Ticker) {
    let (keys, reporter) = (Keys::new(agent.clone()), ticker.clone());
    let (mut running, mut busy) = (FuturesUnordered::new(), BTreeMap::<Domain, bool>::new());
    let (mut planned, mut recheck) = (None, Time(0));
    ticker.ignore_instances(true);
    loop {
        let is_due = now() >= recheck;
        let news = agent.inspect(move |it| {
            let view = it.view();
            let inputs = (route::inputs(view), view.versions.dns_names, view.unknown.len());
            (is_due || planned != Some(inputs)).then(|| (inputs, view.clone()))
        });
        let Ok(news) = news.await else { return };
        if let Some((inputs, view)) = news {
            let plan = renewal::plan(&view, now());
            (planned, recheck) = (Some(inputs), plan.recheck);
            for job in plan.jobs {
                let is_slow = job.step.needs_authority();
                if !busy.contains_key(&job.domain) && busy.values().filter(|it| **it == is_slow).count() < RUNNING_MAX {
                    busy.insert(job.domain.clone(), is_slow);
                    running.push(work(&agent, &keys, job, &reporter));
                }
            }
        }
        tokio::select! {
            () = ticker.tick_within(recheck.since(now()).min(WAIT_MAX)) => {}
            Some(domain) = running.next() => {
                busy.remove(&domain);
                planned = None;
            }
        }
    }
}

async fn work(agent: &Agent, keys: &Keys, Job { domain, record, step }: Job, ticker: &Ticker) -> Domain {
    let result = match agent.inspect(|it| settings(it.view())).await.ok().flatten() {
        Some(cluster) => {
            let attempt = Attempt { agent, keys, cluster: &cluster, domain: &domain, record };
            attempt.run(step).await.map_err(JobError::Store)
        }
        None => Err(JobError::NoSettings),
    };
    if let Some(why) = ticker.report(&result) {
        tracing::warn!("cannot save the certificate of {domain}: {why}");
    }
    if result.is_err() {
        tokio::time::sleep(UNSAVED_PAUSE).await;
    }
    domain
}

/// A cluster that has only apps has no spec of its own, and gets the defaults.
fn settings(view: &View) -> Option<Arc<Cluster>> {
    match &view.cluster {
        Some(cluster) => Some(cluster.value.clone()),
        None if view.unknown.contains_key(&Key::Cluster) => None,
        None => {
            let spec = Spec::empty(&Name::new("cluster").expect("a name"));
            Some(Cluster::of(&spec, "/", CauseId::new(Time(0), 0), Time(0)).into())
        }
    }
}
