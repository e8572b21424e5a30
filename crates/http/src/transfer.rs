//! Downloads and uploads of files of any size.

use crate::client::{Error, builder};
use crate::{Target, proxy, tls};
use http_body_util::BodyExt;
use regrow_sys::error::reason;
use regrow_text::Secret;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// A transfer fails when no byte has moved for this long.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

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
    /// Follows redirects. The token does not go to another host.
    Get(&'a Path),
    /// Follows no redirect.
    Put(&'a Path),
}

impl Transfer<'_> {
    /// Returns the HTTP status. Blocks; it has a thread of its own, so it can be called inside and outside of a runtime.
    pub fn run(self, url: &str, credentials: &Credentials) -> Result<u16, Error> {
        let run = || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failed)?;
            runtime.block_on(self.exchange(url, credentials))
        };
        std::thread::scope(|scope| scope.spawn(run).join()).unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    async fn exchange(self, url: &str, credentials: &Credentials) -> Result<u16, Error> {
        let client = client(url, credentials)?;
        let (moved, mut progress) = tokio::sync::watch::channel(());
        let mut request = match self {
            Transfer::Get(_) => client.get(url),
            Transfer::Put(path) => {
                let (file, moved) = (File::open(path).map_err(failed)?, moved.clone());
                let request =
                    client.put(url).header(http::header::CONTENT_LENGTH, file.metadata().map_err(failed)?.len());
                let body = reqwest::Body::from(tokio::fs::File::from_std(file));
                request.body(reqwest::Body::wrap(body.map_frame(move |frame| {
                    moved.send_replace(());
                    frame
                })))
            }
        };
        if let Some(token) = &credentials.token {
            request = request.bearer_auth(token.expose());
        }
        let exchange = async {
            let mut response = request.send().await?;
            if let Transfer::Get(path) = self {
                let mut file = File::create(path).map_err(failed)?;
                while let Some(chunk) = response.chunk().await? {
                    file.write_all(&chunk).map_err(failed)?;
                    moved.send_replace(());
                }
            }
            Ok(response.status().as_u16())
        };
        let stalled = async { while tokio::time::timeout(STALL_TIMEOUT, progress.changed()).await.is_ok() {} };
        tokio::select! {
            result = exchange => result,
            () = stalled => Err(format!("no data for {} s", STALL_TIMEOUT.as_secs()).into()),
        }
    }
}

/// Like curl, it also follows `all_proxy` and `CURL_CA_BUNDLE`.
fn client(url: &str, Credentials { ca, certificate, key, .. }: &Credentials) -> Result<reqwest::Client, Error> {
    let ca = ca.clone().or_else(|| std::env::var_os("CURL_CA_BUNDLE").map(PathBuf::from));
    let identity = certificate.as_deref().map(|certificate| (certificate, key.as_deref().unwrap_or(certificate)));
    let config = match tls::read(ca.as_deref(), identity) {
        // Only a redirect would need them.
        Err(_) if url.starts_with("http://") => tls::none(),
        config => config?,
    };
    let proxy = reqwest::Proxy::custom(|url| {
        let own = |name: &str| std::env::var(name).ok();
        let all = |name: &str| own(&name.replace(url.scheme(), "all").replace(&url.scheme().to_uppercase(), "ALL"));
        let target = Target::url(url.as_str()).ok()?;
        proxy::choose(&target, own).or_else(|| proxy::choose(&target, all)).map(|proxy| proxy.url)
    });
    Ok(builder(config).proxy(proxy).referer(false).connect_timeout(CONNECT_TIMEOUT).build()?)
}

fn failed(error: io::Error) -> Error {
    reason(&error).into()
}
