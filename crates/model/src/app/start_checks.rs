//! The evidence that a new instance works, where its spec only checks that the port is open.

use crate::Domain;
use crate::spec::protocol::HttpRequest;
use serde::{Deserialize, Serialize};

/// Until an instance has passed once, its TCP check includes its image's `HEALTHCHECK`, and this request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartChecks {
    /// A request that must get no error.
    pub request: Option<SiteRequest>,
}

/// A visitor's request for the first page of a site.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SiteRequest {
    /// `None`: the site has no domain yet.
    pub host: Option<Domain>,
    /// It begins with a slash.
    pub path: String,
    /// The visitor uses HTTPS. Apps that insist on it would otherwise respond with a redirect, however broken they are.
    pub is_secure: bool,
}

impl SiteRequest {
    /// The request for a server such as `http://10.0.0.1:20000`. A certificate is not verified.
    pub fn to(&self, origin: &str) -> HttpRequest {
        let host = self.host.as_ref().map(ToString::to_string);
        let mut headers = Vec::from_iter(host.clone().map(|host| ("Host".to_owned(), host)));
        if self.is_secure {
            headers.push(("X-Forwarded-Proto".to_owned(), "https".to_owned()));
        }
        HttpRequest {
            url: format!("{origin}{}", self.path),
            method: "GET".to_owned(),
            headers,
            body: String::new(),
            skip_verify: true,
            server_name: host,
            follow_redirects: false,
        }
    }

    /// Whether a status says that the site is broken. An API often has no first page, and responds with 404.
    ///
    /// 400 is the answer of an app that does not know its domain.
    pub fn is_error(status: u16) -> bool {
        status >= 500 || status == 400
    }
}
