//! HTTP client for the agent's API, over its Unix socket, TCP or ssh.

mod failover;
mod multiplexing;
mod relay;
mod tunnel;

pub use relay::Relay;
pub use tunnel::PROXY_READY;

use crate::context::Context;
use crate::credentials::{Access, SYSTEM_DATA};
use crate::ssh::Ssh;
use failover::Failover;
use regrow_text::url::without_password;
use tunnel::Tunnel;

use crate::exit::{Code, Failure, plain};
use bytes::Bytes;
use futures_util::{FutureExt, Stream, TryStreamExt};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::client::conn::http1;
use hyper::header::HeaderValue;
use hyper::{Method, Request, Response};
use hyper_util::rt::TokioIo;
use regrow_api::wire::{Refusal, RefusalKind};
use regrow_store::tls::Tls;
use regrow_text::Secret;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};

/// The header by which an agent says that it cannot reach the store.
pub const STORE_OUTAGE: &str = "regrow-store-outage";
/// The header by which an agent asks another for its own part. A worker never passes such a request on.
pub const AGENT_TO_AGENT: &str = "regrow-agent";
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

impl Body {
    fn json(bytes: Bytes) -> Body {
        Body {
            content: Full::new(bytes).map_err(|never| match never {}).boxed_unsync(),
            content_type: "application/json",
        }
    }

    fn empty() -> Body {
        Body::json(Bytes::new())
    }
}

/// An open connection, and the task that drives it.
#[derive(Debug)]
struct Connection {
    sender: http1::SendRequest<UnsyncBoxBody<Bytes, std::io::Error>>,
    task: tokio::task::JoinHandle<hyper::Result<()>>,
}

impl Connection {
    async fn open(stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) -> hyper::Result<Connection> {
        let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        Ok(Connection { sender, task: tokio::spawn(connection) })
    }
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
        /// The caller is an agent.
        of_agent: bool,
    },
    /// Its Unix socket on another machine.
    Ssh(Arc<Tunnel>),
    /// Any agent of a context.
    Context(Arc<Failover>),
}

impl Client {
    /// The system's agent on another machine.
    pub fn over_ssh(ssh: Ssh) -> Client {
        Client::Ssh(Arc::new(Tunnel::new(ssh, SYSTEM_DATA)))
    }

    /// Any agent of a context, with its credentials unless others are `given`.
    pub fn of_context(context: Context, given: &Access) -> Result<Client, Failure> {
        Ok(Client::Context(Arc::new(Failover::new(context, given)?)))
    }

    /// Finds the agent: `--agent` or `REGROW_AGENT`, else the socket of the data folder.
    pub fn find(agent: Option<&str>, data: &std::path::Path, access: &Access) -> Result<Client, Failure> {
        let Some(url) = agent else { return Ok(Client::Unix(data.join("regrow.sock"))) };
        if let Some(rest) = url.strip_prefix("ssh://").map(|rest| rest.trim_end_matches('/')) {
            if access.has_credentials() {
                return Err(Failure::usage("ssh:// acts as root: leave out the token or certificate, or use https://"));
            }
            let (host, data) = rest.find('/').map_or((rest, SYSTEM_DATA), |at| rest.split_at(at));
            let host = host.parse().map_err(|why| Failure::usage(format!("--agent: {why}")))?;
            return Ok(Client::Ssh(Arc::new(Tunnel::new(Ssh::new(host), data))));
        }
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
        Ok(Client::Tcp { address: address.to_owned(), tls, token, of_agent: false })
    }

    /// The same for an agent that asks another.
    pub fn of_agent(mut self) -> Client {
        if let Client::Tcp { of_agent, .. } = &mut self {
            *of_agent = true;
        }
        self
    }

