//! `logs:` — servers that the output of instances and jobs is shipped to.

use super::{Secret, TextOrSecret};
use crate::Name;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A server that each node ships its lines to.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LogTarget {
    /// What the server speaks: `elasticsearch`, `loki`, `victorialogs` or `syslog`.
    pub protocol: LogProtocol,
    /// The server: `https://loki.example:3100`. For `elasticsearch` with the index or data stream:
    /// `https://es.example:9200/shop`. For `syslog`: `tls://HOST:PORT` or `tcp://HOST:PORT`.
    pub url: String,
    /// The groups and jobs whose output is shipped. Default: all. `[]`: none, for a target of bulk loads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub only: Option<Vec<Name>>,
    /// The user for basic authentication.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The password of `user`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<Secret>,
    /// A bearer token; for `elasticsearch`, an encoded API key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<Secret>,
    /// A file with the certificate of a private authority.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// Allows `http://` and `tcp://` to other hosts. Anybody on the network path can then read lines and credentials.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub insecure: bool,
    /// For `loki`, the tenant's id. For `victorialogs`, `ACCOUNT:PROJECT` or `ACCOUNT`, as text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// Further headers of each request.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, TextOrSecret>,
    /// A file with the certificate that the nodes show to the server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cert: Option<String>,
    /// A file with the private key of `cert`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// For `elasticsearch`: the index has no replicas, is refreshed every 30 s, and writes its translog asynchronously. A server
    /// that fails then loses lines that count as shipped. Without this key, the index gets its settings back.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub bulk_settings: bool,
}

impl LogTarget {
    /// All that a node reads to reach the server.
    pub fn secrets(&self) -> impl Iterator<Item = &Secret> {
        self.password.iter().chain(&self.token).chain(self.headers.values().filter_map(TextOrSecret::secret))
    }
}

/// How lines are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum LogProtocol {
    /// The bulk API of Elasticsearch and OpenSearch.
    Elasticsearch,
    /// Loki's push API.
    Loki,
    /// The JSON lines API of VictoriaLogs.
    VictoriaLogs,
    /// RFC 5424 over TCP or TLS.
    Syslog,
}
