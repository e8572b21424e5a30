//! `routes:` — from a domain and path, or from a TCP port, to a service.

use super::{ByteSize, HeaderName, HeaderValue, Network, PathPrefix, RawLine, RedirectUrl, RequestTarget};
use crate::duration::Span;
use crate::{Domain, Name};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// Leads from a domain and path, or from a TCP port, to a service.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Route {
    /// One domain or a list. `*.example.com` stands for one more label; `*` for every name that no other route has.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Domains")]
    pub domain: Vec<Domain>,
    /// Only requests for this path and below it, in any case. The longest path of a domain wins. Default: `/`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<PathPrefix>,
    /// Removes `path` from the request, and sends it as `X-Forwarded-Prefix`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub strip_path: bool,
    /// Instead of `domain`, a port whose TCP connections are passed on as they are.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub port: Option<u16>,
    /// The service that answers: one of the spec, or a registered one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<Name>,
    /// Instead of `service`, redirects to this URL followed by the request's path and query.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub redirect: Option<RedirectUrl>,
    /// Instead of `service`, serves Regrow's web page. Only in the cluster's spec, and the agents need keys.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub page: bool,
    /// The protocol of the service. Default `http`.
    pub protocol: RouteProtocol,
    /// With `protocol: https`, whether the service must have a certificate for the request's domain that the nodes trust. It is
    /// required for a service outside the spec. Default for the spec's own groups: false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub verify: Option<bool>,
    /// Whether clients must use HTTPS. Default `required`. Addresses and `*` never have it.
    pub https: Https,
    /// Your own certificate. Default: one is ordered for each domain.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate: Option<OwnCertificate>,
    /// Longest silence of the service during a request, and longest drain of a stopping instance. Default 60 s.
    pub timeout: Span,
    /// Longest silence on a websocket or a TCP connection. Default 1 h.
    pub idle_timeout: Span,
    /// How long requests wait while the service has no endpoint; at most `timeout`. Default 30 s, which covers a stop by SIGKILL and a start.
    pub wait: Span,
    /// Only clients with these addresses get in. Default: all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allow: Option<Vec<Network>>,
    /// Asks for a name and a password (HTTP basic authentication).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password: Option<Password>,
    /// Asks the service of another route whether to admit each request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub forward_auth: Option<ForwardAuth>,
    /// Answers 429 to a client address that sends more. Each node counts for itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rate_limit: Option<RateLimit>,
    /// Answers every request with 503 and this text, which is HTML if it begins with `<`. At most 12 KiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maintenance: Option<String>,
    /// The messages that the proxy receives whole before it forwards them, so that a slow client holds no worker of the service.
    /// Default: `requests`; for HTTP/2 without `max_body`, `off`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub buffer: Option<Buffering>,
    /// Responds with 413 to a request with a larger body. Default: no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_body: Option<ByteSize>,
    /// The headers about the client that the service gets. Default: `full`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub forwarded_headers: Option<ForwardedHeaders>,
    /// Keeps a client on one instance: by a cookie, and without one by its address. Default: on for a Socket.IO app.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sticky: Option<bool>,
    /// Compresses text with gzip, unless the service has.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub compress: bool,
    /// Headers for every response. They replace those of the service; an empty value removes one. At most 8 KiB together.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<HeaderName, HeaderValue>,
    /// How long browsers remember to use only HTTPS for its domains.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hsts: Option<Span>,
    /// The text of the proxy's own 502, 503 and 504, which is HTML if it begins with `<`. At most 12 KiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_page: Option<String>,
    /// While a node gets more requests a second than this, it logs only those that fail. Default 100.
    pub log_rate: u32,
    /// More lines for its backend in HAProxy's configuration.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub haproxy: Vec<RawLine>,
}

impl Default for Route {
    fn default() -> Route {
        Route {
            domain: Vec::new(),
            path: None,
            strip_path: false,
            port: None,
            service: None,
            redirect: None,
            page: false,
            protocol: RouteProtocol::Http,
            verify: None,
            https: Https::Required,
            certificate: None,
            timeout: Span::secs(60),
            idle_timeout: Span::secs(3_600),
            wait: Span::secs(30),
            allow: None,
            password: None,
            forward_auth: None,
            rate_limit: None,
            maintenance: None,
            buffer: None,
            max_body: None,
            forwarded_headers: None,
            sticky: None,
            compress: false,
            headers: BTreeMap::new(),
            hsts: None,
            error_page: None,
            log_rate: 100,
            haproxy: Vec::new(),
        }
    }
}

/// One domain, or a list.
#[derive(JsonSchema)]
#[serde(untagged)]
#[expect(dead_code, reason = "it is only in the schema: reading a spec makes a list of both")]
pub(super) enum Domains {
    One(Domain),
    List(Vec<Domain>),
}