    /// Sends another client's request as it is, and returns the response whatever its status.
    pub async fn pass_on<B>(&self, request: Request<B>) -> Result<Response<Incoming>, Failure>
    where
        B: hyper::body::Body<Data = Bytes, Error: std::error::Error + Send + Sync> + Send + 'static,
    {
        let (mut parts, body) = request.into_parts();
        parts.version = hyper::Version::HTTP_11;
        parts.uri = parts.uri.path_and_query().cloned().map(Into::into).unwrap_or_default();
        let request = Request::from_parts(parts, body.map_err(std::io::Error::other).boxed_unsync());
        self.connect().await?.sender.send_request(request).await.map_err(|error| self.broken(&error))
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
        self.json(self.send_within(SLOW_TIMEOUT, Method::GET, path, Body::empty()).await?).await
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

    /// Sends a PUT request, and returns the parts of the response while its body is still being sent.
    pub async fn converse<S: Stream<Item = std::io::Result<Bytes>> + Send + 'static>(
        &self,
        path: &str,
        body: S,
    ) -> Result<impl Stream<Item = std::io::Result<Bytes>> + use<S>, Failure> {
        let content = StreamBody::new(body.map_ok(Frame::data)).boxed_unsync();
        let body = Body { content, content_type: "application/octet-stream" };
        let response = self.send_within(ANSWER_TIMEOUT, Method::PUT, path, body).await?;
        Ok(response.into_body().into_data_stream().map_err(std::io::Error::other))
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

    /// Sends a POST request with a JSON body and returns the parts of the response as they arrive.
    pub async fn download(
        &self,
        path: &str,
        body: serde_json::Value,
    ) -> Result<impl Stream<Item = std::io::Result<Bytes>> + use<>, Failure> {
        let response = self.send(Method::POST, path, body.to_string().into()).await?;
        Ok(response.into_body().into_data_stream().map_err(std::io::Error::other))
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
        let send = || self.send_within(ANSWER_TIMEOUT, method.clone(), path, Body::json(body.clone()));
        let result = send().await;
        // Another agent takes over. Only a request that changes nothing is sent twice.
        if let (Client::Context(failover), Err(Failure { code: Code::Unreachable | Code::TimedOut, .. })) =
            (self, &result)
            && failover.forget().await
            && method == Method::GET
        {
            return send().await;
        }
        result
    }

    async fn send_within(
        &self,
        timeout: Duration,
        method: Method,
        path: &str,
        body: Body,
    ) -> Result<Response<Incoming>, Failure> {
        let Client::Context(failover) = self else { return self.send_directly(timeout, method, path, body).await };
        if method != Method::GET {
            failover.context.announce();
        }
        failover.agent().boxed().await?.send_directly(timeout, method, path, body).await
    }

    async fn connect(&self) -> Result<Connection, Failure> {
        let (slow, unreachable) = (|_| self.slow(), |error| self.unreachable(&error));
        let opened = match self {
            Client::Unix(socket) => Connection::open(UnixStream::connect(socket).await.map_err(unreachable)?).await,
            Client::Tcp { address, tls: None, .. } => {
                let connecting = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address));
                let stream = connecting.await.map_err(slow)?.map_err(unreachable)?;
                stream.set_nodelay(true).map_err(unreachable)?;
                Connection::open(stream).await
            }
            Client::Tcp { address, tls: Some(tls), .. } => {
                let (host, port) = host_and_port(address)?;
                let connecting = tokio::time::timeout(CONNECT_TIMEOUT, tls.connect(host, port, &[b"http/1.1"]));
                Connection::open(connecting.await.map_err(slow)?.map_err(unreachable)?).await
            }
            Client::Ssh(tunnel) => return tunnel.connect().await,
            Client::Context(_) => unreachable!("an agent of the context is chosen first"),
        };
        opened.map_err(|error| self.broken(&error))
    }

    async fn send_directly(
        &self,
        timeout: Duration,
        method: Method,
        path: &str,
        body: Body,
    ) -> Result<Response<Incoming>, Failure> {
        let exchange = self.exchange(method, path, body).boxed();
        let response = tokio::time::timeout(timeout, exchange).await.map_err(|_| self.slow())??;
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

    async fn exchange(&self, method: Method, path: &str, body: Body) -> Result<Response<Incoming>, Failure> {
        let Connection { mut sender, task } = self.connect().await?;
        let host = match self {
            Client::Unix(_) | Client::Ssh(_) | Client::Context(_) => "localhost",
            Client::Tcp { address, .. } => address,
        };
        let mut request =
            Request::builder().method(method).uri(path).header("host", host).header("content-type", body.content_type);
        if let Some(authorization) = self.authorization()? {
            request = request.header("authorization", authorization);
        }
        if let Client::Tcp { of_agent: true, .. } = self {
            request = request.header(AGENT_TO_AGENT, "1");
        }
        let request = request
            .body(body.content)
            .map_err(|error| Failure::usage(format!("cannot build a request for `{path}`: {error}")))?;
        let refused = match sender.send_request(request).await {
            Ok(response) => {
                if let Client::Ssh(tunnel) = self {
                    tunnel.keep(Connection { sender, task });
                }
                return Ok(response);
            }
            Err(refused) => refused,
        };
        // If the connection was closed, only its task knows the reason.
        drop(sender);
        let why = task.await.ok().and_then(Result::err).unwrap_or(refused);
        Err(self.broken(&why))
    }

    fn authorization(&self) -> Result<Option<HeaderValue>, Failure> {
        let Client::Tcp { token: Some(token), .. } = self else { return Ok(None) };
        let mut value = HeaderValue::try_from(format!("Bearer {}", token.expose()))
            .map_err(|_| Failure::usage("--token-file: the token has characters that are not allowed"))?;
        value.set_sensitive(true);
        Ok(Some(value))
    }

    fn place(&self) -> String {
        match self {
            Client::Unix(socket) => format!("the agent at {}", socket.display()),
            Client::Tcp { address, tls: None, .. } => format!("the agent at http://{address}"),
            Client::Tcp { address, .. } => format!("the agent at https://{address}"),
            Client::Ssh(tunnel) => format!("the agent at ssh://{}", tunnel.ssh.host),
            Client::Context(failover) => format!("the cluster {}", failover.context.name),
        }
    }

    fn slow(&self) -> Failure {
        let hint = "an agent that starts waits for its store: its log says whether it does";
        Failure::new(Code::TimedOut, format!("{} did not answer in time", self.place())).with_hint(hint)
    }

    fn unreachable(&self, error: &std::io::Error) -> Failure {
        let hint = match error.kind() {
            std::io::ErrorKind::NotFound | std::io::ErrorKind::ConnectionRefused => {
                "if it is not running, start it with `regrow up` or `regrow agent`; if it runs elsewhere, use --agent or --data"
            }
            std::io::ErrorKind::PermissionDenied => "run this command as root or as the user that runs the agent",
            _ => "check the address, or give another one with --agent",
        };
        Failure::new(Code::Unreachable, format!("cannot reach {}: {error}", self.place())).with_hint(hint)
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
