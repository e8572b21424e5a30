//! HTTP client for the agent's API, over its Unix socket or TCP.

use crate::credentials::Access;
use regrow_text::url::without_password;

use crate::exit::{Code, Failure, plain};
use bytes::Bytes;
use futures_util::{Stream, TryStreamExt};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::header::HeaderValue;
use hyper::{Method, Request, Response};
use hyper_util::rt::TokioIo;
use regrow_api::wire::{Refusal, RefusalKind};
use regrow_store::tls::Tls;
use regrow_text::Secret;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};

/// The header by which an agent says that it cannot reach the store.
pub const STORE_OUTAGE: &str = "regrow-store-outage";
/// Time limit for connecting.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Time limit for the headers of a response.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);
/// Time limit for uploads, and other requests that are known to take long.
const SLOW_TIMEOUT: Duration = Duration::from_secs(6 * 3600);
/// Port of https URLs without a port.
const HTTPS_PORT: u16 = 443;
/// Longest line of a stream, in bytes.
const LINE_BYTES_MAX: usize = 8 << 20;

static CUT_OFF: AtomicBool = AtomicBool::new(false);

/// Whether the last answer that this process got came from an agent that cannot reach the store.
pub fn last_answer_was_stale() -> bool {
    CUT_OFF.load(Ordering::Relaxed)
}

/// The body of a request.
struct Body {
    content: UnsyncBoxBody<Bytes, std::io::Error>,
    content_type: &'static str,
}

/// The address of an agent, with credentials.
#[derive(Clone, Debug)]
pub enum Client {
    /// Path of its Unix socket.
    Unix(PathBuf),
    /// TCP, with TLS for https.
    Tcp {
        /// `HOST:PORT`.
        address: String,
        /// Certificates, for https.
        tls: Option<Tls>,
        /// API token, only for https.
        token: Option<Secret>,
    },
}

impl Client {
    /// Finds the agent: `--agent` or `REGROW_AGENT`, else the socket of the data folder.
    pub fn find(agent: Option<&str>, data: &std::path::Path, access: &Access) -> Result<Client, Failure> {
        let Some(url) = agent else { return Ok(Client::Unix(data.join("regrow.sock"))) };
        let url = without_password(url);
        if let Some(path) = url.strip_prefix("unix:") {
            return Ok(Client::Unix(PathBuf::from(path)));
        }
        let (secure, rest) = match (url.strip_prefix("https://"), url.strip_prefix("http://")) {
            (Some(rest), _) => (true, rest),
            (_, Some(rest)) => (false, rest),
            _ => (false, ""),
        };
        let address = rest.trim_end_matches('/');
        if address.is_empty() || address.contains('/') {
            return Err(Failure::usage(format!(
                "`{url}` is not the URL of an agent: write it as https://10.0.0.11:8500, http://127.0.0.1:8500 or \
                                 unix:/var/lib/regrow/regrow.sock"
            )));
        }
        let access = access.clone().or_of(data);
        let (tls, token) = (secure.then(|| access.tls()), access.token()?);
        if token.is_some() && !secure {
            return Err(Failure::usage(format!("tokens are only sent over TLS: use https:// instead of `{url}`")));
        }
        if let Some(tls) = &tls {
            // Now, so that wrong files are reported before the first request.
            tls.config(&[]).map_err(Failure::usage)?;
        }
        Ok(Client::Tcp { address: address.to_owned(), tls, token })
    }

    /// Sends a GET request and returns the JSON response.
    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, Failure> {
        self.whole(Method::GET, path, Bytes::new()).await
    }

    /// Sends a POST request with a JSON body and returns the JSON response.
    pub async fn post<T: DeserializeOwned>(&self, path: &str, body: &impl Serialize) -> Result<T, Failure> {
        let body = serde_json::to_vec(body).map_err(|error| Failure::failed(format!("cannot write JSON: {error}")))?;
        self.whole(Method::POST, path, body.into()).await
    }

    /// The same as [`Client::get`] for a response that can take minutes.
    pub async fn get_slow<T: DeserializeOwned>(&self, path: &str) -> Result<T, Failure> {
        let body = Body { content: UnsyncBoxBody::default(), content_type: "application/json" };
        self.json(self.send_within(SLOW_TIMEOUT, Method::GET, path, body).await?).await
    }

    /// Sends a PUT request with a tar archive.
    pub async fn upload(
        &self,
        path: &str,
        archive: impl Stream<Item = std::io::Result<Bytes>> + Send + 'static,
    ) -> Result<(), Failure> {
        let body = Body {
            content: StreamBody::new(archive.map_ok(Frame::data)).boxed_unsync(),
            content_type: "application/x-tar",
        };
        self.send_within(SLOW_TIMEOUT, Method::PUT, path, body).await.map(drop)
    }

    /// Sends a GET request and calls `each` for every line of the response.
    pub async fn lines(&self, path: &str, each: impl FnMut(&str) -> Result<(), Failure>) -> Result<(), Failure> {
        let response = self.send(Method::GET, path, Bytes::new()).await?;
        self.each_line(response, each).await
    }

