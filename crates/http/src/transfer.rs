//! Downloads and uploads of files of any size.

use crate::client::{Error, builder};
use crate::{Target, proxy, tls};
use base64::prelude::{BASE64_STANDARD, Engine};
use http::header::{AUTHORIZATION, CONTENT_LENGTH, LOCATION};
use http::{HeaderValue, Method};
use http_body_util::BodyExt;
use percent_encoding::percent_decode_str;
use regrow_sys::error::reason;
use regrow_text::Secret;
use reqwest::{Body, RequestBuilder};
use std::borrow::Cow;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;
use url::Url;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// A transfer fails when no byte has moved for this long.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);
const REDIRECTS_MAX: usize = 50;

/// For an `https://` server.
#[derive(Clone, Debug, Default)]
pub struct Credentials {
    /// Sent as a bearer token.
    pub token: Option<Secret>,
    /// The authority of the server's certificate.
    pub ca: Option<PathBuf>,
    /// The client's certificate.
    pub certificate: Option<PathBuf>,
    /// Its private key.
    pub key: Option<PathBuf>,
}

/// A direction, and the local file.
#[derive(Clone, Copy, Debug)]
pub enum Transfer<'a> {
    /// Follows redirects. A token or password goes only to the first scheme, host and port.
    Get(&'a Path),
    /// Follows no redirect.
    Put(&'a Path),
}

impl Transfer<'_> {
    /// Returns the HTTP status. Blocks; it has a thread of its own, so it can be called inside and outside of a runtime.
    pub fn run(self, url: &str, credentials: &Credentials) -> Result<u16, Error> {
        let run = || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failed)?;
            runtime.block_on(self.follow(url, credentials))
        };
        std::thread::scope(|scope| scope.spawn(run).join()).unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    /// reqwest is not left to follow redirects: it sends credentials again after the second, and loses a proxy's password.
    async fn follow(self, url: &str, credentials: &Credentials) -> Result<u16, Error> {
        let mut url = Url::parse(url).map_err(|error| format!("the URL is not valid: {error}"))?;
        let (origin, authorization) = (url.origin(), authorization(&mut url, credentials)?);
        for _ in 0..=REDIRECTS_MAX {
            let (target, variable) = (
                Target::url(url.as_str()).map_err(|_| "it leads to no http:// or https:// URL".to_owned())?,
                |name: &str| std::env::var(name).ok(),
            );
            // Like curl, it falls back to `all_proxy`.
            let all =
                |name: &str| variable(&name.replace(url.scheme(), "all").replace(&url.scheme().to_uppercase(), "ALL"));
            let proxy =
                proxy::choose(&target, variable)?.map_or_else(|| proxy::choose(&target, all), |it| Ok(Some(it)))?;
            let config = if target.is_secure || proxy.iter().any(|it| it.scheme() == "https") {
                config(credentials)?
            } else {
                tls::none()
            };
            let client = builder(config, proxy.as_ref())?.connect_timeout(CONNECT_TIMEOUT).build()?;
            let method = if matches!(self, Transfer::Get(_)) { Method::GET } else { Method::PUT };
            let headers = authorization.clone().filter(|_| url.origin() == origin).map(|it| (AUTHORIZATION, it));
            let request = client.request(method, url.clone()).headers(headers.into_iter().collect());
            match self.exchange(request).await.map_err(|error| error.through(proxy.as_ref()))? {
                (301..=303 | 307 | 308, Some(next)) => {
                    url = url.join(&next).map_err(|error| format!("a redirect is not valid: {error}"))?
                }
                (status, _) => return Ok(status),
            }
        }
        Err(format!("more than {REDIRECTS_MAX} redirects").into())
    }

    /// The status, and for a download the header `Location`.
    async fn exchange(self, mut request: RequestBuilder) -> Result<(u16, Option<String>), Error> {
        let (moved, mut progress) = tokio::sync::watch::channel(());
        if let Transfer::Put(path) = self {
            let (file, moved) = (File::open(path).map_err(failed)?, moved.clone());
            request = request.header(CONTENT_LENGTH, file.metadata().map_err(failed)?.len());
            request = request.body(Body::wrap(Body::from(tokio::fs::File::from_std(file)).map_frame(move |frame| {
                moved.send_replace(());
                frame
            })));
        }
        let exchange = async {
            let mut response = request.send().await?;
            let Transfer::Get(path) = self else { return Ok((response.status().as_u16(), None)) };
            let mut file = File::create(path).map_err(failed)?;
            while let Some(chunk) = response.chunk().await? {
                file.write_all(&chunk).map_err(failed)?;
                moved.send_replace(());
            }
            let location = response.headers().get(LOCATION).map(|it| String::from_utf8_lossy(it.as_bytes()).into());
            Ok((response.status().as_u16(), location))
        };
        let stalled = async { while tokio::time::timeout(STALL_TIMEOUT, progress.changed()).await.is_ok() {} };
        tokio::select! {
            result = exchange => result,
            () = stalled => Err(format!("no data for {} s", STALL_TIMEOUT.as_secs()).into()),
        }
    }
}

/// The header for the token, or else for the URL's user and password, which are taken out of the URL.
fn authorization(url: &mut Url, credentials: &Credentials) -> Result<Option<HeaderValue>, String> {
    let login = format!("{}:{}", url.username(), url.password().unwrap_or_default());
    let _ = (url.set_username(""), url.set_password(None));
    let value = match &credentials.token {
        Some(token) => format!("Bearer {}", token.expose()),
        None if login == ":" => return Ok(None),
        None => format!("Basic {}", BASE64_STANDARD.encode(Cow::from(percent_decode_str(&login)))),
    };
    value.parse().map(Some).map_err(|_| "the token contains a control character".to_owned())
}

/// Like curl, it follows `CURL_CA_BUNDLE`, and looks for a key in the certificate's file.
fn config(Credentials { ca, certificate, key, .. }: &Credentials) -> Result<rustls::ClientConfig, String> {
    let ca = ca.clone().or_else(|| std::env::var_os("CURL_CA_BUNDLE").filter(|it| !it.is_empty()).map(PathBuf::from));
    tls::read(
        ca.as_deref(),
        certificate.as_deref().map(|certificate| (certificate, key.as_deref().unwrap_or(certificate))),
    )
}

fn failed(error: io::Error) -> Error {
    reason(&error).into()
}
