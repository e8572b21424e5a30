//! Routes, certificates and proxies as `status`, `explain` and the page show them.

use super::certificate::{Issuers, covering_wildcard, issuers, served_certificate};
use super::version;
use regrow_model::app::owner;
use regrow_model::proxy::Issuer;
use regrow_model::spec::{Proxy, Route};
use regrow_model::{Domain, Kind, Name, Ref, Time, View};
use regrow_scheduler::proxies::{has_links, proxy_nodes, runs_proxy, settings};
use regrow_scheduler::registry::in_rotation;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub(crate) const NO_PROXY: &str = "no running node matches `proxy.nodes`";

/// A route.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RouteStatus {
    /// Its name.
    pub name: Name,
    /// Whether it serves.
    pub state: RouteState,
    /// Where clients reach it: one for each domain, or `tcp://*:PORT`.
    pub urls: Vec<String>,
    /// The service that answers.
    pub service: Option<Name>,
    /// Where it redirects to.
    pub redirect: Option<String>,
    /// It serves the web page.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub page: bool,
    /// The service's endpoints in rotation.
    pub endpoints: usize,
    /// Of its domains with HTTPS.
    pub certificates: Vec<CertificateStatus>,
    /// Each says what is wrong, and what to do.
    pub problems: Vec<String>,
}

/// Whether a route serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum RouteState {
    /// As the spec says.
    Serving,
    /// It waits for a certificate, or for the first proxy.
    Starting,
    /// Its service has no endpoint.
    Empty,
    /// It shows its maintenance page.
    Maintenance,
    /// It has problems.
    Failing,
    /// It has healthy instances, but their first page is an error.
    Broken,
}

/// The certificate of a domain.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CertificateStatus {
    /// The domain.
    pub domain: Domain,
    /// The wildcard whose certificate serves the domain. The fields below are about that certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wildcard: Option<Domain>,
    /// The authority's host name, `cluster`, or `secret/NAME`.
    pub issuer: String,
    /// When it ends; `None`: there is none yet.
    pub not_after: Option<Time>,
    /// When Regrow next tries to get one.
    pub renew_at: Option<Time>,
}

/// The proxy on a node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ProxyStatus {
    /// The node.
    pub node: Name,
    /// Whether it has loaded the newest routes and certificates.
    pub is_current: bool,
    /// Why it does not run, or not as the spec says.
    pub problem: Option<String>,
}

impl RouteState {
    /// The word for people.
    pub fn as_str(self) -> &'static str {
        match self {
            RouteState::Serving => "serving",
            RouteState::Starting => "starting",
            RouteState::Empty => "empty",
            RouteState::Maintenance => "maintenance",
            RouteState::Failing => "failing",
            RouteState::Broken => "broken",
        }
    }
}

impl RouteStatus {
    /// Where it leads, for people.
    pub fn destination(&self) -> String {
        match (&self.service, &self.redirect) {
            (Some(service), _) => format!("{service} ({} healthy)", self.endpoints),
            (None, Some(url)) => url.clone(),
            (None, None) if self.page => "the web page".to_owned(),
            (None, None) => "-".to_owned(),
        }
    }

    /// The certificate for one of its `urls`.
    pub fn certificate_of(&self, url: &str) -> Option<&CertificateStatus> {
        let domain = url.strip_prefix("https://")?.split([':', '/']).next()?;
        self.certificates.iter().find(|it| it.domain.as_str() == domain)
    }
}

impl CertificateStatus {
    /// Its issuer and its end, for people.
    pub fn summary(&self) -> String {
        let source = match &self.wildcard {
            Some(wildcard) => format!("{} for {wildcard}", self.issuer),
            None => self.issuer.clone(),
        };
        match self.not_after {
            Some(end) => format!("{source}, until {}", end.utc()),
            None => format!("none yet from {source}"),
        }
    }
}

impl ProxyStatus {
    /// The word for people.
    pub fn state(&self) -> &'static str {
        match (&self.problem, self.is_current) {
            (Some(_), _) => "failing",
            (None, true) => "serving",
            (None, false) => "loading",
        }
    }
}

/// The nodes that should run the proxy.
pub fn proxies(view: &View) -> Vec<ProxyStatus> {
    let version = Some(version(view));
    let status = |node: &Name| {
        let state = view.proxies.get(node);
        let problem = state.and_then(|it| it.problem.clone());
        ProxyStatus { node: node.clone(), is_current: state.is_some_and(|it| it.version == version), problem }
    };
    // One without routes has nothing to load, and is listed only with a problem.
    let others = view.nodes.keys().filter(|node| has_links(view, node) && !runs_proxy(view, node)).map(status);
    proxy_nodes(view).map(status).chain(others.filter(|it| it.problem.is_some())).collect()
}