    /// Sends a GET request and returns the lines of the response as they arrive.
    pub async fn stream(&self, path: &str) -> Result<ResponseLines, Failure> {
        let response = self.send(Method::GET, path, Bytes::new()).await?;
        Ok(ResponseLines { client: self.clone(), response, rest: Vec::new() })
    }

    /// Sends a GET request and calls `each` for every part of the response.
    pub async fn bytes(&self, path: &str, mut each: impl FnMut(&[u8]) -> Result<(), Failure>) -> Result<(), Failure> {
        let mut response = self.send(Method::GET, path, Bytes::new()).await?;
        while let Some(frame) = response.body_mut().frame().await {
            let Ok(data) = frame.map_err(|error| self.broken(&error))?.into_data() else { continue };
            each(&data)?;
        }
        Ok(())
    }

    /// Sends a POST request with a JSON body and calls `each` for every line of the response.
    pub async fn post_lines(
        &self,
        path: &str,
        body: &impl Serialize,
        each: impl FnMut(&str) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let body = serde_json::to_vec(body).map_err(|error| Failure::failed(format!("cannot write JSON: {error}")))?;
        let response = self.send(Method::POST, path, body.into()).await?;
        self.each_line(response, each).await
    }

    async fn each_line(
        &self,
        response: Response<Incoming>,
        mut each: impl FnMut(&str) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let mut lines = ResponseLines { client: self.clone(), response, rest: Vec::new() };
        while let Some(more) = lines.more().await? {
            more.split_terminator('\n').try_for_each(&mut each)?;
        }
        Ok(())
    }

    async fn whole<T: DeserializeOwned>(&self, method: Method, path: &str, body: Bytes) -> Result<T, Failure> {
        self.json(self.send(method, path, body).await?).await
    }

    async fn json<T: DeserializeOwned>(&self, response: Response<Incoming>) -> Result<T, Failure> {
        let body = response.into_body().collect().await.map_err(|error| self.broken(&error))?.to_bytes();
        serde_json::from_slice(&body).map_err(|error| {
            Failure::failed(format!(
                "cannot read the response of {}: {error}; is it another version of Regrow?",
                self.place()
            ))
        })
    }

    async fn send(&self, method: Method, path: &str, body: Bytes) -> Result<Response<Incoming>, Failure> {
        let content = Full::new(body).map_err(|never| match never {}).boxed_unsync();
        self.send_within(ANSWER_TIMEOUT, method, path, Body { content, content_type: "application/json" }).await
    }

    async fn send_within(
        &self,
        timeout: Duration,
        method: Method,
        path: &str,
        body: Body,
    ) -> Result<Response<Incoming>, Failure> {
        let slow = |_| {
            let hint = "an agent that starts waits for its store: its log says whether it does";
            Failure::new(Code::TimedOut, format!("{} did not answer in time\n  {hint}", self.place()))
        };
        let exchange = async {
            match self {
                Client::Unix(socket) => {
                    let stream = UnixStream::connect(socket).await.map_err(|error| self.unreachable(&error))?;
                    self.exchange(stream, method, path, body).await
                }
                Client::Tcp { address, tls: None, .. } => {
                    let connecting = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address));
                    let stream = connecting.await.map_err(slow)?.map_err(|error| self.unreachable(&error))?;
                    self.exchange(stream, method, path, body).await
                }
                Client::Tcp { address, tls: Some(tls), .. } => {
                    let (host, port) = host_and_port(address)?;
                    let connecting = tokio::time::timeout(CONNECT_TIMEOUT, tls.connect(host, port, &[b"http/1.1"]));
                    let stream = connecting.await.map_err(slow)?.map_err(|error| self.unreachable(&error))?;
                    self.exchange(stream, method, path, body).await
                }
            }
        };
        let response = tokio::time::timeout(timeout, exchange).await.map_err(slow)??;
        if response.status().is_success() {
            CUT_OFF.store(response.headers().contains_key(STORE_OUTAGE), Ordering::Relaxed);
            return Ok(response);
        }
        let status = response.status();
        let body = response.into_body().collect().await.map_err(|error| self.broken(&error))?.to_bytes();
        let refusal: Refusal = serde_json::from_slice(&body)
            .map_err(|_| Failure::failed(format!("{} answered {status}{}", self.place(), said(&body))))?;
        let code = match refusal.kind {
            RefusalKind::Usage => Code::Usage,
            RefusalKind::Refused | RefusalKind::Unauthenticated | RefusalKind::Denied => Code::Refused,
            RefusalKind::NotFound => Code::NotFound,
            RefusalKind::Unavailable => Code::Unreachable,
        };
        Err(Failure::new(code, refusal.error))
    }

    async fn exchange(
        &self,
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        method: Method,
        path: &str,
        body: Body,
    ) -> Result<Response<Incoming>, Failure> {
        let handshake = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await;
        let (mut sender, connection) = handshake.map_err(|error| self.broken(&error))?;
        let connection = tokio::spawn(connection);
        let host = match self {
            Client::Unix(_) => "localhost",
            Client::Tcp { address, .. } => address,
        };
        let mut request =
            Request::builder().method(method).uri(path).header("host", host).header("content-type", body.content_type);
        if let Client::Tcp { token: Some(token), .. } = self {
            let mut value = HeaderValue::try_from(format!("Bearer {}", token.expose()))
                .map_err(|_| Failure::usage("--token-file: the token has characters that are not allowed"))?;
            value.set_sensitive(true);
            request = request.header("authorization", value);
        }
        let request = request
            .body(body.content)
            .map_err(|error| Failure::usage(format!("cannot build a request for `{path}`: {error}")))?;
        let refused = match sender.send_request(request).await {
            Ok(response) => return Ok(response),
            Err(refused) => refused,
        };
        // If the connection was closed, only its task knows the reason.
        drop(sender);
        let why = connection.await.ok().and_then(Result::err).unwrap_or(refused);
        Err(self.broken(&why))
    }

    fn place(&self) -> String {
        match self {
            Client::Unix(socket) => format!("the agent at {}", socket.display()),
            Client::Tcp { address, tls: None, .. } => format!("the agent at http://{address}"),
            Client::Tcp { address, .. } => format!("the agent at https://{address}"),
        }
    }

    fn unreachable(&self, error: &std::io::Error) -> Failure {
        let hint = match error.kind() {
            std::io::ErrorKind::NotFound | std::io::ErrorKind::ConnectionRefused => {
                "if it is not running, start it with `regrow up` or `regrow agent`; if it runs elsewhere, use --agent or --data"
            }
            std::io::ErrorKind::PermissionDenied => "run this command as root or as the user that runs the agent",
            _ => "check the address, or give another one with --agent",
        };
        Failure::new(Code::Unreachable, format!("cannot reach {}: {error}\n  {hint}", self.place()))
    }

    /// Includes the sources of the error, which have the reason, such as a revoked certificate.
    fn broken(&self, error: &hyper::Error) -> Failure {
        let text = format!("the connection to {} failed: {}", self.place(), regrow_sys::error::with_causes(error));
        Failure::new(Code::Unreachable, text)
    }
}

