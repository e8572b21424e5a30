//! Names under which routes are reached.

use crate::spec::quoted::quoted;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::str::FromStr;

/// Source: RFC 1035, section 2.3.4.
const LENGTH_MAX: usize = 253;
const LABEL_LENGTH_MAX: usize = 63;

/// No public authority certifies names under these. Source: RFC 6761, and ICANN's resolution 2024.07.29.06.
const PRIVATE_ZONES: [&str; 3] = ["localhost", "test", "internal"];

/// A host name in lower case, `*.` and a host name, an IPv4 address, or `*`. It has only `a-z 0-9 - . *`, so it is safe in
/// configuration files and keys.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Domain(String);

impl Domain {
    /// Its text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether it stands for many names.
    pub fn is_wildcard(&self) -> bool {
        self.0.starts_with('*')
    }

    /// The wildcard that stands for this name: `*.example.com` for `shop.example.com`. A wildcard has none.
    pub fn wildcard(&self) -> Option<Domain> {
        let (label, parent) = self.0.split_once('.')?;
        (label != "*").then(|| Domain(format!("*.{parent}")))
    }

    /// Its text without a leading `*.`.
    pub fn without_wildcard(&self) -> &str {
        self.0.trim_start_matches("*.")
    }

    /// Whether it is this zone, or a name below it.
    pub fn is_in(&self, zone: &Domain) -> bool {
        self.0.strip_suffix(zone.as_str()).is_some_and(|labels| labels.is_empty() || labels.ends_with('.'))
    }

    /// `false` for `*` and for an address.
    pub fn can_have_certificate(&self) -> bool {
        self.0 != "*" && self.0.parse::<Ipv4Addr>().is_err()
    }

    /// Whether it is under one of [`Domain::private_zones`].
    pub fn is_private(&self) -> bool {
        self.0.rsplit('.').next().is_some_and(|zone| PRIVATE_ZONES.contains(&zone))
    }

    /// The zones whose certificates the cluster issues itself.
    pub fn private_zones() -> [&'static str; 3] {
        PRIVATE_ZONES
    }

    /// Whether a name in a certificate is valid for it. A wildcard stands for one label.
    pub fn is_covered_by(&self, name: &str) -> bool {
        let parents = self.0.split_once('.').zip(name.strip_prefix("*."));
        name.eq_ignore_ascii_case(&self.0) || parents.is_some_and(|((_, own), other)| other.eq_ignore_ascii_case(own))
    }
}

impl FromStr for Domain {
    type Err = String;

    fn from_str(text: &str) -> Result<Domain, String> {
        let name = text.trim_suffix('.').to_ascii_lowercase();
        let is_label = |label: &str| {
            (1..=LABEL_LENGTH_MAX).contains(&label.len())
                && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
                && label.trim_matches('-') == label
        };
        if name == "*" || name.len() <= LENGTH_MAX && name.trim_prefix("*.").split('.').all(is_label) {
            return Ok(Domain(name));
        }
        let hint = match text {
            _ if text.contains(['/', ':']) => "leave out the scheme, the port and the path",
            _ if text.contains([',', ' ']) => "write several as a list, `[a.example.com, b.example.com]`",
            _ if !text.is_ascii() => "write an international name in its `xn--` form",
            _ => "write `shop.example.com` or `*.example.com`",
        };
        Err(format!("{} is not a domain: {hint}", quoted(text)))
    }
}

impl fmt::Display for Domain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

serde_as_text!(Domain);

json_schema_of!(Domain, {
    "type": "string",
    "description": "A host name, a wildcard as *.example.com, an IPv4 address, or * for all others.",
    "pattern": "^[-A-Za-z0-9.*]+$"
});

/// Whether the internet cannot reach an address.
pub fn is_private_address(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(ip) => {
            // Source: RFC 6598. Carriers and Tailscale use it.
            let is_shared = matches!(ip.octets(), [100, 64..=127, ..]);
            ip.is_private() || ip.is_loopback() || ip.is_link_local() || is_shared
        }
        IpAddr::V6(ip) => ip.is_loopback() || ip.is_unique_local() || ip.is_unicast_link_local(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_host_names_are_domains() {
        for (text, read) in [("Shop.Example.COM.", "shop.example.com"), ("*.a.test", "*.a.test"), ("*", "*")] {
            assert_eq!(text.parse::<Domain>().as_ref().map(Domain::as_str), Ok(read));
        }
        let long = "a.".repeat(127) + "a";
        for text in
            ["", ".", "a..b", "a b", "a\nb", "a\"", "a'", "a#", "$A", "-a", "a.*.b", "*a.b", "a:80", "ä.de", &long]
        {
            assert!(text.parse::<Domain>().is_err(), "{text}");
        }
    }

    #[test]
    fn a_wildcard_covers_one_label() {
        for (domain, expected) in [("a.b.test", true), ("*.b.test", true), ("b.test", false), ("c.a.b.test", false)] {
            assert_eq!(Domain(domain.to_owned()).is_covered_by("*.B.test"), expected, "{domain}");
        }
    }
}