/// The protocol between the proxy and a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum RouteProtocol {
    /// HTTP/1.1, with websockets.
    Http,
    /// The same over TLS.
    Https,
    /// HTTP/2 without TLS.
    Http2,
    /// The same as `http2`.
    Grpc,
}

impl RouteProtocol {
    /// Whether a request and its response can be streams that flow at the same time.
    pub fn is_http2(self) -> bool {
        matches!(self, RouteProtocol::Http2 | RouteProtocol::Grpc)
    }
}

/// The messages that the proxy buffers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Buffering {
    /// The service gets each byte as it arrives.
    Off,
    /// The service gets a request when its whole body has arrived.
    Requests,
    /// The proxy also reads each response as fast as the service sends it.
    All,
}

/// The headers about the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ForwardedHeaders {
    /// `X-Forwarded-For` and `X-Forwarded-Proto`.
    Basic,
    /// Also `X-Forwarded-Host` and `X-Real-IP`.
    Full,
}

/// Whether clients must use HTTPS.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Https {
    /// HTTP is redirected to HTTPS.
    Required,
    /// Both are served.
    Optional,
    /// The route needs no certificate.
    Off,
}

/// A certificate in secrets, as PEM.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct OwnCertificate {
    /// The secret with the certificate, followed by its chain.
    pub secret: Name,
    /// The secret with the private key. Default: the same.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<Name>,
}

/// The login of a route.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Password {
    /// The user's name.
    pub user: String,
    /// The secret with the password.
    pub secret: Name,
}

/// The service that admits requests, such as Authelia or oauth2-proxy. It gets a `GET` with the request's headers. A status
/// of 2xx admits the request; the client gets any other response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ForwardAuth {
    /// The route of that service.
    pub route: Name,
    /// The path to request, with its query.
    pub path: RequestTarget,
    /// The headers of its response that the admitted request gets, such as `Remote-User`. A client cannot set them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub copy_headers: Vec<HeaderName>,
}

/// Most requests of one client address.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RateLimit {
    /// How many.
    #[schemars(range(min = 1))]
    pub requests: u32,
    /// In which time.
    pub per: Span,
}

/// Traffic that only one route can have.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RouteMatch {
    /// A domain, and a path in lower case without its last slash.
    Path(Domain, String),
    /// A TCP port.
    Port(u16),
}

impl fmt::Display for RouteMatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RouteMatch::Path(domain, path) => write!(f, "{domain}{path}"),
            RouteMatch::Port(port) => write!(f, "port {port}"),
        }
    }
}

impl Route {
    /// Its path without the last slash: empty for the whole domain.
    pub fn prefix(&self) -> &str {
        self.path.as_ref().map_or("", |path| path.as_str().trim_end_matches('/'))
    }

    /// Sets `forwarded_headers` and `buffer`, unless the spec has them.
    pub fn apply_defaults(&mut self) {
        if self.port.is_some() || self.service.is_none() {
            return;
        }
        self.forwarded_headers.get_or_insert(ForwardedHeaders::Full);
        if !self.protocol.is_http2() {
            self.buffer.get_or_insert(Buffering::Requests);
        }
    }

    /// The effective value of `buffer`. Only a buffer can enforce `max_body` on a body of unknown length.
    pub fn buffering(&self) -> Buffering {
        match (self.buffer, self.max_body) {
            _ if self.service.is_none() => Buffering::Off,
            (Some(buffer), _) => buffer,
            (None, Some(_)) => Buffering::Requests,
            (None, None) => Buffering::Off,
        }
    }

    /// The size of `headers` in a response.
    pub fn header_bytes(&self) -> usize {
        self.headers.iter().map(|(name, value)| format!("{name}: {value}\r\n").len()).sum()
    }

    /// The traffic that it takes.
    pub fn claims(&self) -> impl Iterator<Item = RouteMatch> {
        let paths =
            self.domain.iter().map(|domain| RouteMatch::Path(domain.clone(), self.prefix().to_ascii_lowercase()));
        paths.chain(self.port.map(RouteMatch::Port))
    }

    /// Its domains that need a certificate.
    pub fn secure_domains(&self) -> impl Iterator<Item = &Domain> {
        self.domain.iter().filter(|domain| self.https != Https::Off && domain.can_have_certificate())
    }

    /// The stored secrets that it names.
    pub fn secrets(&self) -> impl Iterator<Item = &Name> {
        self.certificate.iter().flat_map(OwnCertificate::secrets).chain(self.password.iter().map(|it| &it.secret))
    }
}

impl OwnCertificate {
    /// The secrets with the chain and with the key.
    pub fn secrets(&self) -> [&Name; 2] {
        [&self.secret, self.key.as_ref().unwrap_or(&self.secret)]
    }
}
