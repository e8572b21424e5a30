//! An agent whose loop runs, and that serves no request yet.

use crate::access::Journal;
use crate::agent::Agent;

use crate::config::Settings;
use crate::doctor::{self, DoctorApi};
use crate::feature::Feature;
use crate::joining::DirectStore;
use crate::listeners::Listeners;
use crate::runtime::{RunningParts, Runtime};
use crate::service_manager::{self, State};
use crate::store_members::MemberSupervisor;
use crate::uplink::{relay_etcd, with_forwarding};
use crate::{backups, lookups, member_keys, peers, secrets, split_store, tidy, usage};
use axum::extract::State as Extracted;
use axum::http::{HeaderValue, Uri};
use axum::middleware::map_response_with_state;
use axum::response::Response;
use futures_util::FutureExt;
use regrow_api::access::Guard;
use regrow_api::mount::{Api, mount};
use std::sync::Arc;

/// The agent, its settings and its listeners, for the start of a feature.
pub struct Setup {
    /// The agent.
    pub agent: Agent,
    /// Its settings.
    pub settings: Settings,
    /// Its listeners. A feature takes those that it serves.
    pub listeners: Listeners,
    /// The access control for requests.
    pub guard: Guard,
    /// `None` on a worker.
    pub direct: Option<DirectStore>,
    pub(crate) joined: RunningParts,
}

impl Setup {
    /// The audit log.
    pub fn journal(&self) -> &Journal {
        &self.joined.journal
    }

    /// Lets workers connect to this control node.
    pub fn accept_workers(&self) -> Feature {
        crate::workers::start(&self.agent, &self.guard, self.listeners.urls.etcd.first().cloned())
    }

    /// Starts the tasks of the core and of the `features`, and serves their APIs.
    pub fn serve(mut self, mut features: Vec<Feature>) -> Runtime {
        let doctor = self.doctor(&mut features);
        let apis = self.apis_with(&mut features, doctor.clone());
        let _ = self.agent.feature_metrics.set(features.iter_mut().filter_map(|it| it.metrics.take()).collect());
        let _ = self.agent.spec_checks.set(features.iter_mut().filter_map(|it| it.spec_check.take()).collect());
        let (mut tasks, mut servers, mut drained, mut flush) = (self.core_tasks(), Vec::new(), Vec::new(), Vec::new());
        tasks.push(doctor::routine_task(doctor));
        for feature in features {
            tasks.extend(feature.tasks);
            servers.extend(feature.servers);
            drained.extend(feature.drained);
            flush.extend(feature.flush);
        }
        tasks.into_iter().for_each(|task| self.joined.tasks.start(task));
        let plain = apis.iter().filter(|api| api.is_plain_on_loopback()).map(Api::prefix).collect();
        let routes = match self.agent.records.uplink() {
            Some(uplink) => {
                servers
                    .extend(self.listeners.etcd.drain(..).map(|listener| relay_etcd(listener, uplink.clone()).boxed()));
                with_forwarding(apis, self.guard, self.agent.node.clone(), uplink.clone())
            }
            None => mount(apis, self.guard),
        };
        let routes = routes.layer(map_response_with_state(self.agent.clone(), mark_outage));
        self.listeners.serve(routes, plain, servers);
        service_manager::notify(State::Serving);
        let Setup { joined, settings, listeners, .. } = self;
        Runtime { joined, settings, listeners, drained, flush }
    }

    /// The HTTP APIs of the core, and those that it takes from the `features`.
    pub fn apis(&self, features: &mut [Feature]) -> Vec<Api> {
        let doctor = self.doctor(features);
        self.apis_with(features, doctor)
    }

    fn doctor(&self, features: &mut [Feature]) -> Arc<DoctorApi> {
        let findings = features.iter_mut().filter_map(|it| it.findings.take()).collect();
        Arc::new(DoctorApi::new(self.agent.clone(), &self.settings, findings))
    }

    fn apis_with(&self, features: &mut [Feature], doctor: Arc<DoctorApi>) -> Vec<Api> {
        let agent = &self.agent;
        let core = [
            crate::api::cluster::api(agent.clone()),
            crate::api::membership::http::api(agent.gossip.clone()),
            crate::api::secrets::api(Arc::new(secrets::SecretsApi(agent.clone())), agent.clone()),
            crate::api::data::api(agent.clone()),
            crate::api::pools::api(agent.clone()),
            crate::api::docker::http::api(Arc::new(agent.docker())),
            crate::api::doctor::api(doctor),
            crate::api::metrics::api(agent.clone()),
            crate::api::certificates::api(regrow_client::keys::Folder::of(&agent.data)),
        ];
        let mut apis =
            Vec::from_iter(features.iter_mut().flat_map(|feature| std::mem::take(&mut feature.apis)).chain(core));
        apis.push(regrow_api::mount::document_api(&apis));
        apis
    }

    fn core_tasks(&self) -> Vec<crate::Task> {
        let agent = &self.agent;
        let mut tasks = vec![tidy::task(agent), crate::condition::task(agent), lookups::task(agent)];
        tasks.extend(crate::address_monitor::task(agent, &self.settings));
        tasks.extend(crate::data_monitor::tasks(agent));
        tasks.extend((agent.gossip.is_some() || agent.is_worker()).then(|| doctor::clock_task(agent)));
        let Some(direct) = &self.direct else { return tasks };
        let members = MemberSupervisor {
            node: agent.node.clone(),
            agent: agent.clone(),
            switch: direct.switch.clone(),
            lease: self.joined.lease.clone(),
            access: self.settings.access.clone(),
            process: direct.member.clone(),
        };
        tasks.extend([backups::task(agent), usage::task(agent), secrets::keyring_task(agent, &direct.hosted)]);
        tasks.extend(members.tasks());
        tasks.push(crate::migration::task(agent));
        tasks.extend(agent.shares_keys.then(|| crate::issued::task(agent)));
        if let Some((gossip, folder)) = agent.gossip.as_ref().zip(self.settings.keys.as_ref()) {
            tasks.extend(crate::expulsion::tasks(agent, gossip, folder, &self.settings.access));
        }
        tasks.extend([crate::memory::task(agent), crate::failover::task(agent, &self.joined.lease)]);
        if let Some(gossip) = &agent.gossip {
            tasks.extend([peers::meet_task(gossip, agent), split_store::task(agent)]);
            tasks.extend(self.settings.member_prefix.clone().map(|prefix| member_keys::task(gossip, agent, prefix)));
        }
        tasks
    }
}

/// Tells the client of any request that this node is cut off from the store.
async fn mark_outage(Extracted(agent): Extracted<Agent>, uri: Uri, mut response: Response) -> Response {
    let is_of_gossip = ["/api/gossip", "/api/members", "/api/join"].iter().any(|path| uri.path().starts_with(path));
    if !is_of_gossip && agent.store_outage().is_some() {
        response.headers_mut().insert(regrow_client::connection::STORE_OUTAGE, HeaderValue::from_static("true"));
    }
    response
}
