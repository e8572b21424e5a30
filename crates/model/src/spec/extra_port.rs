//! `extra_ports:` of a group of containers.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::num::NonZeroU16;
use std::str::FromStr;

/// A port of a container that the node publishes: `HOST:INSIDE`, or `HOST:INSIDE/udp`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ExtraPort {
    /// The node's port.
    pub host: u16,
    /// The port inside the container.
    pub inside: u16,
    /// UDP instead of TCP.
    pub udp: bool,
}

impl FromStr for ExtraPort {
    type Err = String;
    fn from_str(text: &str) -> Result<ExtraPort, String> {
        let (ports, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
        let port = |text: &str| text.trim().parse().ok().map(NonZeroU16::get);
        match (ports.split_once(':').and_then(|(host, inside)| port(host).zip(port(inside))), protocol) {
            (Some((host, inside)), "tcp" | "udp") => Ok(ExtraPort { host, inside, udp: protocol == "udp" }),
            _ => Err(format!("`{text}` is not a pair of ports: write `HOST:INSIDE`, as `443:8443` or `53:53/udp`")),
        }
    }
}

impl TryFrom<String> for ExtraPort {
    type Error = String;
    fn try_from(text: String) -> Result<ExtraPort, String> {
        text.parse()
    }
}

impl From<ExtraPort> for String {
    fn from(port: ExtraPort) -> String {
        port.to_string()
    }
}

impl fmt::Display for ExtraPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}{}", self.host, self.inside, if self.udp { "/udp" } else { "" })
    }
}

json_schema_of!(ExtraPort, {
    "type": "string",
    "description": "A port of the node and the port inside that it leads to: HOST:INSIDE, or HOST:INSIDE/udp."
});
