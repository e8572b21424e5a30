//! `proxy:` — where routes are served, and where their certificates come from.

use super::{HeaderName, Network, NodeSelector, Secret};
use crate::duration::Span;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The HAProxy that Regrow runs as soon as there is a route.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Proxy {
    /// The port for HTTP. Default 80.
    #[schemars(range(min = 1))]
    pub http: u16,
    /// The port for HTTPS. Default 443.
    #[schemars(range(min = 1))]
    pub https: u16,
    /// The address to listen on. Default: all, IPv4 and IPv6.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<IpAddr>,
    /// The nodes that run it: names (`web1`) or tags (`edge=yes`). Default: all.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<NodeSelector>,
    /// The CDN or load balancer in front. Only these are believed about the client's address and protocol.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub trusted: Vec<Network>,
    /// The header in which they send the client's address. Default `X-Forwarded-For`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_header: Option<HeaderName>,
    /// They send the PROXY protocol instead of a header.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub proxy_protocol: bool,
    /// The authority that issues certificates.
    pub acme: Acme,
}

impl Default for Proxy {
    fn default() -> Proxy {
        Proxy {
            http: 80,
            https: 443,
            address: None,
            nodes: Vec::new(),
            trusted: Vec::new(),
            client_header: None,
            proxy_protocol: false,
            acme: Acme::default(),
        }
    }
}

impl Proxy {
    /// Whether every key has its default.
    pub fn is_default(&self) -> bool {
        *self == Proxy::default()
    }
}

/// An authority that speaks ACME. Using it accepts its terms of service.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Acme {
    /// `letsencrypt`, which is the default, `letsencrypt-staging`, or the URL of a directory.
    pub directory: String,
    /// The contact of the account.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub email: Option<String>,
    /// A PEM file on the nodes with the roots that the directory's own certificate is checked against. Default: the system's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// `false`: order without checking that the domain leads to the cluster. For nodes that cannot reach their own public address.
    pub check: bool,
    /// A command that sets DNS records, which wildcards need.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dns: Option<DnsHook>,
    /// The account that you have at the authority, which ZeroSSL and Google require.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub external_account: Option<ExternalAccount>,
}

/// The credentials with which a new ACME account is bound to an existing one. Source: RFC 8555, section 7.3.4.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ExternalAccount {
    /// The key id.
    pub id: String,
    /// The HMAC key in base64, as the authority shows it.
    pub hmac: Secret,
}

impl Default for Acme {
    fn default() -> Acme {
        Acme {
            directory: "letsencrypt".to_owned(),
            email: None,
            ca: None,
            check: true,
            dns: None,
            external_account: None,
        }
    }
}

impl Acme {
    /// The URL of the directory.
    pub fn url(&self) -> &str {
        match self.directory.as_str() {
            "letsencrypt" => "https://acme-v02.api.letsencrypt.org/directory",
            "letsencrypt-staging" => "https://acme-staging-v02.api.letsencrypt.org/directory",
            url => url,
        }
    }
}

/// Proves the ownership of a domain by a TXT record.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DnsHook {
    /// Runs on the leader with three more arguments: `present` or `cleanup`, the record's name, and its value.
    pub command: Vec<String>,
    /// Environment variables of the command.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<String, Secret>,
    /// Time for the record to reach all name servers. Default 60 s.
    #[serde(default = "default_wait")]
    pub wait: Span,
    /// Use it for every domain, and not only for wildcards.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub all: bool,
}

fn default_wait() -> Span {
    Span::secs(60)
}
