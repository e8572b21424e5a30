//! The HTTP APIs of an agent.

use crate::access::tokens::{self, Registry};
use crate::agent::{self, Agent};
use crate::cache;
use crate::chat::{self, ChatInbox};
use crate::consul::{self, Consul, ConsulBackend};
use crate::deploy::{self, Deploys};
use crate::docker::{self, Docker};
use crate::doctor::{self, Doctor};
use crate::jobs::{self, Jobs};
use crate::login::{self, LimitedLogins, Logins};
use crate::logs::{self, Logs};
use crate::membership::{self, Membership};
use crate::metrics::{self, Metrics};
use crate::mount::Api;
use crate::notify::{self, Notifications};
use crate::page::{self, Dashboard, Pages};
use crate::pools;
use crate::registry::{self, ServiceRegistry};
use crate::scripts::{self, Scripts};
use crate::secrets::{self, Secrets};
use std::sync::Arc;

/// What the APIs work with.
pub struct Backends {
    /// The agent.
    pub agent: Arc<dyn Agent>,
    /// Its membership; `None`: gossip is off.
    pub membership: Option<Arc<dyn Membership>>,
    /// The tokens and the audit log.
    pub registry: Arc<dyn Registry>,
    /// The jobs and their runs.
    pub jobs: Arc<dyn Jobs>,
    /// The deploys from git.
    pub deploys: Arc<dyn Deploys>,
    /// The Docker of each node.
    pub docker: Arc<dyn Docker>,
    /// The results of builds.
    pub cache: regrow_cache::Cache,
    /// The checks of `regrow doctor`.
    pub doctor: Arc<dyn Doctor>,
    /// What the web page shows.
    pub dashboard: Arc<dyn Dashboard>,
    /// Company accounts and sessions.
    pub logins: Arc<dyn Logins>,
    /// The archives of logs, and their targets.
    pub logs: Arc<dyn Logs>,
    /// The scripts below `/cgi-bin`.
    pub scripts: Arc<dyn Scripts>,
    /// The notification targets.
    pub notifications: Arc<dyn Notifications>,
    /// Commands from chat.
    pub chat: Arc<dyn ChatInbox>,
    /// The secrets and their keys.
    pub secrets: Arc<dyn Secrets>,
    /// The service registry.
    pub services: Arc<dyn ServiceRegistry>,
    /// What Consul's API needs beside the others.
    pub consul: ConsulBackend,
    /// What monitoring reads.
    pub metrics: Arc<dyn Metrics>,
}

/// All HTTP APIs, for [`crate::mount::mount`].
pub fn apis(backends: Backends) -> Vec<Api> {
    let Backends {
        agent,
        membership,
        registry,
        jobs,
        deploys,
        docker,
        cache,
        doctor,
        dashboard,
        logins,
        logs,
        scripts,
        notifications,
        chat,
        secrets,
        services,
        consul,
        metrics,
    } = backends;
    let logins = LimitedLogins::new(logins);
    let [first_page, other_pages] = page::apis(Pages {
        dashboard,
        agent: agent.clone(),
        jobs: jobs.clone(),
        scripts: scripts.clone(),
        logins: logins.clone(),
        logs: logs.clone(),
        streams: Default::default(),
    });
    let deploys = deploy::http::Backend { deploys, agent: agent.clone() };
    vec![
        first_page,
        other_pages,
        login::http::api(logins),
        logs::api(logs),
        scripts::api(scripts),
        notify::api(notifications),
        chat::api(chat),
        secrets::api(secrets, agent.clone()),
        consul::api(Consul::new(consul, services.clone(), agent.clone(), membership.clone(), metrics.clone())),
        registry::http::api(services),
        pools::api(agent.clone()),
        agent::http::api(agent.clone()),
        membership::http::api(membership),
        tokens::api(registry, agent.clone()),
        jobs::http::api(jobs.clone()),
        jobs::webhooks::api(jobs.clone()),
        jobs::ansible::api(jobs, agent),
        deploy::http::api(deploys.clone()),
        deploy::webhook::api(deploys),
        docker::http::api(docker),
        cache::api(cache),
        doctor::api(doctor),
        metrics::api(metrics),
    ]
}