/// The lines of a response.
pub struct ResponseLines {
    client: Client,
    response: Response<Incoming>,
    /// A line whose end has not arrived.
    rest: Vec<u8>,
}

impl ResponseLines {
    /// The next lines, with their ends; `None` at the end of the response.
    pub async fn more(&mut self) -> Result<Option<String>, Failure> {
        while let Some(frame) = self.response.body_mut().frame().await {
            let Ok(data) = frame.map_err(|error| self.client.broken(&error))?.into_data() else { continue };
            let before = self.rest.len();
            self.rest.extend_from_slice(&data);
            if let Some(end) = data.iter().rposition(|byte| *byte == b'\n') {
                let rest = self.rest.split_off(before + end + 1);
                let lines = std::mem::replace(&mut self.rest, rest);
                return Ok(Some(String::from_utf8_lossy(&lines).into_owned()));
            }
            if self.rest.len() > LINE_BYTES_MAX {
                return Err(Failure::failed(format!("the agent sent a line of more than {LINE_BYTES_MAX} bytes")));
            }
        }
        Ok(None)
    }
}

/// Longest part of an unexpected response that is shown, in characters.
const SAID_MAX: usize = 300;

/// The first line of a response that is not JSON, after a colon.
fn said(body: &[u8]) -> String {
    let text = String::from_utf8_lossy(&body[..body.len().min(4 * SAID_MAX)]);
    let line = text.trim().lines().next().unwrap_or_default();
    if line.is_empty() {
        String::new()
    } else {
        format!(": {}", plain(line).chars().take(SAID_MAX).collect::<String>())
    }
}

/// Escapes a value for a URL, except for its slashes.
pub fn escaped(text: &str) -> String {
    regrow_text::url::escaped(text).replace("%2F", "/")
}

/// The parts of `HOST:PORT`, `[IPv6]:PORT` or `HOST`.
fn host_and_port(address: &str) -> Result<(&str, u16), Failure> {
    match address.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => match port.parse() {
            Ok(port) => Ok((host, port)),
            Err(_) => Err(Failure::usage(format!("`{address}` is not HOST:PORT"))),
        },
        _ => Ok((address, HTTPS_PORT)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Responses that are not JSON are shown without control characters.
    #[test]
    fn answers_of_others() {
        assert_eq!(said(b"regrow: this listener speaks TLS\r\nmore"), ": regrow: this listener speaks TLS");
        assert_eq!(said(b" \n\x1b[2Jno\n"), ": \u{fffd}[2Jno");
        assert_eq!(said(b""), "");
        assert_eq!(said(&[b'x'; 9_000]).len(), SAID_MAX + 2);
    }
}
