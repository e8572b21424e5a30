//! `logs:` — servers that the output of instances and jobs is shipped to.

use super::Secret;
use crate::Name;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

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
