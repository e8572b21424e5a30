//! Requests the first page of an app's sites, before and after a release.

use crate::wire::{BAD_REQUEST_ADVICE, SiteResponse};
use futures_util::future::join_all;
use regrow_agent::Agent;
use regrow_api::AgentError;
use regrow_app_planner::sites::{self, SiteResult};
use regrow_app_planner::{Deploy, Request};
use regrow_control::reconcile::Command;
use regrow_http::authority;
use regrow_model::app::{App, Release, SiteRequest};
use regrow_model::spec::CheckKind;
use regrow_model::{Name, View};
use regrow_node::{SiteError, visit_site};
use regrow_scheduler::proxies;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(8);
const BAD_REQUEST: u16 = 400;

/// The sites of an app that get a request.
pub(crate) enum Sites {
    All,
    /// Those of these routes.
    Of(BTreeSet<Name>),
}

/// A request through a proxy.
struct Visit {
    route: Name,
    request: SiteRequest,
    proxy: String,
    is_only_evidence: bool,
    /// The path of its service's HTTP check.
    check_path: Option<String>,
}

/// The requests that the new instances of each service must respond to without an error.
pub(crate) async fn working_requests(agent: &Agent, app: &Name, next: &Release) -> BTreeMap<Name, SiteRequest> {
    let name = app.clone();
    let next = next.clone();
    let baselines =
        agent.report(move |snapshot| Deploy::of(&snapshot.view, &name).map(|deploy| deploy.baselines(&next)));
    let Ok(Ok(baselines)) = baselines.await else { return BTreeMap::new() };
    let tried = baselines.into_iter().map(|baseline| async move {
        let Some((address, port)) = &baseline.running else { return Some((baseline.service, baseline.request)) };
        let origin = format!("http://{}", authority(address, *port));
        let status = visit_site(&baseline.request, &origin, TIMEOUT).await;
        tracing::debug!("deploy/{app}: the running release at {origin} responds with {status:?}");
        status.is_ok_and(|status| !SiteRequest::is_error(status)).then_some((baseline.service, baseline.request))
    });
    join_all(tried).await.into_iter().flatten().collect()
}

/// Requests sites from one of the cluster's proxies, because DNS may not point there yet. Records which of them fail.
pub(crate) async fn visit(agent: &Agent, app: Name, sites: Sites) -> Result<Vec<SiteResponse>, AgentError> {
    let node = agent.node.clone();
    let name = app.clone();
    let visits = agent.report(move |snapshot| visits(&snapshot.view, &name, &node, sites)).await?;
    let Some(visits) = visits else { return Ok(Vec::new()) };
    let (responses, results): (Vec<_>, Vec<_>) =
        join_all(visits.into_iter().map(Visit::make)).await.into_iter().unzip();
    let results = responses.iter().map(|response| response.route.clone()).zip(results).collect();
    // The caller needs the responses also without the store.
    if let Err(error) = agent.command(Command::Deploy(app.clone(), Box::new(Request::Visited(results)))).await {
        tracing::warn!("cannot record whether the sites of {app} work: {error}");
    }
    Ok(responses)
}

impl Visit {
    async fn make(self) -> (SiteResponse, SiteResult) {
        let Visit { route, request, proxy, mut is_only_evidence, check_path } = self;
        let response = visit_site(&request, &proxy, TIMEOUT).await;
        tracing::debug!("route/{route} at {proxy} responds with {response:?}");
        // A check that passes only without the domain says nothing about visitors.
        if let (Ok(BAD_REQUEST), Some(path)) = (&response, check_path) {
            is_only_evidence = visit_site(&SiteRequest { path, ..request }, &proxy, TIMEOUT).await == Ok(BAD_REQUEST);
        }
        let result = match &response {
            // An API with a check of its own may refuse a request without parameters.
            Ok(BAD_REQUEST) if !is_only_evidence => SiteResult::Works,
            Ok(BAD_REQUEST) => {
                SiteResult::Fails(format!("its first page responds with status 400; {BAD_REQUEST_ADVICE}"))
            }
            Ok(status) if SiteRequest::is_error(*status) => {
                SiteResult::Fails(format!("its first page responds with status {status}; see `regrow logs`"))
            }
            Ok(_) => SiteResult::Works,
            Err(error @ SiteError::EndlessRedirect) => SiteResult::Fails(error.to_string()),
            Err(SiteError::NoResponse(_)) => SiteResult::Unknown,
        };
        let error = response.as_ref().err().map(ToString::to_string);
        (SiteResponse { route, status: response.ok(), error, is_only_evidence }, result)
    }
}

/// `None`: the app is gone, or no node runs a proxy.
fn visits(view: &View, app: &Name, this_node: &Name, sites: Sites) -> Option<Vec<Visit>> {
    let release = App::of(view, app)?.current();
    let settings = view.cluster.as_ref().map(|cluster| cluster.proxy.clone()).unwrap_or_default();
    let mut nodes = [this_node].into_iter().chain(view.nodes.keys());
    let node = view.nodes.get(nodes.find(|node| proxies::runs_proxy(view, node) && !view.is_unreachable(node))?)?;
    let fixed = settings.address.filter(|address| !address.is_unspecified());
    let address = fixed.map_or_else(|| node.address.clone(), |address| address.to_string());
    let is_wanted = |name: &Name| match &sites {
        Sites::All => true,
        Sites::Of(routes) => routes.contains(name),
    };
    let routes = release.routes().filter(|(name, route)| is_wanted(name) && route.maintenance.is_none());
    let visits = routes.filter_map(|(name, route)| {
        let service =
            route.service.as_ref().filter(|service| view.endpoints.get(*service).is_some_and(|all| !all.is_empty()))?;
        let request = sites::first_page(route)?;
        let proxy = if request.is_secure {
            format!("https://{}", authority(&address, settings.https))
        } else {
            format!("http://{}", authority(&address, settings.http))
        };
        let is_only_evidence = sites::checks_only_port(release, service);
        let mut checks = view.services.get(service).into_iter().flat_map(|service| &service.spec.checks);
        let check_path = checks.find_map(|check| match check.kind() {
            CheckKind::Http(path) if path.starts_with('/') => Some(path.to_owned()),
            _ => None,
        });
        Some(Visit { route: name.clone(), request, proxy, is_only_evidence, check_path })
    });
    Some(visits.collect())
}
