//! IPv4 and IPv6, which have separate rules and separate programs.

use std::net::IpAddr;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum IpFamily {
    V4,
    V6,
}

impl IpFamily {
    pub(crate) fn has(self, address: IpAddr) -> bool {
        address.is_ipv4() == (self == IpFamily::V4)
    }

    pub(crate) fn program(self) -> &'static str {
        match self {
            IpFamily::V4 => "iptables",
            IpFamily::V6 => "ip6tables",
        }
    }
}
