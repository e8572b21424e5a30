//! One request to an outside service. Redirects are not followed: they could take credentials elsewhere.

use crate::proxy;
use crate::response::{Response, cut};
use crate::retry_after::retry_after;
use crate::target::Target;
use crate::tls::{self, Tls};
use http::header::{CONTENT_LENGTH, LOCATION, RETRY_AFTER};
use http::{HeaderName, HeaderValue, Method};
use std::error::Error;

/// What is sent.
#[derive(Debug)]
pub struct Request<'a> {
    /// Where to.
    pub target: &'a Target,
    /// `GET`, `POST` …
    pub method: &'a str,
    /// `Host` and `User-Agent` replace the defaults.
    pub headers: Vec<(HeaderName, HeaderValue)>,
    /// Empty for none.
    pub body: &'a [u8],
    /// For an `https://` target.
    pub tls: Tls,
}

/// Sends a request and reads at most `limit` bytes of the body. The caller bounds the time.
///
/// Errors: why there is no response, for people. They never quote the URL, which may be a secret.
pub async fn send(request: Request<'_>, limit: usize) -> Result<Response, String> {
    let Some(proxy) = proxy::choose(request.target, |name| std::env::var(name).ok()) else {
        return exchange(request, None, limit).await;
    };
    exchange(request, Some(&proxy.url), limit)
        .await
        .map_err(|why| format!("{why} (through the proxy {})", proxy.authority))
}

/// Whether an error of [`send`] says that the server closed the connection during the request.
pub fn is_cut_off(error: &str) -> bool {
    ["connection reset", "broken pipe", "connection closed"].iter().any(|cause| error.contains(cause))
}

async fn exchange(
    Request { target, method, headers, body, tls }: Request<'_>,
    proxy: Option<&str>,
    limit: usize,
) -> Result<Response, String> {
    let config = match target.is_secure {
        true => tls::config(tls).await?.as_ref().clone(),
        false => regrow_sys::tls::client().with_root_certificates(rustls::RootCertStore::empty()).with_no_client_auth(),
    };
    let client =
        reqwest::Client::builder().tls_backend_preconfigured(config).user_agent("regrow").http1_title_case_headers();
    let client = client.redirect(reqwest::redirect::Policy::none()).retry(reqwest::retry::never());
    let client = match proxy {
        Some(url) => client.proxy(reqwest::Proxy::all(url).map_err(|_| "its URL is not valid")?),
        None => client.no_proxy(),
    };
    let client = client.build().map_err(cause)?;
    let method: Method = method.parse().map_err(|_| format!("`{method}` is not a method of HTTP"))?;
    let length = (!body.is_empty() || !method.is_safe()).then(|| (CONTENT_LENGTH, body.len().into()));
    let url = format!("{}://{}{}", if target.is_secure { "https" } else { "http" }, target.authority, target.path);
    let request = client.request(method, url).headers(headers.into_iter().chain(length).collect()).body(body.to_vec());
    let (mut response, mut body) = (request.send().await.map_err(cause)?, Vec::new());
    while body.len() < limit
        && let Some(chunk) = response.chunk().await.map_err(cause)?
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
        body,
    })
}

fn cause(error: reqwest::Error) -> String {
    let error = error.without_url();
    let innermost =
        std::iter::successors(Some(&error as &dyn Error), |error| (*error).source()).last().unwrap_or(&error);
    innermost.downcast_ref().map_or_else(|| innermost.to_string(), regrow_sys::error::reason)
}
