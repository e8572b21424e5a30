//! Requests to outside services.

use crate::proxy;
use crate::response::{Response, cut};
use crate::retry_after::retry_after;
use crate::target::Target;
use crate::tls::{self, Tls};
use http::header::{CONTENT_LENGTH, LOCATION, RETRY_AFTER};
use http::{HeaderName, HeaderValue, Method};
use regrow_sys::error::{causes, reason};
use std::io::{self, ErrorKind};
use url::Url;

/// An HTTP request.
#[derive(Debug)]
pub struct Request<'a> {
    /// Where to.
    pub target: &'a Target,
    /// `GET`, `POST` …
    pub method: &'a str,
    /// `Host` and `User-Agent` replace the defaults.
    pub headers: Vec<(HeaderName, HeaderValue)>,
    /// Empty for none.
    pub body: Vec<u8>,
    /// For an `https://` target.
    pub tls: Tls,
}

/// Why there is no response. It never quotes the URL, which may be a secret.
#[derive(Debug, thiserror::Error)]
#[error("{why}")]
pub struct Error {
    /// For people.
    pub why: String,
    /// The server closed the connection during the request.
    pub is_cut_off: bool,
}

impl Error {
    pub(crate) fn through(mut self, proxy: Option<&Url>) -> Error {
        self.why.extend(proxy.map(|url| format!(" (through the proxy {})", proxy::shown(url))));
        self
    }
}

impl From<String> for Error {
    fn from(why: String) -> Error {
        Error { why, is_cut_off: false }
    }
}

impl From<Error> for String {
    fn from(error: Error) -> String {
        error.why
    }
}

impl From<reqwest::Error> for Error {
    fn from(error: reqwest::Error) -> Error {
        let error = error.without_url();
        let first = causes(&error).last().unwrap_or(&error);
        let system = first.downcast_ref::<io::Error>();
        let is_cut_off = system
            .is_some_and(|it| matches!(it.kind(), ErrorKind::ConnectionReset | ErrorKind::BrokenPipe))
            || first.downcast_ref().is_some_and(hyper::Error::is_incomplete_message);
        Error { why: system.map_or_else(|| first.to_string(), reason), is_cut_off }
    }
}

/// Sends a request and reads at most `limit` bytes of the body. The caller bounds the time.
///
/// Redirects are not followed: they could take credentials elsewhere.
pub async fn send(request: Request<'_>, limit: usize) -> Result<Response, Error> {
    let proxy = proxy::choose(request.target, |name| std::env::var(name).ok())?;
    exchange(request, proxy.as_ref(), limit).await.map_err(|error| error.through(proxy.as_ref()))
}

/// A client that follows no redirect and repeats no request.
pub(crate) fn builder(tls: rustls::ClientConfig, proxy: Option<&Url>) -> Result<reqwest::ClientBuilder, Error> {
    let client =
        reqwest::Client::builder().tls_backend_preconfigured(tls).user_agent("regrow").http1_title_case_headers();
    let client = client.redirect(reqwest::redirect::Policy::none()).retry(reqwest::retry::never());
    Ok(match proxy {
        Some(url) => client.proxy(reqwest::Proxy::all(url.as_str())?),
        None => client.no_proxy(),
    })
}

async fn exchange(
    Request { target, method, headers, body, tls }: Request<'_>,
    proxy: Option<&Url>,
    limit: usize,
) -> Result<Response, Error> {
    let config = if target.is_secure { tls::config(tls).await?.as_ref().clone() } else { tls::none() };
    let client = builder(config, proxy)?.build()?;
    let method: Method = method.parse().map_err(|_| format!("`{method}` is not a method of HTTP"))?;
    let length = (!body.is_empty() || !method.is_safe()).then(|| (CONTENT_LENGTH, body.len().into()));
    let url = format!("{}://{}{}", if target.is_secure { "https" } else { "http" }, target.authority, target.path);
    let request = client.request(method, url).headers(headers.into_iter().chain(length).collect()).body(body);
    let (mut response, mut body) = (request.send().await?, Vec::new());
    while body.len() < limit
        && let Some(chunk) = response.chunk().await?
    {
        body.extend_from_slice(&chunk[..chunk.len().min(limit - body.len())]);
    }
    let (code, header) = (response.status(), |name| response.headers().get(name)?.to_str().ok());
    let phrase =
        response.extensions().get::<hyper::ext::ReasonPhrase>().map(|it| String::from_utf8_lossy(it.as_bytes()));
    Ok(Response {
        code: code.as_u16(),
        status: cut(&format!(
            "{} {}",
            code.as_str(),
            phrase.as_deref().or(code.canonical_reason()).unwrap_or_default()
        )),
        location: header(LOCATION).map(str::to_owned),
        retry_after: header(RETRY_AFTER).and_then(|text| retry_after(text, jiff::Timestamp::now())),
        headers: response.headers().clone(),
        body,
    })
}
