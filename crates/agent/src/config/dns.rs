//! The settings of DNS.

use ipnet::IpNet;
use std::net::SocketAddr;

/// The zones that every agent serves. All zones have the same names.
pub const ZONES: [&str; 2] = ["consul", "regrow"];

/// How many times larger than its question an answer to an untrusted address may be.
pub const AMPLIFICATION_MAX: usize = 4;

/// How DNS answers.
#[derive(Clone, Debug, Default)]
pub struct DnsConfig {
    /// A label that may stand before the zone, as `dc1` in `web.service.dc1.consul`.
    pub datacenter: String,
    /// The default name, if Consul's settings have replaced it. Clients may still use it.
    pub datacenter_alias: Option<String>,
    /// Further zones, from Consul's settings: in lower case, without the last dot.
    pub domains: Vec<String>,
    /// Seconds for which answers may be cached, negative ones too.
    pub ttl: u32,
    /// Resolvers for other names, in the order in which they are tried.
    pub forwarders: Vec<SocketAddr>,
    /// Networks whose addresses nobody forges, besides loopback.
    pub trusted: Vec<IpNet>,
}

impl DnsConfig {
    /// All zones.
    pub fn zones(&self) -> impl Iterator<Item = &str> {
        self.domains.iter().map(String::as_str).chain(ZONES)
    }

    /// The zone of reverse answers.
    pub fn main_zone(&self) -> &str {
        self.domains.first().map_or(ZONES[0], String::as_str)
    }

    /// Whether this names the agent's datacenter.
    pub fn is_datacenter(&self, name: &str) -> bool {
        [&self.datacenter].into_iter().chain(&self.datacenter_alias).any(|own| own.eq_ignore_ascii_case(name))
    }

    /// Whether a label has a meaning in the zones, so that no datacenter can have it.
    pub fn is_reserved(label: &str) -> bool {
        matches!(label, "service" | "node" | "addr" | "query" | "ns")
    }

    /// Reads `IP` or `IP:PORT`.
    pub fn forwarder(text: &str) -> Option<SocketAddr> {
        text.parse().or_else(|_| text.parse().map(|ip| SocketAddr::new(ip, 53))).ok()
    }
}
