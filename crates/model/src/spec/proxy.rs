//! `proxy:` — where routes are served, and where their certificates come from.

use super::quoted::quoted;
use super::{HeaderName, Network, NodeSelector, PathPrefix, PublicDns, Secret};
use crate::duration::Span;
use crate::{Domain, Name};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

/// The HAProxy that Regrow runs as soon as there is a route.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(transform = add_short_forms)]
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
    /// An app or a preview without a domain gets its name below this domain.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub apps_domain: Option<AppsDomain>,
    /// The provider at which Regrow points the domains to the nodes that serve them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dns: Option<PublicDns>,
    /// A path for the checks of a load balancer, on every domain: 200, or 503 on a drained node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub health_path: Option<PathPrefix>,
    /// Addresses that move to another node when theirs fails or is drained.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub floating: Option<FloatingAddresses>,
}

/// A file can have this key. Reading it turns it into a route.
fn add_short_forms(schema: &mut schemars::Schema) {
    let Some(keys) = schema.get_mut("properties") else { return };
    keys["page_domain"] = serde_json::json!({
        "description": "Serves the web page at this domain. Short for the route `regrow-page` with `page: true`.",
        "$ref": "#/$defs/Domains"
    });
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
            apps_domain: None,
            dns: None,
            health_path: None,
            floating: None,
        }
    }
}

impl Proxy {
    /// Whether every key has its default.
    pub fn is_default(&self) -> bool {
        *self == Proxy::default()
    }

    /// Whether Regrow can send visitors away from a node: by DNS, by a load balancer or by moving an address.
    pub fn steers_traffic(&self) -> bool {
        self.dns.is_some() || self.health_path.is_some() || self.floating.is_some()
    }
}

/// The domain below which apps get their names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppsDomain {
    wildcard: Domain,
}

impl AppsDomain {
    /// The wildcard that stands for the names of all apps.
    pub fn wildcard(&self) -> &Domain {
        &self.wildcard
    }

    /// Whether a domain is one label below it.
    pub fn has(&self, domain: &Domain) -> bool {
        domain.is_covered_by(self.wildcard.as_str())
    }

    /// The domain of an app; `None`: its name is too long.
    pub fn of_app(&self, app: &Name) -> Option<Domain> {
        let label = app.as_str().replace(['_', '.'], "-");
        format!("{}.{self}", label.trim_matches('-')).parse().ok()
    }
}

impl FromStr for AppsDomain {
    type Err = String;

    fn from_str(text: &str) -> Result<AppsDomain, String> {
        let domain: Domain = text.parse()?;
        if domain.is_wildcard() || !domain.can_have_certificate() {
            return Err(format!("{} is not a host name: write `apps.example.com`", quoted(text)));
        }
        Ok(AppsDomain { wildcard: format!("*.{domain}").parse()? })
    }
}

impl fmt::Display for AppsDomain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.wildcard.without_wildcard())
    }
}

serde_as_text!(AppsDomain);
json_schema_of!(AppsDomain, {"type": "string", "description": "A host name, as apps.example.com."});

/// A pool whose addresses the nodes of the proxy hold.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FloatingAddresses {
    /// A pool of the spec, which nothing else uses.
    pub pool: Name,
    /// Runs on a control node with two more arguments: `attach` or `detach`, and the address. A pool of elastic IPs has none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub command: Vec<String>,
    /// Environment variables of the command.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<String, Secret>,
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
