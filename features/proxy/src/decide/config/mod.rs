//! HAProxy's configuration. Paths in it are relative to the proxy's folder.
//!
//! Users' text gets here only in the checked types of the model, or as the content of a file. Source: HAProxy 2.6, configuration manual.

/// Appends a formatted line.
macro_rules! put {
    ($out:expr, $($format:tt)*) => {{
        let line = format!($($format)*);
        $out.main.extend([line.as_str(), "\n"]);
    }};
}

mod admission;
mod backend;
mod buffering;
mod delivery;
mod frontend;
mod links;
mod maps;
mod page;
mod refusal;
mod responses;
mod sticky;
mod timing;

pub(crate) use links::Links;
pub(crate) use maps::Map;
pub(crate) use page::AgentListener;

use super::backend_id::BackendId;
use super::rotation::Servers;
use regrow_model::duration::Span;
use regrow_model::spec::{Buffering, Proxy, Route, RouteMatch};
use regrow_model::{Digest, Domain, Name};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::net::SocketAddr;

pub(crate) const ADMIN_SOCKET: &str = "run/admin";
pub(crate) const MASTER_SOCKET: &str = "run/master";
/// Has a line for each certificate, with its domain.
pub(crate) const CERTIFICATE_LIST: &str = "certificates.list";
/// Maps `thumbprint` to that of the ACME account.
pub(crate) const ACCOUNT_MAP: &str = "account.map";
/// The start of the names of the files that a configuration brings along.
pub(crate) const DATA_PREFIX: &str = "data-";
/// The backup server of each backend, which leads to the frontend in which requests wait.
pub(crate) const WAITING_ROOM: &str = "waiting";
/// The server of each backend for requests that must not be repeated, and can get an interim response.
pub(crate) const ONCE: &str = "once";
pub(crate) const ONCE_SOCKET: &str = "run/once";
/// The server of a backend that leads through the buffer to the frontend `once`.
pub(crate) const BUFFER: &str = "buffer";
pub(crate) const BUFFER_SOCKET: &str = "run/buffer";
/// Tells the buffer the route's `max_body`.
pub(crate) const BODY_MAX_HEADER: &str = "regrow-body-max";
/// Tells the buffer to send the head of a request some time before its body.
pub(crate) const HEAD_START_HEADER: &str = "regrow-head-start";
/// The server through which waiting requests leave an old worker.
pub(crate) const HANDOVER: &str = "handover";
/// The stick table with the times of responses.
pub(crate) const LATENCY_TABLE: &str = "latency";
pub(crate) const CHALLENGE_PATH: &str = "/.well-known/acme-challenge/";

const PEERS: &str = "workers";
/// A later part may call the functions of an earlier one.
const LUA: &str = concat!(
    include_str!("wait.lua"),
    include_str!("unanswered.lua"),
    include_str!("discard.lua"),
    include_str!("forward_auth.lua")
);

/// All headers of a message must fit into one buffer. Apps keep tokens of several KiB in cookies.
const MESSAGE_BYTES: usize = 31 << 10;
/// The part of each buffer for the headers that the proxy always adds.
const REWRITE_BYTES: usize = 1 << 10;
/// The same for those of `forward_auth`, which can have a token.
const COPIED_HEADER_BYTES: usize = 8 << 10;

/// HTTP/2's own default. A stream's buffers hold so much, so it never blocks the others of its connection.
const SMALL_WINDOW_BYTES: u32 = 65_535;
/// Allows uploads of 10 MB/s to a client 100 ms away.
const LARGE_WINDOW_BYTES: u32 = 1 << 20;

/// So many of the longest names fit into a line of the list of certificates.
const EXCEPTIONS_MAX: usize = 250;

/// The routes, listeners and links that HAProxy serves, without endpoints and certificates.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Config {
    pub(crate) settings: Proxy,
    pub(crate) http: Vec<SocketAddr>,
    pub(crate) https: Vec<SocketAddr>,
    pub(crate) routes: BTreeMap<Name, ServedRoute>,
    /// For a wildcard, the names below it that have a user's certificate. HAProxy would prefer the wildcard's ECDSA to their RSA.
    #[serde(default)]
    pub(crate) exceptions: BTreeMap<Domain, BTreeSet<Domain>>,
    #[serde(default)]
    pub(crate) links: Links,
    /// `health_path` responds with 503.
    #[serde(default)]
    pub(crate) is_drained: bool,
}

