//! Checks of registered endpoints and nodes.

use super::Id;
use crate::duration::Span;
use crate::spec::protocol::{HttpRequest, Protocol};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Checks by id. An id is unique on its node. They are boxed because a map with one entry takes the room of eleven.
pub type Checks = BTreeMap<Id, Box<Check>>;

/// A check and its last result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    /// Its name, for people.
    pub name: String,
    /// A remark, for people.
    pub notes: String,
    /// How it runs; `None`: it does not, and keeps the status that it was registered with.
    pub definition: Option<Box<Definition>>,
    /// Its status.
    pub status: Health,
    /// What it said, at most [`crate::limits::OUTPUT_BYTES_MAX`] bytes.
    pub output: String,
    /// The name of the service file that defines it.
    pub file: Option<String>,
}

impl Check {
    /// One that does not run.
    pub fn fixed(name: &str, status: Health, output: &str) -> Check {
        let (name, output) = (name.to_owned(), output.to_owned());
        Check { name, notes: String::new(), definition: None, status, output, file: None }
    }

    /// Its status and the reason, on one line.
    pub fn summary(&self, id: &Id) -> String {
        let reason = self.output.lines().chain(self.notes.lines()).map(str::trim).find(|line| !line.is_empty());
        let reason = reason.map(|reason| format!(": {}", reason.replace(char::is_control, " "))).unwrap_or_default();
        format!("check {id} is {}{reason}", self.status.as_str())
    }

    /// Whether it runs a program or reads a password with the rights of the agent.
    pub fn is_privileged(&self) -> bool {
        self.definition.as_ref().is_some_and(|definition| match &definition.probe {
            Probe::Script(_) => true,
            Probe::Protocol { protocol, .. } => protocol.secret().is_some(),
            Probe::Ttl | Probe::Http(_) | Probe::Tcp { .. } | Probe::Clock(_) | Probe::Alias { .. } => false,
        })
    }
}

/// The status of a check, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Health {
    /// All is well.
    Passing,
    /// The endpoint stays in rotation.
    Warning,
    /// The endpoint is out of rotation.
    Critical,
}

impl Health {
    /// The word in records and in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Health::Passing => "passing",
            Health::Warning => "warning",
            Health::Critical => "critical",
        }
    }
}

impl std::str::FromStr for Health {
    type Err = String;
    fn from_str(text: &str) -> Result<Health, String> {
        let mut all = [Health::Passing, Health::Warning, Health::Critical].into_iter();
        all.find(|health| health.as_str() == text).ok_or_else(|| "a status is passing, warning or critical".to_owned())
    }
}

/// How a check runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Definition {
    /// What it does.
    pub probe: Probe,
    /// Time between the starts of two runs; for [`Probe::Ttl`], the time to live.
    pub interval: Span,
    /// Longest run.
    pub timeout: Span,
    /// Successes in a row before it passes.
    pub rise: u32,
    /// Failures in a row before it warns.
    pub warn: u32,
    /// Failures in a row before it is critical.
    pub fall: u32,
    /// Its endpoint is deregistered when it has been critical for so long.
    pub deregister_after: Option<Span>,
}

/// What a check does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Probe {
    /// Waits for the service to report its status.
    Ttl,
    /// Sends a request: 2xx passes, 429 warns.
    Http(HttpRequest),
    /// Opens a connection.
    Tcp {
        /// A name or an IP address.
        host: String,
        /// The port.
        port: u16,
        /// It must complete a TLS handshake too.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        tls: Option<TlsHandshake>,
    },
    /// Asks a server in its own protocol.
    Protocol {
        /// A name or an IP address.
        host: String,
        /// The port.
        port: u16,
        /// What is asked.
        protocol: Protocol,
    },
    /// Runs a command: exit code 0 passes, 1 warns.
    Script(Vec<String>),
    /// Fails if the node's clock is further than this from the cluster's.
    Clock(Span),
    /// Takes the health of another endpoint, or of a node.
    Alias {
        /// `None`: the check's own node.
        node: Option<Id>,
        /// The endpoint there.
        endpoint: Option<Id>,
    },
}

/// How a TCP check verifies its server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TlsHandshake {
    /// Any certificate is accepted.
    pub skip_verify: bool,
    /// The name that the certificate must have. Default: the host.
    pub server_name: Option<String>,
}

impl Probe {
    /// The key that names it.
    pub fn key(&self) -> &'static str {
        match self {
            Probe::Ttl => "ttl",
            Probe::Http(_) => "http",
            Probe::Tcp { .. } => "tcp",
            Probe::Protocol { protocol, .. } => protocol.key(),
            Probe::Script(_) => "script",
            Probe::Clock(_) => "clock",
            Probe::Alias { .. } => "alias",
        }
    }
}
