//! An HTTP check with Consul's options: any method, headers, a body and redirects.

use crate::http::{CHECK_BYTES_MAX, ReadMode, Request, send};
use base64::prelude::{BASE64_STANDARD, Engine};
use http::header::{ACCEPT, AUTHORIZATION, CONNECTION, CONTENT_LENGTH, CONTENT_TYPE, TRANSFER_ENCODING, USER_AGENT};
use http::{HeaderName, HeaderValue, Method};
use percent_encoding::percent_decode_str;
use regrow_http::tls::{Tls, Trust};
use regrow_http::{Response, Target};
use regrow_model::spec::protocol::HttpRequest;
use std::time::Duration;
use url::{Position, Url};

const REDIRECTS_MAX: usize = 10;
/// Marks every request, so that a server can tell a check from a client on the agent's node.
const CHECK_HEADER: HeaderName = HeaderName::from_static("x-regrow-check");

/// Sends the request. Returns the last status code and a short text: the status, and the beginning of a failure's body.
///
/// `timeout` includes all redirects.
/// Errors: the request is invalid, or there is no HTTP answer. The text names only the origin of the URL.
pub async fn look(request: &HttpRequest, timeout: Duration) -> Result<(u16, String), String> {
    let response = fetch(request, timeout).await?;
    Ok((response.code, output(&response)))
}

/// The last response of [`look`].
pub(super) async fn fetch(request: &HttpRequest, timeout: Duration) -> Result<Response, String> {
    let mut hop = Hop::first(request)?;
    let response = tokio::time::timeout(timeout, hop.fetch(request.follow_redirects)).await;
    let response = response.unwrap_or_else(|_| Err(format!("no answer within {timeout:?}")));
    response.map_err(|why| format!("{}: {why}", hop.origin()))
}

pub(super) fn is_redirect(code: u16) -> bool {
    matches!(code, 301..=303 | 307 | 308)
}

/// The body of a success is left out, because it can have secrets.
fn output(response: &Response) -> String {
    let body = String::from_utf8_lossy(&response.body);
    let words = Vec::from_iter(body.split_whitespace());
    if response.is_success() || words.is_empty() {
        return response.status.clone();
    }
    regrow_model::limits::truncated_output(&format!("{}: {}", response.status, words.join(" ")))
}

/// The current request in a chain of redirects.
struct Hop<'a> {
    url: Url,
    method: Method,
    headers: Vec<(HeaderName, HeaderValue)>,
    body: &'a str,
    tls: Tls,
}

impl<'a> Hop<'a> {
    fn first(request: &'a HttpRequest) -> Result<Hop<'a>, String> {
        let url = parse_url(&request.url, None).map_err(|why| format!("the URL is invalid: {why}"))?;
        let method = request.method.parse().map_err(|_| "the method must be one word, such as GET")?;
        let headers = headers(&request.headers, &url)?;
        let tls =
            Tls { server_name: request.server_name.clone(), ..Tls::new(Trust::system_unless(request.skip_verify)) };
        Ok(Hop { url, method, headers, body: &request.body, tls })
    }

    async fn fetch(&mut self, follow_redirects: bool) -> Result<Response, String> {
        for _ in 0..=REDIRECTS_MAX {
            let response = self.send().await?;
            match &response.location {
                Some(location) if follow_redirects && is_redirect(response.code) => {
                    self.redirect(response.code, location)?
                }
                _ => return Ok(response),
            }
        }
        Err(format!("more than {REDIRECTS_MAX} redirects"))
    }

    async fn send(&self) -> Result<Response, String> {
        let mut headers = self.headers.clone();
        headers.push((CHECK_HEADER, HeaderValue::from_static("1")));
        let request = Request {
            target: &Target::url(&format!("{}{}", self.origin(), &self.url[Position::BeforePath..]))?,
            method: self.method.as_str(),
            headers,
            body: self.body.as_bytes(),
            tls: self.tls.clone(),
            mode: ReadMode::Headers,
        };
        let response = send(request, CHECK_BYTES_MAX).await?;
        if response.code < 100 { Err(format!("`{}` is not an HTTP status", response.status)) } else { Ok(response) }
    }

    /// Source: RFC 9110, section 15.4.
    fn redirect(&mut self, code: u16, location: &str) -> Result<(), String> {
        let url = parse_url(location, Some(&self.url)).map_err(|why| format!("the redirect is invalid: {why}"))?;
        if !is_same_server(&self.url, &url) {
            // Any other header could hold credentials, as `X-Api-Key` does.
            self.headers.retain(|(name, _)| [ACCEPT, CONTENT_TYPE, USER_AGENT].contains(name));
            self.tls.server_name = None;
        }
        if matches!(code, 301..=303) && self.method != Method::HEAD {
            (self.method, self.body) = (Method::GET, "");
            self.headers.retain(|(name, _)| name != CONTENT_TYPE);
        }
        self.url = url;
        Ok(())
    }

    fn origin(&self) -> String {
        self.url.origin().ascii_serialization()
    }
}

fn parse_url(text: &str, base: Option<&Url>) -> Result<Url, String> {
    let url = Url::options().base_url(base).parse(text).map_err(|error| error.to_string())?;
    match url.scheme() {
        "http" | "https" => Ok(url),
        _ => Err("it must start with http:// or https://".to_owned()),
    }
}

/// The same origin, or the step from port 80 to TLS on port 443 of the same host.
fn is_same_server(from: &Url, to: &Url) -> bool {
    from.host() == to.host() && from.port() == to.port() && (from.scheme() == to.scheme() || to.scheme() == "https")
}

fn headers(given: &[(String, String)], url: &Url) -> Result<Vec<(HeaderName, HeaderValue)>, String> {
    let is_given = |wanted: &str| given.iter().any(|(name, _)| name.eq_ignore_ascii_case(wanted));
    let defaults = [(ACCEPT, Some("*/*".to_owned())), (AUTHORIZATION, basic_auth(url))];
    let defaults = defaults.iter().filter_map(|(name, value)| Some((name.as_str(), value.as_ref()?)));
    let all = given.iter().map(|(name, value)| (name.as_str(), value));
    let mut headers = Vec::new();
    for (name, value) in all.chain(defaults.filter(|(name, _)| !is_given(name))) {
        let name: HeaderName = name.parse().map_err(|_| "the name of a header must be one word")?;
        let value = value.parse().map_err(|_| format!("the header {name} contains a control character"))?;
        if ![CONNECTION, CONTENT_LENGTH, TRANSFER_ENCODING, CHECK_HEADER].contains(&name) {
            headers.push((name, value));
        }
    }
    Ok(headers)
}

fn basic_auth(url: &Url) -> Option<String> {
    if url.username().is_empty() && url.password().is_none() {
        return None;
    }
    let credentials = format!("{}:{}", url.username(), url.password().unwrap_or_default());
    Some(format!("Basic {}", BASE64_STANDARD.encode(percent_decode_str(&credentials).collect::<Vec<u8>>())))
}