/// A route with what this node adds to it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct ServedRoute {
    pub(crate) spec: Route,
    /// The app that it belongs to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) app: Option<Name>,
    /// SHA-256 of the credentials that its password stands for, in hexadecimal.
    pub(crate) login: Option<String>,
    /// The listeners of a TCP route.
    pub(crate) listen: Vec<SocketAddr>,
    /// The server of the web page's route.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) agent: Option<AgentListener>,
}

/// A rendered configuration.
#[derive(Default)]
pub(crate) struct Files {
    pub(crate) main: String,
    /// Named after their contents, so that writing them changes nothing for an older configuration.
    pub(crate) data: BTreeMap<String, String>,
    pub(crate) maps: Vec<Map>,
}

impl Config {
    /// The files with the current servers. HAProxy reports [`Config::digest`] as its description.
    pub(crate) fn render(&self, servers: impl Fn(&BackendId, &Name) -> Servers) -> Files {
        Files { maps: self.maps(), ..self.render_as(&self.digest(), &servers) }
    }

    /// Differs exactly when a reload is needed, also after an upgrade of Regrow.
    pub(crate) fn digest(&self) -> String {
        Digest::of([self.render_as("", &|_, _| Servers::new()).main.as_bytes()]).to_string()
    }

    /// Whether it has the listeners that its domains need.
    pub(crate) fn has_all_listeners(&self) -> bool {
        let has_domains = self.routes.values().any(|route| route.spec.port.is_none());
        let lacks_http = has_domains && self.http.is_empty();
        let lacks_https = !self.secure_domains().is_empty() && self.https.is_empty();
        !self.routes.is_empty() && !lacks_http && !lacks_https
    }

    pub(crate) fn secure_domains(&self) -> BTreeSet<&Domain> {
        self.routes.values().flat_map(|route| route.spec.secure_domains()).collect()
    }

    pub(crate) fn needs_buffer(&self) -> bool {
        self.routes.values().any(|route| route.spec.buffering() != Buffering::Off)
    }

    /// Sets `exceptions`. Until a name has its certificate, the wildcard serves it.
    pub(crate) fn except_own_certificates(&mut self, is_present: impl Fn(&Domain) -> bool) {
        let (secure, mut exceptions) = (self.secure_domains(), BTreeMap::<_, BTreeSet<_>>::new());
        let own = self.routes.values().filter(|it| it.spec.certificate.is_some());
        for domain in own.flat_map(|it| it.spec.secure_domains()).filter(|it| !it.is_wildcard() && is_present(it)) {
            if let Some(wildcard) = domain.wildcard().filter(|wildcard| secure.contains(wildcard)) {
                exceptions.entry(wildcard).or_default().insert(domain.clone());
            }
        }
        self.exceptions = exceptions;
    }

    /// The names that a domain's certificate serves, as filters in the list of certificates.
    pub(crate) fn filters(&self, domain: &Domain) -> String {
        let exceptions = self.exceptions.get(domain).into_iter().flatten().take(EXCEPTIONS_MAX);
        exceptions.fold(domain.to_string(), |filters, name| filters + " !" + name.as_str())
    }

    pub(crate) fn ports(&self) -> BTreeSet<u16> {
        self.routes
            .values()
            .flat_map(|route| &route.listen)
            .chain(&self.http)
            .chain(&self.https)
            .map(SocketAddr::port)
            .collect()
    }

    /// Adds the last good form of a route that is refused, unless another route has its traffic now.
    ///
    /// Without one, a protected route answers 503: otherwise a shorter path would serve its requests to everybody.
    pub(crate) fn fall_back(&mut self, name: &Name, last_good: Option<&ServedRoute>, wanted: Option<&Route>) {
        let closed = wanted.filter(|it| it.port.is_none() && is_protected(it)).map(|it| {
            let (domain, path, maintenance) =
                (it.domain.clone(), it.path.clone(), Some(delivery::UNAVAILABLE.to_owned()));
            ServedRoute {
                spec: Route { domain, path, maintenance, https: it.https, ..Route::default() },
                ..Default::default()
            }
        });
        let taken: BTreeSet<RouteMatch> = self.routes.values().flat_map(|route| route.spec.claims()).collect();
        let free =
            last_good.into_iter().chain(&closed).find(|it| it.spec.claims().all(|claim| !taken.contains(&claim)));
        self.routes.extend(free.map(|route| (name.clone(), route.clone())));
    }

