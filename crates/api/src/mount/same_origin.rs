//! Refuses requests that a web page of another origin could have sent from a user's browser.
//!
//! Without TLS the `Host` must be an address or `localhost`: a page whose own name leads to this machine (DNS
//! rebinding) has its name there. The rest depends on the API; see [`CrossOrigin`].

use super::permissions::is_below;
use super::{Api, CrossOrigin, is_json, usage};
use crate::access::Peer;
use crate::wire::{Refusal, RefusalKind};
use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderValue, Method, Uri, header};
use axum::middleware::Next;
use axum::response::Response;
use std::net::IpAddr;
use std::sync::Arc;

/// The rule of each API, by its prefix. Cheap to clone.
#[derive(Clone)]
pub(super) struct Origins(Arc<[(&'static str, CrossOrigin)]>);

impl Origins {
    pub(super) fn of(apis: &[Api]) -> Origins {
        Origins(apis.iter().map(|api| (api.prefix(), api.rule())).collect())
    }

    /// The rule of the API with the longest prefix that fits.
    fn rule(&self, path: &str) -> CrossOrigin {
        let fitting = self.0.iter().filter(|(prefix, _)| is_below(prefix, path));
        fitting.max_by_key(|(prefix, _)| prefix.len()).map_or(CrossOrigin::JsonOnly, |(_, rule)| *rule)
    }
}

pub(super) async fn check(State(origins): State<Origins>, request: Request, next: Next) -> Result<Response, Refusal> {
    let rule = origins.rule(request.uri().path());
    if rule == CrossOrigin::Signed {
        return Ok(next.run(request).await);
    }
    let host = host(request.uri(), request.headers());
    let name = host.rsplit_once(':').map_or(host, |(name, _)| name).trim_start_matches('[').trim_end_matches(']');
    // With TLS a page's own name does not work: the certificate is not for it.
    let is_private = request.extensions().get::<Peer>().is_some_and(Peer::is_private);
    // Browsers send `Origin` with every change, so by such a name no page can change anything.
    let is_allowed =
        rule == CrossOrigin::LocalNames && is_local_name(name) && !request.headers().contains_key(header::ORIGIN);
    if !is_private && !is_allowed && name != "localhost" && name.parse::<IpAddr>().is_err() {
        return Err(usage(format!(
            "the Host `{host}` is not an address: use the address of this listener, or localhost"
        )));
    }
    if matches!(rule, CrossOrigin::ByHeaders | CrossOrigin::LocalNames)
        || rule == CrossOrigin::LinksOnly && !request.method().is_safe()
    {
        // A proxy may change the `Host`. With TLS, what the browser says is enough.
        let is_same = is_private && request.headers().get("sec-fetch-site").is_some_and(|site| site == "same-origin");
        if !is_same && is_of_another_origin(request.headers(), host) {
            let error = "the request comes from a web page of another origin, which may not start anything".to_owned();
            return Err(Refusal { kind: RefusalKind::Denied, error });
        }
    } else if request.method() == Method::POST && !is_json(request.headers()) {
        return Err(usage("send content-type: application/json".to_owned()));
    }
    Ok(next.run(request).await)
}

/// Whether nobody can register the name in public DNS.
fn is_local_name(name: &str) -> bool {
    let zone = name.trim_end_matches('.').rsplit_once('.').map(|(_, zone)| zone.to_ascii_lowercase());
    zone.is_none_or(|zone| matches!(zone.as_str(), "consul" | "regrow" | "internal" | "localhost"))
}

/// The host and port that a request names.
pub fn host<'a>(uri: &'a Uri, headers: &'a HeaderMap) -> &'a str {
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok());
    host.or_else(|| uri.authority().map(|authority| authority.as_str())).unwrap_or("localhost")
}

/// Whether a browser says that a page of another origin made the request. `host`: the one that the request names.
///
/// Source: the Fetch standard (browsers send `Origin` with each `POST` to another origin), Fetch Metadata (they send
/// `Sec-Fetch-Site` with each request to loopback and over TLS).
fn is_of_another_origin(headers: &HeaderMap, host: &str) -> bool {
    let is_own = |origin: &str| origin.split_once("://").is_some_and(|(_, of)| of.eq_ignore_ascii_case(host));
    let origin = headers.get_all(header::ORIGIN).iter().any(|origin| !origin.to_str().is_ok_and(is_own));
    let site = |site: &HeaderValue| !matches!(site.as_bytes(), b"same-origin" | b"none");
    origin || headers.get_all("sec-fetch-site").iter().any(site)
}
