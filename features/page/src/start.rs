//! The part of this feature that runs in an agent.

use crate::dashboard::DashboardApi;
use crate::{api, scripts};
use regrow_access::api::login::LimitedLogins;
use regrow_agent::{Agent, Feature};
use regrow_jobs::JobsApi;
use regrow_logs::tasks::LogArchive;
use regrow_proxy::Proxy;
use std::sync::Arc;

/// Starts the web page, and the scripts that answer as pages.
pub fn start(agent: &Agent, logins: Arc<LimitedLogins>, logs: LogArchive, proxy: Arc<Proxy>) -> Feature {
    let jobs = Arc::new(JobsApi::new(agent.clone()));
    let scripts = Arc::new(scripts::runner::ScriptRunner(agent.clone()));
    let pages = api::Pages {
        dashboard: Arc::new(DashboardApi::new(agent.clone(), jobs.clone(), proxy.clone())),
        agent: agent.clone(),
        jobs,
        scripts: scripts.clone(),
        logins,
        logs,
        proxy,
        streams: Default::default(),
        terminals: Default::default(),
    };
    let apis = api::apis(pages).into_iter().chain([scripts::api(scripts)]).collect();
    Feature { apis, ..Feature::default() }
}