/// All routes, by name.
pub fn statuses(view: &View) -> Vec<RouteStatus> {
    let (proxy, issuers, proxies) = (settings(view), issuers(view), proxies(view));
    let outage = match proxies.first() {
        None => Some(NO_PROXY.to_owned()),
        Some(first) if proxies.iter().all(|it| it.problem.is_some()) => {
            Some(format!("every proxy has a problem: see `regrow explain node/{}`", first.node))
        }
        Some(_) => None,
    };
    let is_issued =
        |domain| served_certificate(view, domain).is_some_and(|(_, certificate)| certificate.issuer == issuers[domain]);
    let all = view.routes.iter().map(|(name, route)| {
        let route = &route.spec;
        let endpoints = route.service.as_ref().map_or(0, |service| in_rotation(view, service));
        let problems: Vec<String> = failures(view, name).into_iter().chain(outage.clone()).collect();
        let state = if !problems.is_empty() {
            RouteState::Failing
        } else if view.proxies.is_empty() || !route.secure_domains().all(is_issued) {
            RouteState::Starting
        } else if route.maintenance.is_some() {
            RouteState::Maintenance
        } else if route.service.is_some() && endpoints == 0 {
            RouteState::Empty
        } else if has_failing_site(view, name) {
            RouteState::Broken
        } else {
            RouteState::Serving
        };
        RouteStatus {
            name: name.clone(),
            state,
            urls: urls(&proxy, route),
            service: route.service.clone(),
            redirect: route.redirect.as_ref().map(ToString::to_string),
            page: route.page,
            endpoints,
            certificates: route.secure_domains().map(|domain| certificate(view, &issuers, domain)).collect(),
            problems,
        }
    });
    all.collect()
}

/// The failures of a route's certificates, and a node's refusal of it.
pub fn failures(view: &View, name: &Name) -> Vec<String> {
    let Some(route) = view.routes.get(name) else { return Vec::new() };
    let certificates = route.spec.secure_domains().filter_map(|domain| {
        let reason = &view.certificates.get(domain)?.failure.as_ref()?.reason;
        Some(match served_certificate(view, domain) {
            Some((_, issued)) => {
                format!("{domain} keeps its certificate, which ends {}: {reason}", issued.not_after.utc())
            }
            None => format!("{domain} has no certificate: {reason}"),
        })
    });
    let mut proxies = view.proxies.iter().filter(|(node, _)| view.nodes.contains_key(*node));
    certificates
        .chain(proxies.find_map(|(node, proxy)| Some(format!("on {node}: {}", proxy.refused.get(name)?))))
        .collect()
}

/// Whether a route fails only because new domains do not point to the cluster yet, while other domains are served.
pub(crate) fn only_awaits_dns(view: &View, name: &Name) -> bool {
    let Some(route) = view.routes.get(name) else { return false };
    let awaits_dns = |domain: &&Domain| {
        let record = view.certificates.get(*domain).filter(|record| record.issued.is_none());
        // No attempt has reached the authority, because the check before it has failed.
        let is_unready = record.and_then(|record| record.failure.as_ref()).is_some_and(|it| it.count == it.unready);
        is_unready && route.spec.certificate.is_none() && !domain.is_private() && !domain.is_wildcard()
    };
    let awaited = route.spec.secure_domains().filter(awaits_dns).count();
    let mut all_domains = view.routes.values().flat_map(|route| route.spec.secure_domains());
    awaited > 0
        && awaited == failures(view, name).len()
        && all_domains.any(|domain| served_certificate(view, domain).is_some())
}

fn has_failing_site(view: &View, route: &Name) -> bool {
    let app = owner(view, &Ref::new(Kind::Route, route));
    app.and_then(|app| view.app_states.get(app)).is_some_and(|state| state.failing_sites.contains_key(route))
}

fn urls(proxy: &Proxy, route: &Route) -> Vec<String> {
    let any = proxy.address.filter(|it| it.is_ipv4()).map_or("*".to_owned(), |address| address.to_string());
    let url = |domain: &Domain| {
        let is_secure = route.secure_domains().any(|it| it == domain);
        let (scheme, port, usual) = if is_secure { ("https", proxy.https, 443) } else { ("http", proxy.http, 80) };
        let port = if port == usual { String::new() } else { format!(":{port}") };
        let host = if domain.as_str() == "*" { &any } else { domain.as_str() };
        format!("{scheme}://{host}{port}{}", route.prefix())
    };
    route.domain.iter().map(url).chain(route.port.map(|port| format!("tcp://{any}:{port}"))).collect()
}

fn certificate(view: &View, issuers: &Issuers, domain: &Domain) -> CertificateStatus {
    let wanted = &issuers[domain];
    let wildcard = covering_wildcard(view, issuers, domain);
    let record = view.certificates.get(wildcard.unwrap_or(domain));
    let (issued, failure) = (record.and_then(|it| it.issued.as_ref()), record.and_then(|it| it.failure.as_ref()));
    let issuer = match issued.map_or(wanted, |it| &it.issuer) {
        Issuer::Acme(url) => url.split('/').nth(2).unwrap_or(url).to_owned(),
        Issuer::Cluster => "cluster".to_owned(),
        Issuer::Secrets([(chain, _), _]) => format!("secret/{chain}"),
    };
    let renew_at = failure.map(|it| it.retry_at).or(issued.map(|it| it.renew_at));
    let renew_at = renew_at.filter(|_| !matches!(wanted, Issuer::Secrets(_)));
    let not_after = issued.map(|issued| issued.not_after);
    CertificateStatus { domain: domain.clone(), wildcard: wildcard.cloned(), issuer, not_after, renew_at }
}
