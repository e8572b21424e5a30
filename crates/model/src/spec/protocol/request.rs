//! The request of an HTTP check that was registered through the Consul API.

use serde::{Deserialize, Serialize};
use std::fmt;

/// An HTTP check with Consul's options. It is not part of the spec. `Debug` omits what can hold credentials.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HttpRequest {
    /// An `http://` or `https://` URL. A user and password in it are sent as basic authentication.
    pub url: String,
    /// `GET`, `POST` or any other token.
    pub method: String,
    /// Names and values; a name may repeat.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub headers: Vec<(String, String)>,
    /// The body to send.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub body: String,
    /// Whether any certificate is accepted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skip_verify: bool,
    /// The name to ask for in TLS and to verify. Default: the host of the URL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_name: Option<String>,
    /// Whether up to 10 redirects are followed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub follow_redirects: bool,
}

impl fmt::Debug for HttpRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The URL may be malformed, so everything before its last `@` counts as credentials.
        let url = self.url.rsplit_once('@').map_or_else(|| self.url.clone(), |(_, rest)| format!("…@{rest}"));
        f.debug_struct("HttpRequest")
            .field("url", &url)
            .field("method", &self.method)
            .field("headers", &self.headers.iter().map(|(name, _)| name).collect::<Vec<_>>())
            .field("skip_verify", &self.skip_verify)
            .field("server_name", &self.server_name)
            .field("follow_redirects", &self.follow_redirects)
            .finish_non_exhaustive()
    }
}
