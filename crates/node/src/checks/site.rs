//! Requests the first page of a site as a browser does: with its redirects inside the site, and their cookies.

use super::request;
use http::header::SET_COOKIE;
use regrow_http::Response;
use regrow_model::app::SiteRequest;
use std::collections::BTreeMap;
use std::time::Duration;
use url::{Position, Url};

/// Browsers give up after as many. Source: the Fetch standard, "HTTP-redirect fetch".
const REDIRECTS_MAX: usize = 20;

/// Why a visitor gets no page.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SiteError {
    /// The server sent no HTTP response.
    #[error("{0}")]
    NoResponse(String),
    /// The usual cause is an app that insists on HTTPS, and does not see that the visitor uses it.
    #[error("it redirects without end; if the app insists on HTTPS, let it trust the header X-Forwarded-Proto")]
    EndlessRedirect,
}

/// The last status that a visitor gets from a server such as `http://10.0.0.1:20000`. No request goes to another server.
///
/// `timeout` is for each request.
pub async fn visit(site: &SiteRequest, origin: &str, timeout: Duration) -> Result<u16, SiteError> {
    let mut page = site.clone();
    let mut cookies = BTreeMap::new();
    for _ in 0..=REDIRECTS_MAX {
        let mut http = page.to(origin);
        if !cookies.is_empty() {
            let pairs = Vec::from_iter(cookies.iter().map(|(name, value)| format!("{name}={value}")));
            http.headers.push(("Cookie".to_owned(), pairs.join("; ")));
        }
        let response = request::fetch(&http, timeout).await.map_err(SiteError::NoResponse)?;
        let Some(path) = next_path(&page, origin, &response) else { return Ok(response.code) };
        cookies.extend(cookies_of(&response));
        page.path = path;
    }
    Err(SiteError::EndlessRedirect)
}

/// `None`: the response is no redirect, or it leaves the site.
fn next_path(page: &SiteRequest, origin: &str, response: &Response) -> Option<String> {
    if !request::is_redirect(response.code) {
        return None;
    }
    let scheme = if page.is_secure { "https" } else { "http" };
    let site = page.host.as_ref().map_or_else(|| origin.to_owned(), |host| format!("{scheme}://{host}"));
    let from = Url::parse(&format!("{site}{}", page.path)).ok()?;
    let to = from.join(response.location.as_ref()?).ok()?;
    // The proxy sends a visitor of a secure site back from HTTP to HTTPS.
    let has_same_protocol = to.scheme() == scheme || page.is_secure && to.scheme() == "http";
    let is_inside = has_same_protocol && to.host() == from.host() && to.port() == from.port();
    is_inside.then(|| to[Position::BeforePath..Position::AfterQuery].to_owned())
}

fn cookies_of(response: &Response) -> impl Iterator<Item = (String, String)> {
    let lines = response.headers.get_all(SET_COOKIE).into_iter().filter_map(|value| value.to_str().ok());
    let pairs = lines.filter_map(|line| line.split(';').next()?.split_once('='));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned()))
}
