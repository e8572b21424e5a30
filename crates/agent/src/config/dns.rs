//! The settings of DNS.

use ipnet::IpNet;
use std::net::SocketAddr;

/// The zones. Both have the same names.
pub const ZONES: [&str; 2] = ["consul", "regrow"];

/// How many times larger than its question an answer to an untrusted address may be.
pub const AMPLIFICATION_MAX: usize = 4;

/// How DNS answers.
#[derive(Clone, Debug, Default)]
pub struct DnsConfig {
    /// A label that may stand before the zone, as `dc1` in `web.service.dc1.consul`.
    pub datacenter: String,
    /// Seconds for which answers may be cached, negative ones too.
    pub ttl: u32,
    /// Resolvers for other names, in the order in which they are tried.
    pub forwarders: Vec<SocketAddr>,
    /// Networks whose addresses nobody forges, besides loopback.
    pub trusted: Vec<IpNet>,
}
