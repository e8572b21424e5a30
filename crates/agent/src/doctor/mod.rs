//! `regrow doctor` in the agent: gathers facts, and lets [`regrow_control::doctor`] judge them.
//!
//! Each node checks itself and the way to its peers; together their reports cover both directions. A node whose agent
//! cannot be asked is checked from outside. Nothing here waits for the store.

mod host;
mod names;
mod prober;
mod routine;
mod skew;

pub(super) use routine::task as routine_task;
pub(super) use skew::task as clock_task;

use super::Agent;
use super::docker::DockerApi;
use super::other_agents::{self, refused};
use crate::api::docker::Addressee;
use crate::config::Settings;
use crate::feature::Source;
use futures_util::future::join_all;
use names::Names;
use prober::Prober;
use regrow_api::AgentError;

use regrow_control::doctor::clock::{self, Offset};
use regrow_control::doctor::peers::{self, Peer};
use regrow_control::doctor::{Finding, Severity, docker, links, node};
use regrow_encryption::MasterKeySource;
use regrow_model::Name;
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_node::clock::now;
use std::path::PathBuf;
use std::time::Duration;
use tokio::time::timeout;

/// Time limit for Docker, the slowest of a node's checks.
const DOCKER_TIMEOUT: Duration = Duration::from_secs(20);
/// Time limit for the findings of another agent.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(25);

/// Answers requests for the findings of any node.
pub(crate) struct DoctorApi {
    agent: Agent,
    node: Name,
    data: PathBuf,
    /// On a worker, where it would have the master key.
    needless_key: Option<PathBuf>,
    names: Names,
    features: Vec<Source<Vec<Finding>>>,
    prober: Prober,
    docker: DockerApi,
}

impl DoctorApi {
    pub(super) fn new(agent: Agent, settings: &Settings, features: Vec<Source<Vec<Finding>>>) -> DoctorApi {
        DoctorApi {
            node: settings.node.clone(),
            data: settings.data.clone(),
            needless_key: match &settings.master_key {
                MasterKeySource::File(path) if agent.is_worker() => Some(path.clone()),
                _ => None,
            },
            features,
            names: Names::of(settings),
            prober: Prober { agent: agent.clone(), gossip: agent.gossip.clone() },
            docker: agent.docker(),
            agent,
        }
    }

    async fn check_here(&self, at: Addressee) -> Result<Vec<Finding>, AgentError> {
        let all = self.prober.peers().await?;
        let features = join_all(self.features.iter().map(|findings| findings()));
        let (machine, features, docker) = tokio::join!(self.check_machine(&all), features, self.check_docker(at));
        let reported = self.agent.report(|it| node::reported(&it.view, &it.node, it.leads, now())).await?;
        Ok([machine?, reported, features.concat(), docker?].concat())
    }

    /// The checks whose problems no other part of the agent reports. `all`: the peers to probe.
    async fn check_machine(&self, all: &[Peer]) -> Result<Vec<Finding>, AgentError> {
        let sample = peers::sample(all, self.node.as_str());
        let (links, ahead_ms, names, host) = tokio::join!(
            join_all(sample.iter().map(|peer| self.prober.link(peer))),
            self.prober.clocks(&sample),
            self.names.check(&sample),
            host::check(&self.data),
        );
        let mut findings = links::judge(self.node.as_str(), &links);
        findings.extend(peers::coverage(sample.len(), all.len()));
        findings.extend(names);
        findings.extend((!all.is_empty()).then(|| clock::skew(Offset::median(&ahead_ms))));
        findings.extend(host);
        findings.extend(self.needless_key.iter().filter(|path| path.exists()).map(|path| {
            Finding::problem("this worker has a master key, which opens all secrets").with_fix(format!(
                "delete {}; if it was a control node, erase the machine and add it again",
                path.display()
            ))
        }));
        findings.extend(self.agent.report(|it| node::judge(&it.view, &it.node)).await?);
        findings.extend(self.check_tasks());
        Ok(findings)
    }

    fn check_tasks(&self) -> Vec<Finding> {
        let mut findings = self.agent.tasks.findings(now());
        let count = findings.len();
        findings.retain(|finding| finding.severity != Severity::Ok);
        if findings.is_empty() {
            findings.push(Finding::ok(format!("{count} background tasks work; --tasks shows their last runs")));
        }
        findings
    }

    async fn check_docker(&self, at: Addressee) -> Result<Vec<Finding>, AgentError> {
        if let Ok(findings) = timeout(DOCKER_TIMEOUT, self.docker.findings(at)).await {
            return findings;
        }
        let text = format!("Docker did not answer within {} s", DOCKER_TIMEOUT.as_secs());
        let facts = Err(WorldError { kind: WorldErrorKind::Unavailable, text });
        self.agent.inspect(|it| docker(it.view(), it.node(), facts)).await
    }

    async fn forward(&self, node: Name, what: &str) -> Result<Vec<Finding>, AgentError> {
        let path = format!("/api/doctor/nodes/{node}/{what}?forwarded=true");
        let url = self.agent.inspect(move |it| other_agents::url(it.view(), &node)).await?;
        let url = url.map_err(AgentError::Unavailable)?;
        let client = self.docker.others.client(&url)?;
        let slow = |_| AgentError::Unavailable(format!("the agent at {url} did not answer in time"));
        timeout(FORWARD_TIMEOUT, client.get(&path)).await.map_err(slow)?.map_err(refused)
    }

    /// The ports and the clock of a node, as this node sees them.
    async fn check_from_outside(&self, node: &Name) -> Result<Vec<Finding>, AgentError> {
        let all = self.prober.peers().await?;
        let Some(peer) = all.iter().find(|peer| peer.name == node.as_str()) else { return Ok(Vec::new()) };
        let mut others = peers::sample(&all, self.node.as_str());
        others.retain(|other| other.name != peer.name);
        let offset = async { Offset::of_peer(self.prober.clock(peer).await?, &self.prober.clocks(&others).await) };
        let (link, offset) = tokio::join!(self.prober.link(peer), offset);
        let mut findings = links::faults(self.node.as_str(), &link);
        findings.extend(offset.is_some().then(|| clock::skew(offset)));
        Ok(findings)
    }
}

impl DoctorApi {
    /// A finding for each background task of a node.
    pub(crate) async fn tasks(&self, at: Addressee) -> Result<Vec<Finding>, AgentError> {
        if !at.forwarded && at.node != self.node {
            return self.forward(at.node, "tasks").await;
        }
        other_agents::check_addressee(Some(&at.node), &self.node)?;
        Ok(self.agent.tasks.findings(now()))
    }

    /// The findings about a node and its links. If its agent cannot be reached, this node checks it from outside.
    ///
    /// Errors: `NotFound` or `Refused`, its agent is older than this API.
    pub(crate) async fn findings(&self, at: Addressee) -> Result<Vec<Finding>, AgentError> {
        if at.forwarded || at.node == self.node {
            other_agents::check_addressee(Some(&at.node), &self.node)?;
            return self.check_here(at).await;
        }
        match self.forward(at.node.clone(), "findings").await {
            Err(AgentError::Unavailable(why)) => {
                let fix = format!("on {0}: regrow doctor --node {0}", at.node);
                let mut findings = vec![Finding::problem(format!("cannot check it: {why}")).with_fix(fix)];
                findings.extend(self.check_from_outside(&at.node).await?);
                Ok(findings)
            }
            answer => answer,
        }
    }
}