    fn render_as(&self, description: &str, servers: &dyn Fn(&BackendId, &Name) -> Servers) -> Files {
        let mut out = Files::default();
        let lua = out.file(LUA.to_owned());
        let longest = self.routes.values().map(|it| it.spec.timeout.0).fold(Route::default().timeout.0, Ord::max);
        put!(
            out,
            include_str!("head.cfg"),
            description = description,
            socket = ADMIN_SOCKET,
            lua = lua,
            buffer_bytes = MESSAGE_BYTES + self.rewrite_bytes(),
            rewrite_bytes = self.rewrite_bytes(),
            window_bytes = self.window_bytes(),
            keep_alive = self.keep_alive(),
            longest_ms = longest.as_millis()
        );
        if !self.exceptions.is_empty() {
            put!(out, "# Exceptions in {CERTIFICATE_LIST}: {}", Digest::of_json(&self.exceptions));
        }
        if self.routes.values().any(|route| route.spec.rate_limit.is_some()) {
            put!(out, "# At a reload, the old worker passes the counters of rate limits to the new one.");
            put!(out, "peers {PEERS}\n  bind unix@run/peers\n  server local\n");
        }
        frontend::http(&mut out, self);
        backend::unknown(&mut out);
        timing::table(&mut out);
        if self.routes.values().any(|route| route.agent.is_some()) {
            page::login_table(&mut out);
        }
        for (name, route) in &self.routes {
            let servers =
                route.spec.service.as_ref().map(|it| servers(&BackendId::Route(name.clone()), it)).unwrap_or_default();
            backend::of_route(&mut out, self, name, route, &servers);
        }
        self.links.render(&mut out, servers);
        out
    }

    /// The room in each buffer for added headers. A body may fill the rest before the rules run, and without room they fail.
    fn rewrite_bytes(&self) -> usize {
        let of_route = |route: &ServedRoute| {
            let copies_headers = route.spec.forward_auth.as_ref().is_some_and(|auth| !auth.copy_headers.is_empty());
            // HAProxy needs some more bytes for each header than the wire does.
            let own = route.spec.header_bytes() + 4 * route.spec.headers.len();
            own.max(if copies_headers { COPIED_HEADER_BYTES } else { 0 })
        };
        REWRITE_BYTES + self.routes.values().map(of_route).max().unwrap_or_default().next_multiple_of(REWRITE_BYTES)
    }

    /// One window applies to all of HAProxy's connections. With a large one, a stream that flows both ways can deadlock.
    fn window_bytes(&self) -> u32 {
        let has_streams = self.routes.values().any(|route| route.spec.protocol.is_http2());
        if has_streams { SMALL_WINDOW_BYTES } else { LARGE_WINDOW_BYTES }
    }

    /// A CDN or load balancer must close an idle connection first, or it loses a request to our close. Cloudflare waits 15 minutes.
    fn keep_alive(&self) -> &'static str {
        if self.settings.trusted.is_empty() { "2m" } else { "16m" }
    }

    /// The expression for the address of a request's client.
    fn client(&self) -> &'static str {
        if self.trusts_headers() { "var(txn.client)" } else { "src" }
    }

    fn trusts_headers(&self) -> bool {
        !self.settings.trusted.is_empty() && !self.settings.proxy_protocol
    }
}

impl Files {
    /// A configuration that does nothing but load one certificate.
    pub(crate) fn with_certificate(file: &str) -> Files {
        let main = format!("frontend check\n  timeout client 1s\n  bind unix@run/check ssl crt {file}\n");
        Files { main, ..Files::default() }
    }

    /// Adds a file, and returns its name.
    fn file(&mut self, content: String) -> String {
        let name = format!("{DATA_PREFIX}{}", Digest::of([content.as_bytes()]));
        self.data.insert(name.clone(), content);
        name
    }

    /// The same with one item a line. HAProxy refuses to read one file as two kinds of list, so `purpose` tells them apart.
    fn list(&mut self, purpose: &str, items: impl IntoIterator<Item = impl Display>) -> String {
        self.file(items.into_iter().fold(format!("# {purpose}\n"), |text, item| text + &item.to_string() + "\n"))
    }
}

fn is_protected(route: &Route) -> bool {
    route.allow.is_some() || route.password.is_some() || route.forward_auth.is_some()
}

fn wait_ms(route: &Route) -> u128 {
    milliseconds(route.wait).min(milliseconds(route.timeout))
}

/// At least 1, because 0 means no limit to HAProxy.
fn milliseconds(span: Span) -> u128 {
    span.0.as_millis().max(1)
}
